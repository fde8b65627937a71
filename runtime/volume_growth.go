package runtime

import (
	"context"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// grower is implemented by a VolumeBackend whose volumes may have to be mounted again in order to grow.
type grower interface {
	// GrowsAtNextStart reports whether a volume is nearly full, and the next Mount returns it with more room.
	GrowsAtNextStart(ctx context.Context, use VolumeUse) bool
}

// outgrewVolume reports whether a task that has failed gets a larger volume if it starts again. Its failure then does
// not count against the restart policy.
func (a *alloc) outgrewVolume(ctx context.Context, task string) bool {
	rec := a.record()
	uses := rec.volumeUses()
	if len(uses) == 0 || rec.runsOnce(task) {
		return false
	}

	return slices.ContainsFunc(rec.taskVolumeKeys(rec.task(task)), func(key string) bool {
		backend, ok := a.r.cfg.VolumeBackends[uses[key].Type].(grower)
		return ok && backend.GrowsAtNextStart(ctx, uses[key])
	})
}

// hold is the use of a volume's mount point by a task that is starting.
type hold struct{ task, key string }

// addHold records that a task has been given a mount point. It lasts until the task runs, or has failed to start.
func (a *alloc) addHold(task, key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.holds == nil {
		a.holds = map[hold]bool{}
	}
	a.holds[hold{task, key}] = true
}

func (a *alloc) dropHolds(task string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.holds, func(h hold, _ bool) bool { return h.task == task })
}

// UsesVolume reports whether a task of an allocation has a volume mounted, or has been given its mount point.
func (r *Runner) UsesVolume(use VolumeUse) bool {
	a, err := r.alloc(use.AllocID)
	if err != nil {
		return false
	}

	// The holds come first, because a task drops them after it is recorded as running.
	a.mu.Lock()
	holds := maps.Clone(a.holds)
	a.mu.Unlock()

	rec := a.record()
	if rec == nil || rec.Final != "" {
		return false
	}
	return slices.ContainsFunc(rec.group().Tasks, func(t state.Task) bool {
		running := rec.Tasks[t.Name].Phase == phaseRunning && slices.Contains(rec.taskVolumeKeys(&t), use.Key)
		return running || holds[hold{t.Name, use.Key}]
	})
}
