package status

import (
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Unfinished returns the allocations of a sysbatch job that were stopped early and have not been replaced.
func Unfinished(snap *state.Snapshot, j *state.Job) (out []*state.Alloc) {
	if j.Type != state.JobTypeSysBatch {
		return nil
	}

	type slot struct{ group, node string }
	last := map[slot]*state.Alloc{}
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		k := slot{a.TaskGroup, a.NodeID}
		last[k] = later(last[k], a)
	}

	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		if last[slot{a.TaskGroup, a.NodeID}] == a && StoppedEarly(snap, j, a) {
			out = append(out, a)
		}
	}
	return out
}

// StoppedEarly reports whether an allocation of a sysbatch job was stopped before it had done work that the job still
// wants. A removed node counts only for a run.
func StoppedEarly(snap *state.Snapshot, j *state.Job, a *state.Alloc) bool {
	if j.Type != state.JobTypeSysBatch || !a.TerminalDesired() {
		return false
	}

	switch why := a.StopCause().Code; {
	case WasAbandoned(a):
		return true
	case why == cause.NodeExcluded, why == cause.CountLowered, why == cause.JobStopped:
		return false
	case a.ClientStatus == state.ClientComplete && a.DesiredTime == 0: // it had completed before the stop
		return false
	case !IsRun(j) && (snap.Node(a.NodeID) == nil || snap.WasRemoved(a.NodeID)):
		return false
	}

	g, placed := j.Group(a.TaskGroup), snap.JobVersion(j.Namespace, j.ID, a.JobVersion)
	return g != nil && g.Count > 0 && placed != nil && state.SameWork(placed, j, g.Name)
}
