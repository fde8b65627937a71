package runtime

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/state"
)

// followsDocker reports whether the allocation is of a service with docker_defaults, as those of Compose projects are.
func (r *record) followsDocker() bool {
	asks := func(t state.Task) bool { return t.Config["docker_defaults"] == true }
	return r.Job != nil && !state.RunsToEnd(r.Job.Type) && slices.ContainsFunc(r.group().Tasks, asks)
}

// inheritsImageVolumes reports whether the allocation continues with the image volumes of its predecessor on the node,
// like a container that Compose recreates. It cannot if max_surge makes the two run at the same time. Without that
// setting, the leader stops a predecessor with such volumes first.
func (r *record) inheritsImageVolumes() bool {
	return r.followsDocker() && (r.group().Alone() || r.group().Update.MaxSurge == nil || state.OnEveryNode(r.Job.Type))
}

// succeeds reports whether other is an earlier allocation of the same slot. Those of a deleted job are not.
func (r *record) succeeds(other *record) bool {
	a, b := r.Alloc, other.Alloc
	sameGroup := a.Namespace == b.Namespace && a.JobID == b.JobID && a.TaskGroup == b.TaskGroup
	sameIndex := a.Index == b.Index || state.OnEveryNode(r.Job.Type)
	return sameGroup && sameIndex && b.CreateIndex >= r.Job.CreateIndex && b.CreateIndex < a.CreateIndex
}

// awaitsImageVolumes reports whether the allocation inherits from one that is still stopping.
func (r *record) awaitsImageVolumes(other *record) bool {
	return r.inheritsImageVolumes() && r.succeeds(other) && (other.Final != "" || other.stopReason() != nil)
}

// hasImageVolumes reports whether the allocation's directory holds data that a successor may inherit.
func (a *alloc) hasImageVolumes(rec *record) bool {
	if !rec.followsDocker() {
		return false
	}
	_, err := os.Lstat(filepath.Join(a.dir, volumesName))
	return err == nil
}

// imageVolumesOf returns the state.TaskState.ImageVolumes of a task. It looks at the directory, so that it also covers
// the containers of older agents.
func (a *alloc) imageVolumesOf(rec *record, task string) string {
	if rec.Ended || !rec.followsDocker() {
		return ""
	}

	// A poststop task starts only at the end, and must not leave the answer open until then.
	spec := rec.task(task)
	runsLast := spec != nil && spec.Hook() == state.HookPoststop
	if rec.Tasks[task].State.StartedAt == 0 && !runsLast {
		return ""
	}

	if _, err := os.Lstat(filepath.Join(a.dir, volumesName, task)); errors.Is(err, fs.ErrNotExist) {
		return state.ImageVolumesNone
	}
	return state.ImageVolumesKept
}

// imageVolumeSteps returns the step that takes over the image volumes. It is one rename, so a crash cannot split them.
func (a *alloc) imageVolumeSteps(rec *record) []Step {
	if !rec.inheritsImageVolumes() || rec.Moved {
		return nil
	}

	return []Step{{Name: "previous allocation's image volumes", Ensure: func(context.Context) error {
		if a.hasImageVolumes(rec) {
			return nil
		}

		for _, previous := range a.r.finishedPredecessors(rec) {
			err := os.Rename(filepath.Join(previous.dir, volumesName), filepath.Join(a.dir, volumesName))
			if errors.Is(err, fs.ErrNotExist) { // it never started, or its image has no VOLUME
				continue
			}
			if err != nil || a.r.cfg.NoSync {
				return err
			}
			return atomicfile.SyncDir(a.dir)
		}
		return nil
	}}}
}

// finishedPredecessors returns the finished allocations on the node that rec succeeds, newest first.
func (r *Runner) finishedPredecessors(rec *record) []*alloc {
	earlier := slices.DeleteFunc(r.recordedAllocs(), func(a *alloc) bool {
		return !a.record().Ended || !rec.succeeds(a.record())
	})
	slices.SortFunc(earlier, func(a, b *alloc) int {
		return cmp.Compare(b.record().Alloc.CreateIndex, a.record().Alloc.CreateIndex)
	})
	return earlier
}
