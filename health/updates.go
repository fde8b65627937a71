package health

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// maxUpdateWarnings limits the warnings about slow updates, and those about rollbacks.
const maxUpdateWarnings = 20

// mayBeSlow reports whether a slow start can explain why a replacement is not ready. A task that is still loading
// fails its checks, so that alone is no problem before healthy_deadline.
func (o *overview) mayBeSlow(a *state.Alloc) bool {
	if a.Health == state.HealthUnhealthy || o.listensElsewhere(a) {
		return false
	}

	fault := status.FaultOf(a)
	return fault == "" || fault == state.AllocCheckFailing || o.within(a.CreateTime, criticalGrace)
}

// listensElsewhere reports whether a task has had time to start, but listens on other addresses than a check probes.
func (o *overview) listensElsewhere(a *state.Alloc) bool {
	g := o.snap.JobGroupOf(a).Group
	if g == nil || o.within(a.CreateTime, startGrace) {
		return false
	}

	tasks := a.TaskStates.Map()
	return slices.ContainsFunc(g.Checks(), func(c state.GroupCheck) bool {
		s := c.StateIn(tasks[c.Home].Checks)
		inGrace := c.CheckRestart != nil && o.within(a.CreateTime, c.CheckRestart.Grace)
		return s != nil && s.Cause == cause.ListensElsewhere && !inGrace
	})
}

// warnOfSlowUpdate reports the replacements that a deployment is waiting for while their predecessors serve.
func (o *overview) warnOfSlowUpdate(j *state.Job, slow []*state.Alloc) {
	slow = slices.DeleteFunc(slow, func(a *state.Alloc) bool { return o.within(a.CreateTime, criticalGrace) })
	if len(slow) == 0 || j.Rollout == nil || j.Rollout.Ended() || o.slowUpdates == maxUpdateWarnings {
		return
	}
	o.slowUpdates++

	a := slow[0]
	p := state.Problem{
		Kind: state.ProblemRollout, Subject: status.JobSubject(j), Since: a.CreateTime, Count: len(slow), AllocID: a.ID,
		What: o.nameOf(j, j.Version) + " is not ready yet",
	}
	p.Why, p.Tail = o.diagnose(a, condNotReady)
	p.Suggestions = suggestInspection(a)
	o.warn(p)
}

// nameOf returns a phrase for a version of a job, with the number of its release if the job is in a stack.
func (o *overview) nameOf(j *state.Job, version uint64) string {
	var versions []state.StackVersion
	if k := o.snap.Stack(j.Namespace, j.Stack); k != nil {
		versions = k.Versions
	}
	return status.NameVersion(j.Stack, versions, state.StackJob{ID: j.ID, Version: version})
}

// warnOfRollback reports a job whose previous version has failed and was rolled back.
func (o *overview) warnOfRollback(j *state.Job) {
	unrestored := j.Rollout != nil && j.Rollout.Unrestored // reported as a failed deployment
	if !j.AutoReverted() || unrestored || o.rollbacks == maxUpdateWarnings {
		return
	}
	o.rollbacks++

	p := state.Problem{
		Kind: state.ProblemRollout, Subject: status.JobSubject(j), Since: j.SubmitTime, Why: wording.Sentence(j.Reason),
		What:        o.nameOf(j, j.Version-1) + o.ofCommit(j, j.Version-1) + " failed and was rolled back",
		Suggestions: []state.Suggested{{Text: "Compare the versions", Command: jobCommand("history --diff", j)}},
	}
	if failed := o.snap.JobVersion(j.Namespace, j.ID, j.Version-1); failed != nil && failed.Rollout.Failed() {
		p.Why = wording.Sentence(failed.Rollout.Description)
		if failed.Rollout.Undone { // the reason names the snapshots
			p.Why += " " + wording.Sentence(j.Reason)
		}
	}
	o.warn(p)
}

// deploymentCode returns the code of a job's condition, or "" if it has no active or failed deployment.
func (o *overview) deploymentCode(j *state.Job) state.JobConditionCode {
	if r := j.Rollout; r == nil || r.Ended() && !r.Failed() {
		return ""
	}
	return status.OfJob(o.snap, j).Code
}

// addJobConditions adds the condition of its job to each problem of a job, and the commands that undo a failed
// migration.
func (o *overview) addJobConditions(problems []state.Problem) {
	for i, p := range problems {
		if j := o.snap.Job(p.Subject.Namespace, p.Subject.ID); j != nil && p.Subject.Type == "job" {
			c := status.OfJob(o.snap, j)
			isRenumbered := o.nameOf(j, j.Version) != fmt.Sprintf("version %d", j.Version)
			if isRenumbered && (len(c.Serving) > 0 || c.Failed != nil) {
				c.Summary += " (job versions)"
			}

			problems[i].JobCondition = c
			if o.snap.RestoreHolding(j) == nil {
				problems[i].Suggestions = slices.Concat(p.Suggestions, snaprestore.Advice(j, snaprestore.Command))
			}
		}
	}
}
