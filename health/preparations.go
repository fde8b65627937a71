package health

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/order"
)

// checkPreparations reports an update that a node cannot prepare. checkRollout reports it once its deployment failed.
func (o *overview) checkPreparations(j *state.Job) {
	row := status.Awaited(o.snap, j)
	if row == nil || row.Status.Error == "" || o.hasProblem(state.ProblemRollout, j) {
		return
	}

	o.add(state.Problem{
		Kind: state.ProblemRollout, Subject: status.JobSubject(j), Since: j.SubmitTime, NodeIDs: []string{row.NodeID},
		What: o.nameOf(j, row.JobVersion) + " cannot start, so the old allocations keep running",
		Why:  wording.Sentence(status.DescribePreparation(o.snap, row)),
		Suggestions: []state.Suggested{{
			Text: "Fix the cause, or revert to an earlier version", Command: jobCommand("history --diff", j),
		}},
	})
}

// awaitsPreparation reports whether a ready allocation serves in the place of a group while that is being prepared.
func (o *overview) awaitsPreparation(j *state.Job, g *state.TaskGroup) bool {
	return j.Blocked == nil && slices.ContainsFunc(o.snap.Preparations(j), func(row *state.Preparation) bool {
		old := o.snap.Alloc(row.Replaces)
		return row.TaskGroup == g.Name && old != nil && o.snap.Ready(old)
	})
}

// checkRestarts reports tasks that are not restarted because they could not start again, unless checkVariables has.
func (o *overview) checkRestarts(j *state.Job) {
	if o.snap.AllocsUnsettled(order.KeyOf(j)) == 0 || o.hasProblem(state.ProblemVariable, j) {
		return
	}

	p := state.Problem{Kind: state.ProblemRestart, Subject: status.JobSubject(j)}
	for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
		if reason := a.RestartError(); reason != "" && o.snap.Live(a) {
			p.Count++
			p.NodeIDs = append(p.NodeIDs, a.NodeID)
			p.Since, p.AllocID = order.Earlier(p.Since, a.ClientModifyTime), a.ID
			p.Why = fmt.Sprintf("Allocation %s on %s: %s", a.Name, a.NodeName, wording.Sentence(reason))
			p.Suggestions = suggestInspection(a)
		}
	}
	if p.Count > 0 {
		p.What = "tasks were not restarted, because they could not start again"
		o.add(p)
	}
}

// hasProblem reports whether the job that is being checked has a problem of a kind.
func (o *overview) hasProblem(kind string, j *state.Job) bool {
	for i := len(o.out.Problems) - 1; i >= 0 && o.out.Problems[i].Subject == status.JobSubject(j); i-- {
		if o.out.Problems[i].Kind == kind {
			return true
		}
	}
	return false
}
