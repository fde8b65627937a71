package runtime

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime/internal/cgroup"
	"github.com/drover-io/drover/runtime/internal/pod"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// podStep returns the step for what the containers of a pod share. The driver creates the rest of it.
func (a *alloc) podStep(rec *record) Step {
	return Step{
		Name:   "pod",
		Ensure: func(context.Context) error { return a.hideEmptyDirs(rec.group()) },
		Remove: func(context.Context) error { return a.removePod() },
	}
}

// hideEmptyDirs keeps the node's users out of the emptyDirs, to which init containers often copy secrets, unless a task
// needs their parent directory.
func (a *alloc) hideEmptyDirs(g *state.TaskGroup) error {
	seesParent := func(t state.Task) bool { return t.Config["mount_task_dirs"] != false }
	if g.EphemeralDisk.Sticky || slices.ContainsFunc(g.Tasks, seesParent) {
		return nil
	}

	dir, err := safefs.Open(a.dir, "alloc/data", os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Chmod(0o700)
}

// ownPodFiles sets the owners and modes of a pod's read-only volumes. A template's own uid and gid take precedence.
func ownPodFiles(spec TaskSpec) error {
	if spec.Pod == nil {
		return nil
	}

	err := pod.Pod{Pod: spec.Pod, Root: filepath.Dir(spec.Dirs.Alloc)}.OwnFiles(spec.ID.Task)
	for _, f := range spec.Files {
		if err == nil && !f.downloaded && max(f.UID, f.GID) >= 0 {
			err = f.chown(-1, -1)
		}
	}
	return err
}

// removePod frees the IPC objects and the files in memory of a pod whose containers are gone.
func (a *alloc) removePod() error {
	err := safefs.RemoveTree(filepath.Join(a.dir, pod.Dir))
	if err != nil || a.r.cfg.Cgroups == "" || a.r.cfg.Cgroup == "" {
		return err
	}
	return cgroup.ReleasePod(a.r.cfg.Cgroups, filepath.Join(a.r.cfg.Cgroup, a.id))
}

// limitPodMemory limits a pod to the sum of its tasks' limits, if each has one. Shared memory outlives the cgroup of
// the container that filled it, so a container could otherwise add its limit with every restart.
func (a *alloc) limitPodMemory(rec *record) {
	if rec.Pod == nil || rec.Final != "" || a.r.cfg.Cgroups == "" {
		return
	}

	totalMB := int64(pod.ShmMB) // so that a full /dev/shm cannot prevent a restart
	for _, t := range rec.group().Tasks {
		limit := a.hardMemoryLimit(rec, &t)
		if limit <= 0 || limit > math.MaxInt32 {
			return
		}
		totalMB += limit
	}

	err := cgroup.LimitPod(a.r.cfg.Cgroups, filepath.Join(a.r.cfg.Cgroup, a.id), totalMB<<20)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.emitEvent("", state.TaskEventWarning, "cannot limit the memory of the pod as a whole: "+err.Error())
	}
}

// hardMemoryLimit returns the MiB at which a task is killed, -1 for no limit, or 0 if an expression sets it.
func (a *alloc) hardMemoryLimit(rec *record, t *state.Task) int64 {
	hard := t.Config["memory_hard_limit"] // other options may be invalid until they are interpolated
	o, err := taskconfig.Decode(map[string]any{"image": "any", "memory_hard_limit": hard})
	if err != nil || taskconfig.HasExpression(hard) {
		return 0
	}
	return cmp.Or(o.MemoryHardMiB, a.limits(rec, t).MemoryMB)
}

// podOutlives reports whether the other main tasks continue although t has failed. They do not if t never started for a
// reason that may be temporary, because they could wait for it forever.
func (r *record) podOutlives(t *state.Task) bool {
	never := r.Pod != nil && r.Pod.RestartPolicy == state.PodRestartNever && state.RunsToEnd(r.Job.Type)
	if !never || t.Hook() != "" || t.Leader {
		return false
	}

	s := r.Tasks[t.Name].State
	isUnrecoverable := func(e state.TaskEvent) bool { return e.Cause == cause.Unrecoverable }
	isFinal := s.StartedAt != 0 || slices.ContainsFunc(s.Events, isUnrecoverable)
	return isFinal && slices.ContainsFunc(r.group().Tasks, func(o state.Task) bool {
		return o.Hook() == "" && r.Tasks[o.Name].Phase != phaseDead
	})
}
