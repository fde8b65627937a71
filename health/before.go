package health

import (
	"fmt"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// checkBefore reports a deployment whose before_deploy command is overdue to start.
func (o *overview) checkBefore(j *state.Job) {
	r := j.Rollout
	if !r.AwaitsBefore() || r.Status != state.RolloutRunning || o.within(j.SubmitTime, startGrace) {
		return
	}

	why, subject := "", j
	if run := o.snap.Job(j.Namespace, r.Before.JobID); run != nil && run.Blocked != nil {
		why, subject = run.Blocked.Reason, run
	} else if r.Before.Waiting != "" {
		why = "it " + r.Before.Waiting
	} else {
		return
	}

	o.add(state.Problem{
		Kind: state.ProblemRollout, Subject: status.JobSubject(j), Since: j.SubmitTime, Why: wording.Sentence(why),
		What:        fmt.Sprintf("the before_deploy command of %s has not started", o.nameOf(j, j.Version)),
		Suggestions: []state.Suggested{{Text: "See what it waits for", Command: jobCommand("why", subject)}},
	})
}

// awaitsItsTurn reports whether only other parts of its job keep a group from starting.
func (o *overview) awaitsItsTurn(j *state.Job, g *state.TaskGroup) bool {
	return awaitsOwnGroups(j, g) || status.StartsAfterBefore(o.snap, j, g.Name)
}

// explainBefore adjusts the problem of a deployment that has failed at its before_deploy command.
func (o *overview) explainBefore(j *state.Job, p *state.Problem) {
	if !j.Rollout.AwaitsBefore() || j.Rollout.Before.JobID == "" {
		return
	}

	p.Cause = ""
	run := o.snap.Job(j.Namespace, j.Rollout.Before.JobID)
	if run != nil && status.OneOffAlloc(o.snap, run) != nil {
		p.Suggestions = []state.Suggested{{Text: "Read its output", Command: jobCommand("logs --all", run)}}
	}
}

// checkHold reports changes that wait for a Helm hook that is gone. A failed hook or deployment has its own problem.
func (o *overview) checkHold(j *state.Job) {
	if j.Hold == nil || !j.InService() || j.Rollout.Failed() {
		return
	}

	for _, id := range j.Hold.Hooks {
		if hook := o.snap.Job(j.Namespace, id); hook == nil || hook.Stop {
			o.add(state.Problem{
				Kind: state.ProblemRollout, Subject: status.JobSubject(j), Since: j.SubmitTime,
				What:        "the latest release has not taken effect",
				Why:         fmt.Sprintf("Its hook %s was stopped before it completed.", id),
				Suggestions: []state.Suggested{{Text: "Apply the release again, or revert its stack"}},
			})
			return
		}
	}
}
