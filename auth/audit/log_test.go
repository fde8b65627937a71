package audit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

func open(t *testing.T, dir string) *Log {
	t.Helper()
	l, err := Open(dir, "s1", hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// summarize returns the matching lines in a compact form.
func summarize(t *testing.T, l *Log, req api.AuditRequest) string {
	t.Helper()
	if req.Tail == 0 {
		req.Tail = api.MaxAuditLines
	}
	lines, err := l.Read(req)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, x := range lines {
		out = append(out, strings.TrimSpace(fmt.Sprintf("%s %s %s %s", x.Actor, x.Action, x.Object, x.Error)))
	}
	return strings.Join(out, "; ")
}

func deeds(from, to uint64) (out []state.Deed) {
	for i := from; i <= to; i++ { // two actions per entry
		out = append(out, state.Deed{Index: i / 2, Time: int64(i/2) * int64(time.Second), Actor: "alice",
			Kind: "StopJob", Object: fmt.Sprint("job ", i)})
	}
	return out
}

// TestReplayWritesEachActionOnce checks that a restarted server does not duplicate the entries it replays, even if its
// last line was torn.
func TestReplayWritesEachActionOnce(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	l.See(deeds(2, 5))
	l.See(deeds(6, 6))
	if err := errors.Join(l.Sync(), l.Close()); err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "changes", "*"))
	f, err := os.OpenFile(files[0], os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(`{"Time":"1970`)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	l = open(t, dir)
	l.See(deeds(4, 5))
	l.See(deeds(6, 9))
	var want []string
	for i := range 8 {
		want = append(want, fmt.Sprintf("alice StopJob job %d", i+2))
	}
	if got := summarize(t, l, api.AuditRequest{}); got != strings.Join(want, "; ") {
		t.Errorf("got %s", got)
	}
	// A re-created cluster starts again at index 1.
	l.See([]state.Deed{{Index: 1, Time: int64(time.Hour), Actor: "bob", Kind: "StopJob",
		Err: errors.New("no such job")}})
	if got := summarize(t, l, api.AuditRequest{Actor: "bo"}); got != "bob StopJob  no such job" {
		t.Errorf("got %s", got)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestNotes(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		l := open(t, dir)
		l.Note(api.AuditLine{Actor: "alice", Action: "alloc.exec"})
		time.Sleep(50 * 24 * time.Hour)
		since := time.Now()
		for range 2 { // the repeat is dropped
			l.Note(api.AuditLine{Actor: "bob", Action: "job.register", Error: "needs submit-job"})
		}
		l.See(deeds(2, 2))
		for req, want := range map[api.AuditRequest]string{
			{}:                            "alice StopJob job 2; alice alloc.exec; bob job.register  needs submit-job",
			{Tail: 1}:                     "bob job.register  needs submit-job",
			{Since: since}:                "bob job.register  needs submit-job",
			{Actor: "alice", Tail: 1}:     "alice alloc.exec",
			{Actor: "job", Since: since}:  "",
			{Since: since.Add(time.Hour)}: "",
		} {
			if got := summarize(t, l, req); got != want {
				t.Errorf("%+v: got %q, want %q", req, got, want)
			}
		}
		time.Sleep(50 * 24 * time.Hour)
		l.Note(api.AuditLine{Actor: "carol", Action: "alloc.exec"})
		time.Sleep(24 * time.Hour)
		l.Note(api.AuditLine{Actor: "carol", Action: "alloc.exec"})
		if files, err := l.notes.files(); err != nil || len(files) != 3 { // bob's line is in the refused journal
			t.Errorf("files after 101 days: %v, %v", files, err)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
}

// TestWriteFailure checks that failed writes block nothing, that earlier lines remain readable, and that the gap is
// reported.
func TestWriteFailure(t *testing.T) {
	l := open(t, t.TempDir())
	l.Note(api.AuditLine{Actor: "alice", Action: "alloc.exec"})
	good := l.notes.file
	bad, err := os.Open(good.Name()) // read-only, so writes fail
	if err != nil {
		t.Fatal(err)
	}
	l.notes.file = bad
	for range 3 {
		l.Note(api.AuditLine{Actor: "bob", Action: "alloc.exec"})
	}
	if got := summarize(t, l, api.AuditRequest{}); got != "alice alloc.exec" {
		t.Errorf("got %s", got)
	}
	if l.Check() == nil {
		t.Error("Check succeeds while writes fail")
	}

	l.notes.file = good
	if err := l.Check(); err != nil {
		t.Errorf("after the repair: %v", err)
	}
	l.Note(api.AuditLine{Actor: "carol", Action: "alloc.exec"})
	want := "alice alloc.exec; carol alloc.exec; drover audit.missing  3 lines could not be written on this server"
	if got := summarize(t, l, api.AuditRequest{}); got != want {
		t.Errorf("got %s", got)
	}
	if err := errors.Join(bad.Close(), l.Close()); err != nil {
		t.Error(err)
	}
}

func TestFloodOfRefusalsDisplacesNothing(t *testing.T) {
	for actor, burst := range map[string]int{state.PolicyAnonymous: anonymousBurst, "ci (1234abcd)": actorBurst} {
		simtime.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			l := open(t, dir)
			l.Note(api.AuditLine{Actor: "alice", Action: "alloc.exec", Object: "alloc a"})
			const flood = 3000
			long := strings.Repeat("<ä", 4000)
			for i := range flood {
				l.Note(api.AuditLine{Actor: actor, Action: "job.read", Object: fmt.Sprint(i, long), Error: long})
			}
			l.Note(api.AuditLine{Actor: "bob", Action: "job.stop", Error: "forbidden"})
			summary := fmt.Sprintf("%s audit.suppressed  %d more requests were refused", actor, flood-burst)
			check := func(when string) {
				got := summarize(t, l, api.AuditRequest{Tail: 100})
				for _, want := range []string{"alice alloc.exec alloc a", "bob job.stop  forbidden", summary} {
					if strings.Count(got, want) != 1 {
						t.Errorf("%s, %s: want %q once", actor, when, want)
					}
				}
			}
			check("immediately")
			time.Sleep(2 * refusalInterval)
			check("later")
			if size := l.refused.size + l.anonymous.size; size > int64(burst+2)<<10 || l.notes.size > 200 {
				t.Errorf("%s: %d bytes of refusals and %d of notes", actor, size, l.notes.size)
			}
			time.Sleep(time.Hour)
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			l = open(t, dir)
			defer l.Close()
			check("after a restart")
		})
	}
}

func TestWrongClockNeitherErasesNorRepeats(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const year = 365 * 24 * time.Hour
		dir, all := t.TempDir(), deeds(2, 7)
		all[2].Time, all[3].Time = int64(year), int64(year)

		for range 2 { // the second pass replays the Raft log
			l := open(t, dir)
			l.See(all[:2])
			time.Sleep(year)
			l.See(all[2:])
			if got := summarize(t, l, api.AuditRequest{}); strings.Count(got, "alice") != len(all) {
				t.Errorf("got %s", got)
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
