package audit

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// exportAndClose returns the archive of a log.
func exportAndClose(t *testing.T, l *Log) []byte {
	t.Helper()
	var archive bytes.Buffer
	if err := errors.Join(l.Export(&archive), l.Close()); err != nil {
		t.Fatal(err)
	}
	return archive.Bytes()
}

func TestImportMergesTheLogsOfServers(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		survivor := t.TempDir()
		a, b := open(t, survivor), open(t, t.TempDir())
		stop := func(object string) []state.Deed {
			return []state.Deed{{Index: 7, Time: time.Now().UnixNano(), Actor: "al", Kind: "Stop", Object: object}}
		}

		b.Note(api.AuditLine{Actor: "bo", Action: "exec"})
		time.Sleep(25 * time.Hour)
		a.Note(api.AuditLine{Actor: "cy", Action: "read", Error: "denied"})
		time.Sleep(time.Second)
		a.See(stop("web"))
		b.See(stop("web"))
		time.Sleep(time.Second)
		b.Note(api.AuditLine{Actor: "di", Action: "exec"})
		archives := [][]byte{exportAndClose(t, a), exportAndClose(t, b), nil}

		for _, dir := range []string{t.TempDir(), survivor} {
			if err := errors.Join(Import(dir, archives...), Import(dir, archives...)); err != nil {
				t.Fatal(err)
			}

			time.Sleep(time.Second)
			l := open(t, dir)
			l.See(stop("db")) // the restored cluster reuses the index
			const want = "bo exec; cy read  denied; al Stop web; di exec; al Stop db"
			if got := summarize(t, l, api.AuditRequest{}); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			if got := summarize(t, l, api.AuditRequest{Tail: 2}); got != "di exec; al Stop db" {
				t.Errorf("the newest lines are %q", got)
			}
			exportAndClose(t, l)
		}
	})
}

func TestImportKeepsWhatPrecedesDamage(t *testing.T) {
	source, dir := open(t, t.TempDir()), t.TempDir()
	source.See(deeds(2, 2))
	source.Note(api.AuditLine{Actor: "bo", Action: "exec"})
	archive := exportAndClose(t, source)

	if err := Import(dir, archive[:len(archive)-1]); err == nil {
		t.Error("a truncated archive is no error")
	}
	l := open(t, dir)
	defer l.Close()
	if got, want := summarize(t, l, api.AuditRequest{}), "alice StopJob job 2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnionOmitsCopies(t *testing.T) {
	a, b := api.AuditLine{Actor: "a"}, api.AuditLine{Actor: "b"}
	if got := Union([]api.AuditLine{a}, []api.AuditLine{a, b, b}); len(got) != 3 || got[1] != b {
		t.Errorf("got %+v, want a, b and b", got)
	}
}
