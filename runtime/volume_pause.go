package runtime

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/fsfreeze"
	"github.com/drover-io/drover/internal/pause"
)

// resumePoll is how often a probe looks whether its paused allocation has resumed.
const resumePoll = 100 * time.Millisecond

// PauseWriters calls do while the allocations that may be writing to some volumes are frozen, and their checks wait.
// They resume after limit at the latest, even if the agent dies. It returns an error unless they were frozen for the
// whole call. An allocation that starts meanwhile is not paused.
func (r *Runner) PauseWriters(keys []string, limit time.Duration, do func() error) error {
	r.pauseMu.Lock()
	defer r.pauseMu.Unlock()

	writers := r.writersOf(keys)
	if len(writers) == 0 {
		return do()
	}

	var paths []string
	for _, a := range writers {
		path := filepath.Join(r.cfg.Cgroup, a.id)
		missing := a.record().hasRunningTask() && !fsfreeze.HasCgroup(r.cfg.Cgroups, path)
		if r.cfg.Cgroup == "" || r.cfg.Cgroups == "" || missing {
			return errors.New("the tasks cannot be paused, because they have no cgroup")
		}
		paths = append(paths, path)
	}

	for _, a := range writers {
		a.pauses.Add(1)
		defer a.pauses.Add(1)
	}
	return fsfreeze.Cgroups(r.cfg.Cgroups, paths, limit, do)
}

func (r *Runner) writersOf(keys []string) (writers []*alloc) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, a := range r.allocs {
		rec := a.record()
		if rec == nil || rec.Ended {
			continue
		}

		written := rec.writtenVolumes()
		if slices.ContainsFunc(keys, func(key string) bool { _, writes := written[key]; return writes }) {
			writers = append(writers, a)
		}
	}
	return writers
}

func (r *record) hasRunningTask() bool {
	for _, t := range r.Tasks {
		if t.Phase == phaseRunning {
			return true
		}
	}
	return false
}

// outsidePauses repeats probe until no pause of the allocation has overlapped with it, or ctx ends.
func (a *alloc) outsidePauses(ctx context.Context, probe func()) {
	for {
		if before := a.pauses.Load(); before%2 == 0 {
			probe()
			if a.pauses.Load() == before {
				return
			}
		}
		if pause.For(ctx, resumePoll) != nil {
			return
		}
	}
}

// thaw ends a pause whose helper process was killed together with an earlier agent.
func (a *alloc) thaw() {
	cfg := &a.r.cfg
	if cfg.Cgroup == "" || cfg.Cgroups == "" || a.pauses.Load()%2 == 1 {
		return
	}
	if err := fsfreeze.ThawCgroup(cfg.Cgroups, filepath.Join(cfg.Cgroup, a.id)); err != nil {
		a.log.Warn("cannot make sure that the allocation's cgroup is not frozen", "error", err)
	}
}
