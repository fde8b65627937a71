package alloc

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func TestLinePrinter(t *testing.T) {
	long := strings.Repeat("x", MaxLogLine)
	for _, c := range []struct {
		timestamps bool
		line       api.LogLine
		want       string
	}{
		{false, api.LogLine{Line: "a", Approximate: true}, "a\n"},
		{false, api.LogLine{Line: long}, long},
		{false, api.LogLine{Line: "\uFFFD", Raw: "/w0K"}, "\xff\r\n"},
		{true, api.LogLine{Line: "a", Time: 15e8, Name: "g[0] t", Task: "t"}, "1970-01-01T00:00:01.500Z t | a\n"},
		{true, api.LogLine{Line: "a", Approximate: true}, "Warning: the time 1970-01-01T00:00:00.000Z is " +
			"approximate: the agent was down or outdated\n1970-01-01T00:00:00.000Z a\n"},
	} {
		var out strings.Builder
		o := &LogOptions{timestamps: c.timestamps}
		p := o.LinePrinter(&cli.App{Out: &out, Err: &out}, "default", "web")
		p.label, c.line.Alloc = o.taskLabel, "id"
		if err := p.print(c.line); err != nil || out.String() != c.want {
			t.Errorf("printed %.200q, %v; want %.200q", out.String(), err, c.want)
		}
	}
}

func TestTailCountsBothStreams(t *testing.T) {
	var out strings.Builder
	o := &LogOptions{tail: 1}
	p := o.LinePrinter(&cli.App{Out: &out, Err: &out}, "default", "web")
	p.label = o.taskLabel
	for _, line := range []api.LogLine{
		{Note: "copy"}, {Alloc: "a", Stream: api.LogStderr, Line: "old"}, {Alloc: "b", Line: "other"},
		{Alloc: "a", Stream: api.LogStdout, Line: "last"}, {}, {Alloc: "a", Line: "new"},
	} {
		if err := p.receive(line); err != nil {
			t.Fatal(err)
		}
	}
	if want := "Warning: copy\nother\nlast\nnew\n"; out.String() != want {
		t.Errorf("printed %q, want %q", out.String(), want)
	}
}

func TestRedirectedStreamIsNotInterleaved(t *testing.T) {
	file, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	for stderr, want := range map[*os.File]bool{file: true, os.Stderr: false} {
		if got := new(LogOptions).interleaves(&cli.App{Out: file, Err: stderr}); got != want {
			t.Errorf("with stderr at %s: got %t, want %t", stderr.Name(), got, want)
		}
	}
}

func TestCurrentAllocs(t *testing.T) {
	started, restarted := state.TaskState{StartedAt: 1}, state.TaskState{StartedAt: 1, Restarts: 1}
	for _, c := range []struct {
		name, status string
		version      uint64
		task         state.TaskState
		want         string
	}{
		{"replica", state.ClientRunning, 2, started, "new old"},
		{"crashing update", state.ClientPending, 3, restarted, "new old"},
		{"failed update", state.ClientFailed, 3, started, "new old"},
		{"reverted update", state.ClientComplete, 1, restarted, "old new"},
		{"failed replica", state.ClientFailed, 2, started, "old new"},
		{"dead node", state.ClientLost, 2, started, "old new"},
		{"not started", state.ClientPending, 3, state.TaskState{}, "old"},
		{"scaled in", state.ClientComplete, 2, started, "old"},
	} {
		var ids []string
		for _, x := range currentAllocs([]api.AllocListItem{
			{ID: "old", CreateIndex: 1, JobVersion: 2, ClientStatus: state.ClientRunning,
				TaskStates: map[string]state.TaskState{"t": started}},
			{ID: "new", CreateIndex: 2, JobVersion: c.version, ClientStatus: c.status,
				TaskStates: map[string]state.TaskState{"t": c.task}},
		}, "") {
			ids = append(ids, x.ID)
		}
		if got := strings.Join(ids, " "); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestUnfinishedLines(t *testing.T) {
	var out strings.Builder
	o, long := &LogOptions{timestamps: true}, strings.Repeat("x", MaxLogLine)
	p := o.LinePrinter(&cli.App{Out: &out, Err: &out}, "default", "web")
	p.label = o.taskLabel
	for _, line := range []api.LogLine{
		{Alloc: "a", Line: long}, {Alloc: "a", Line: "end"}, {Alloc: "a", Line: long}, {Alloc: "b", Line: "other"},
	} {
		if err := p.print(line); err != nil {
			t.Fatal(err)
		}
	}

	got := strings.NewReplacer(long, "long", timestamp(api.LogLine{}), "T").Replace(out.String())
	if want := "T longend\nT long\nT other\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}

func TestUnbufferedBytesArePrintedOnce(t *testing.T) {
	var out strings.Builder
	o := &LogOptions{}
	p := o.LinePrinter(&cli.App{Out: &out, Err: io.Discard}, "default", "web")
	p.label, p.unbuffered = o.taskLabel, "a"
	p.followJob([]api.AllocListItem{{ID: "a"}}, 1)
	frame := func(text string, end int64) error {
		return p.receiveFrame([3]string{"a"}, api.StreamFrame{Data: []byte(text), Offset: end})
	}
	line := func(id, text string, end int64) error {
		return p.print(api.LogLine{Alloc: id, Line: text, Offset: end})
	}

	err := errors.Join(line("a", "one", 4), frame("one\ntw", 6), frame("after a gap", 99))
	if err != nil || out.String() != "one\ntw" {
		t.Fatalf("printed %q, %v", out.String(), err)
	}
	err = errors.Join(line("a", "two", 8), frame("o\n", 8), line("b", "new", 4))
	if err != nil || frame("x", 9) == nil || out.String() != "one\ntwo\nnew\n" {
		t.Errorf("printed %q, %v", out.String(), err)
	}
}

func TestEmptyLineInJSON(t *testing.T) {
	var out strings.Builder
	p := (&LogOptions{json: true}).LinePrinter(&cli.App{Out: &out, Err: &out}, "default", "web")
	if err := p.print(api.LogLine{Alloc: "a"}); err != nil || !strings.Contains(out.String(), `"Line":""`) {
		t.Errorf("printed %q, %v", out.String(), err)
	}
}
