package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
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

// isFirstReplica reports whether the allocation is the one of a service whose directories a volume may adopt.
func (r *record) isFirstReplica() bool {
	return r.Job != nil && r.Job.Type == state.JobTypeService && r.Alloc.Index == 0
}

// inheritsImageVolumes reports whether the allocation continues with the image volumes of its predecessor on the node,
// like a container that Compose recreates. It cannot if max_surge makes the two run at the same time. Without that
// setting, the leader stops a predecessor with such volumes first. A group that has volumes for them copies instead.
func (r *record) inheritsImageVolumes() bool {
	if !r.followsDocker() || r.group().HasImageVolumes() {
		return false
	}
	return r.group().Alone() || r.group().Update.MaxSurge == nil || state.OnEveryNode(r.Job.Type)
}

// succeeds reports whether other is an earlier allocation of the same slot. Those of a deleted job are not.
func (r *record) succeeds(other *record) bool {
	a, b := r.Alloc, other.Alloc
	sameGroup := a.Namespace == b.Namespace && a.JobID == b.JobID && a.TaskGroup == b.TaskGroup
	sameIndex := a.Index == b.Index || state.OnEveryNode(r.Job.Type)
	return sameGroup && sameIndex && b.CreateIndex >= r.Job.CreateIndex && b.CreateIndex < a.CreateIndex
}

// awaitsImageVolumes reports whether the allocation inherits or copies from one that is still stopping.
func (r *record) awaitsImageVolumes(other *record) bool {
	continues := r.inheritsImageVolumes() || r.group().HasImageVolumes()
	return continues && r.succeeds(other) && (other.Final != "" || other.stopReason() != nil)
}

// hasImageVolumes reports whether the allocation's directory holds data that a successor may inherit.
func (a *alloc) hasImageVolumes(rec *record) bool {
	isOnlyReplica := rec.isFirstReplica() && rec.group().MaxCount() <= 1
	return (rec.followsDocker() || isOnlyReplica) && a.hasVolumesDir()
}

func (a *alloc) hasVolumesDir() bool {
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
	mayFallBack := rec.isFirstReplica() && !rec.group().HasImageVolumes()
	if rec.Moved || (!rec.inheritsImageVolumes() && !mayFallBack) {
		return nil
	}

	return []Step{{Name: "previous allocation's image volumes", Ensure: func(context.Context) error {
		if a.hasVolumesDir() {
			return nil
		}

		earlier := a.r.predecessors(rec)
		for _, previous := range earlier {
			old := previous.record()
			if old.group().HasImageVolumes() {
				continue
			}

			// The update that introduced volumes has failed, and the old version continues with its directories.
			fallsBack := slices.ContainsFunc(earlier, func(failed *alloc) bool {
				return failed.record().group().HasImageVolumes() && failed.record().succeeds(old)
			})
			switch {
			case !fallsBack && !rec.inheritsImageVolumes():
				return nil
			case fallsBack && !old.Ended && old.stopReason() != nil:
				return fmt.Errorf("allocation %.8s is still stopping: %w", previous.id, ErrUnavailable)
			case !old.Ended:
				continue
			}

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

// predecessors returns the allocations on the node that rec succeeds. The one that it replaces is first, and the others
// follow by how recently they ran. That is not the order of their creation, because a failed canary is newer.
func (r *Runner) predecessors(rec *record) []*alloc {
	until := func(a *alloc) int64 {
		switch old := a.record(); {
		case a.id == rec.Alloc.PreviousAllocation:
			return math.MaxInt64
		case !old.Ended:
			return math.MaxInt64 - 1
		default:
			return old.EndedAt
		}
	}

	earlier := slices.DeleteFunc(r.recordedAllocs(), func(a *alloc) bool { return !rec.succeeds(a.record()) })
	slices.SortFunc(earlier, func(a, b *alloc) int { return cmp.Compare(until(b), until(a)) })
	return earlier
}
