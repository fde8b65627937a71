package runtime

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestMayHaveChanged(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "sub", "file")
	if err := os.Mkdir(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(file, time.Unix(1, 0), time.Unix(1, 0)); err != nil { // a program cannot hide its change
		t.Fatal(err)
	}

	var st syscall.Stat_t
	if err := syscall.Stat(file, &st); err != nil {
		t.Fatal(err)
	}
	changed := time.Unix(st.Ctim.Unix())
	expired, cancel := context.WithCancel(t.Context())
	cancel()

	switch {
	case mayHaveChanged(t.Context(), dir, changed):
		t.Error("a change is reported after the last one")
	case !mayHaveChanged(t.Context(), dir, changed.Add(-1)):
		t.Error("the change is missed")
	case !mayHaveChanged(expired, dir, changed):
		t.Error("an incomplete search rules out a change")
	case !mayHaveChanged(t.Context(), filepath.Join(dir, "missing"), changed):
		t.Error("a missing directory rules out a change")
	}
}

func TestRulesOutWrites(t *testing.T) {
	for _, c := range []struct {
		watch writeWatch
		phase phase
		want  bool
	}{
		{writeWatch{}, phaseDead, false},
		{writeWatch{Silent: true}, phaseRunning, true},
		{writeWatch{Unchanged: true}, phasePending, true},
		{writeWatch{Unchanged: true}, phaseStarting, false},
		{writeWatch{Unchanged: true}, phaseRunning, false},
	} {
		task := taskRecord{Phase: c.phase, State: state.TaskState{StartedAt: 1}}
		if got := c.watch.rulesOutWrites(task); got != c.want {
			t.Errorf("%+v of a task that is %s: got %t", c.watch, c.phase, got)
		}
	}
}
