package imagevolume

import (
	"cmp"
	"math"
	"slices"

	"github.com/drover-io/drover/state"
)

// PassedOn reports whether a group is that of a service job and has a task with docker_defaults.
func PassedOn(job *state.Job, g *state.TaskGroup) bool {
	asks := func(t state.Task) bool { return t.Config["docker_defaults"] == true }
	return job.Type == state.JobTypeService && slices.ContainsFunc(g.Tasks, asks)
}

// Kept reports whether the node of an allocation has said that it has such data.
func Kept(a *state.Alloc) bool {
	for _, t := range a.TaskStates.Map() {
		if t.ImageVolumes == state.ImageVolumesKept {
			return true
		}
	}
	return false
}

// Absent reports whether the node of an allocation has said of all its tasks that they have no such data.
func Absent(a *state.Alloc) bool {
	tasks := a.TaskStates.Map()
	for _, t := range tasks {
		if t.ImageVolumes != state.ImageVolumesNone {
			return false
		}
	}
	return len(tasks) > 0
}

// Residents returns the allocation that ran last at each index of a group, other than canaries.
func Residents(snap *state.Snapshot, job *state.Job, group string) map[int]*state.Alloc {
	residents := map[int]*state.Alloc{}
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if a.TaskGroup != group || a.CreateIndex < job.CreateIndex || a.Canary || !a.HasStarted() {
			continue
		}
		if last := residents[a.Index]; last == nil || outlasts(a, last) {
			residents[a.Index] = a
		}
	}
	return residents
}

// outlasts reports whether a was wanted for longer than b. That is not always the newer one: an allocation stays if
// its replacement fails, or if its node returns in time.
func outlasts(a, b *state.Alloc) bool {
	until := func(a *state.Alloc) int64 {
		if !a.TerminalDesired() {
			return math.MaxInt64
		}
		return a.DesiredTime
	}
	return cmp.Or(cmp.Compare(until(a), until(b)), cmp.Compare(a.CreateIndex, b.CreateIndex)) > 0
}
