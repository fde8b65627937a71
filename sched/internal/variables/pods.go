package variables

import (
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// renewDelay lets variables that are written one after the other reach a pod in one deployment.
const renewDelay = 2 * time.Second

// PodCursor implements sched.PodCursor.
type PodCursor struct {
	variables uint64         // index of the latest change of a variable
	outdated  []state.JobKey // jobs whose pods had old values
}

// RenewPods implements sched.RenewPods.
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

		next.outdated = append(next.outdated, order.KeyOf(j))
		switch due := changed + int64(renewDelay); {
		case j.Stop, j.Rollout != nil && j.Rollout.Status == state.RolloutPaused:
		case due > now:
			wake = order.Earlier(wake, due)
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
