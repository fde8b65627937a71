package runtime_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestOOMKillNamesItsCause checks that a task is told of a limit only if it has one and has reached it.
func TestOOMKillNamesItsCause(t *testing.T) {
	const (
		node    = "because the node had no memory left for tasks"
		below   = "max 7\noom 0\noom_kill 1\n"
		reached = "max 7\noom 1\noom_kill 1\n"
	)
	for name, c := range map[string]struct {
		hard        any    // memory_hard_limit
		task, alloc string // the events of their cgroups; "" if the cgroup is gone
		want        string
	}{
		"at the reservation":        {0.0, reached, below, "at its memory limit of 128 MiB"},
		"at the hard limit":         {512.0, reached, below, "at its memory limit of 512 MiB"},
		"at a quoted limit":         {"512", reached, below, "at its memory limit of 512 MiB"},
		"below its limit":           {512.0, below, below, node},
		"in a full pod":             {512.0, below, reached, "at the memory limit of its pod"},
		"no limit":                  {-1.0, below, below, node},
		"no limit and no cgroup":    {-1.0, "", "", node},
		"a quoted -1 and no cgroup": {"-1", "", "", node},
		"a limit and no cgroup":     {512.0, "", "", "at its memory limit of 512 MiB"},
	} {
		mount := t.TempDir()
		dir := filepath.Join(mount, "node", allocID)
		err := errors.Join(os.MkdirAll(dir+"/a", 0o755), os.WriteFile(mount+"/cgroup.controllers", nil, 0o644),
			os.WriteFile(dir+"/memory.events.local", []byte(c.alloc), 0o644),
			os.WriteFile(dir+"/a/memory.events.local", []byte(c.task), 0o644))
		if err != nil {
			t.Fatal(err)
		}

		simtime.Test(t, func(t *testing.T) {
			h := newHarness(t)
			h.configure = func(cfg *runtime.Config) { cfg.Cgroups, cfg.Cgroup = mount, "/node" }
			h.open()
			defer h.stopRunner()

			a := task("a", map[string]any{"memory_hard_limit": c.hard})
			a.Resources.MemoryMB = 128
			a.RestartPolicy = state.RestartPolicy{Mode: state.RestartModeFail, Interval: time.Hour}
			h.run(batch(a))
			h.exit("a", runtime.Exit{Code: 137, OOM: true})
			h.sleep(time.Minute)

			want := "exit code 137: out of memory, killed " + c.want
			events := h.wantStatus(allocID, state.ClientFailed).Tasks["a"].Events
			if !slices.ContainsFunc(events, func(e state.TaskEvent) bool { return e.Message == want }) {
				t.Errorf("%s: no event is %q: %+v", name, want, events)
			}
		})
	}
}
