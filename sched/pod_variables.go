package sched

import (
	"time"

	"github.com/drover-io/drover/state"
)

// renewDelay lets variables that are written one after the other reach a pod in one deployment.
const renewDelay = 2 * time.Second

// PodCursor holds the state that RenewPods keeps between calls. It is a cache: with the zero value, RenewPods scans all
// jobs and returns the same result.
type PodCursor struct {
	variables uint64         // index of the latest change of a variable
	outdated  []state.JobKey // jobs whose pods had old values
}

// RenewPods creates a new version of each job whose long-running pods use a key of a variable that has changed. A
// paused deployment defers that. wake is the cluster time at which to call it again, or 0.
func RenewPods(snap *state.Snapshot, c PodCursor, now int64) (cmds []state.Command, next PodCursor, wake int64) {
	next.variables = snap.VariablesIndex()
	visit := func(j *state.Job) {
		if j == nil || len(j.PodVariables) == 0 {
			return
		}
		paths, changed := snap.OutdatedPodVariables(j)
		if len(paths) == 0 {
			return
		}

		next.outdated = append(next.outdated, keyOf(j))
		switch due := changed + int64(renewDelay); {
		case j.Stop, j.Rollout != nil && j.Rollout.Status == state.RolloutPaused:
		case due > now:
			wake = earlier(wake, due)
		default:
			cmds = append(cmds, state.RenewPods{Term: snap.LeadTerm(), Namespace: j.Namespace, JobID: j.ID, Time: now})
		}
	}

	if c.variables == next.variables {
		for _, k := range c.outdated {
			visit(snap.Job(k.Namespace, k.ID))
		}
	} else {
		for j := range snap.Jobs() {
			visit(j)
		}
	}
	return cmds, next, wake
}
