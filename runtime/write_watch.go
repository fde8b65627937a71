package runtime

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

const (
	// maxScan limits the search for a changed file, which delays the report of an exit.
	maxScan = 5 * time.Second
	// maxClockLag is how far the time of a file may lag behind the clock that measures the allocation's age.
	maxClockLag = 50 * time.Millisecond
)

var errMayHaveChanged = errors.New("the volume may have changed")

// writeWatch is the evidence that an allocation has acknowledged no write, which lets the leader restore its volumes if
// it crashes. A task that is not ready can still be reached by its address or take work from a queue, so the node
// observes what it has done. Either flag is enough. Neither is ever set again, and the zero value means unknown.
type writeWatch struct {
	Silent    bool `json:",omitempty"` // it has sent nothing through its network, and no user has run a command in it
	Unchanged bool `json:",omitempty"` // its volumes had not changed when a task last exited

	Since int64 `json:",omitempty"` // before its first start, in Unix nanoseconds
}

// beginWatch starts the watch of an allocation that has never run. Only pool volumes can be restored.
func (a *alloc) beginWatch() {
	rec, cfg := a.record(), &a.r.cfg
	for _, t := range rec.Tasks {
		if t.Runs > 0 {
			return
		}
	}

	isRestorable := func(use VolumeUse) bool { return use.Type == state.VolumeTypePool && !use.Request.ReadOnly }
	hasData := slices.ContainsFunc(slices.Collect(maps.Values(rec.volumeUses())), isRestorable)
	if hasData && !state.RunsToEnd(rec.Alloc.JobType) && cfg.Level != nil && cfg.Level() >= feature.Healing {
		w := writeWatch{Silent: cfg.Silent != nil, Unchanged: true, Since: time.Now().UnixNano()}
		a.updateInMemory(func(rec *record) { rec.Watch = w }) // each start saves the record first
	}
}

// rulesOutWrites returns the state.TaskState.Unacknowledged of a task.
func (w writeWatch) rulesOutWrites(t taskRecord) bool {
	mayRun := t.Phase == phaseStarting || t.Phase == phaseRunning
	return t.State.StartedAt != 0 && (w.Silent || (w.Unchanged && !mayRun))
}

// watchNetwork updates writeWatch.Silent. It ends the watch of a healthy allocation, whose data is never restored.
func (a *alloc) watchNetwork() {
	switch rec := a.record(); {
	case rec.Watch == writeWatch{} || !rec.hasStarted():
	case a.currentHealth() == state.HealthHealthy:
		a.saveBestEffort(func(rec *record) { rec.Watch = writeWatch{} })
	case rec.Watch.Silent && !a.r.cfg.Silent(a.stepInput(rec)):
		a.endSilence()
	}
}

// endSilence records that somebody may have heard from the allocation.
func (a *alloc) endSilence() {
	if a.record().Watch.Silent {
		a.saveBestEffort(func(rec *record) { rec.Watch.Silent = false })
	}
}

// watchWrites updates the whole watch once a task has exited, and before that is reported.
func (a *alloc) watchWrites(ctx context.Context) {
	a.watchNetwork()

	// The volumes of a silent allocation are not read. If it speaks later, they are then.
	rec := a.record()
	if rec.Watch.Unchanged && !rec.Watch.Silent && rec.hasStarted() && a.mayHaveChangedVolumes(ctx, rec) {
		a.saveBestEffort(func(rec *record) { rec.Watch.Unchanged = false })
	}
}

// hasStarted reports whether a task has run. Before that, the allocation may have no network.
func (r *record) hasStarted() bool {
	for _, t := range r.Tasks {
		if t.Phase == phaseRunning || t.State.StartedAt != 0 {
			return true
		}
	}
	return false
}

// mayHaveChangedVolumes reports whether a volume has changed since the watch began, or that is unknown.
func (a *alloc) mayHaveChangedVolumes(ctx context.Context, rec *record) bool {
	if a.timerNow().Sub(time.Now().Round(0)) > maxClockLag { // the clock was set back, and files get earlier times
		return true
	}
	for name := range rec.Tasks {
		if a.checkVolumes(name) != nil { // the mount point may be empty
			return true
		}
	}

	ctx, cancel := context.WithTimeout(ctx, maxScan)
	defer cancel()

	mounted := a.mountedVolumes()
	for key := range rec.writtenVolumes() {
		if mounted[key] == "" || mayHaveChanged(ctx, mounted[key], time.Unix(0, rec.Watch.Since).Add(-maxClockLag)) {
			return true
		}
	}
	return false
}

// mayHaveChanged reports whether anything in a directory has changed after a time, or that is unknown. It reads the
// status change times, which programs cannot set.
func mayHaveChanged(ctx context.Context, dir string, since time.Time) bool {
	err := filepath.WalkDir(dir+"/", func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}

		if time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix()).After(since) {
			return errMayHaveChanged
		}
		return ctx.Err()
	})
	return err != nil
}
