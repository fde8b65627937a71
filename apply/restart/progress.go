package restart

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/failfast"
	"github.com/drover-io/drover/status/verdict"
)

const jobStopped = "the job was stopped"

// Orders returns the tasks whose restart the node of a step has yet to queue, as far as its reports show. "" stands for
// all tasks.
func Orders(snap *state.Snapshot, step *state.RestartStep) []string {
	a := snap.Alloc(step.AllocID)
	if step.Status != state.StepActive || step.Replace || a == nil || !snap.Live(a) {
		return nil
	}

	tasks := a.TaskStates.Map()
	hasBegun := func(name string) bool {
		before, ran := step.StartedAt[name]
		t := tasks[name]
		return isQueued(t) || t.Restarting || (ran && t.StartedAt != before)
	}
	if len(step.Tasks) > 0 {
		return slices.DeleteFunc(slices.Clone(step.Tasks), hasBegun)
	}

	untouched := slices.DeleteFunc(slices.Collect(maps.Keys(step.StartedAt)), hasBegun)
	if len(untouched) > 0 || len(step.StartedAt) == 0 {
		return []string{""}
	}
	return nil
}

func isQueued(t state.TaskState) bool {
	return cause.OfRestart(t.RestartCause, t.RestartPending) == cause.UserRequest
}

// progress returns an active step with its current status and reason.
func (p *pass) progress(step state.RestartStep) state.RestartStep {
	j, a := p.snap.Job(step.Namespace, step.JobID), p.snap.Alloc(step.AllocID)
	stopped := j == nil || j.Stop
	replaced := a == nil || a.TerminalDesired() || p.snap.ClientStatus(a) == state.ClientLost

	switch {
	case stopped && p.r.Rebalance:
		step.Status, step.Reason = state.StepSkipped, ""
	case stopped:
		step.Status, step.Reason = state.StepFailed, jobStopped
	case step.Replace || replaced: // a deployment or a drain restarts it just as well
		step.Status, step.Reason = p.ofReplacement(&step, j, a)
	default:
		step.Status, step.Reason = p.inPlace(&step, a)
	}
	return step
}

// inPlace returns the status of a step whose allocation stays.
func (p *pass) inPlace(step *state.RestartStep, a *state.Alloc) (status, reason string) {
	refusal, answered := p.answers[a.ID]
	switch {
	case p.snap.Completed(a):
		return state.StepSkipped, ""
	case a.TerminalClient():
		return state.StepFailed, fmt.Sprintf("the allocation is %s: %s", a.ClientStatus,
			cmp.Or(a.ClientDescription, "no reason reported"))
	case refusal != "":
		return state.StepFailed, refusal
	case !answered && len(Orders(p.snap, step)) > 0:
		return state.StepActive, "node " + a.NodeName + " has not accepted the restart yet"
	}

	tasks := a.TaskStates.Map()
	for _, name := range slices.Sorted(maps.Keys(step.StartedAt)) {
		switch t := tasks[name]; {
		case isQueued(t):
			return state.StepActive, "the restart is waiting for the disruption budget because other allocations in " +
				"the group are not ready"
		case t.State == state.TaskDead && !t.Failed:
		case t.State != state.TaskRunning || t.StartedAt == step.StartedAt[name]:
			return state.StepActive, fmt.Sprintf("task %q has not restarted yet", name)
		}
	}

	if reason := p.snap.NotReady(a); reason != "" {
		return state.StepActive, reason
	}
	return state.StepDone, ""
}

// ofReplacement returns the status of a step whose allocation old is replaced. old may be nil.
func (p *pass) ofReplacement(step *state.RestartStep, j *state.Job, old *state.Alloc) (status, reason string) {
	g, next := j.Group(step.TaskGroup), p.replacement(step, old)
	switch {
	case g == nil:
		return state.StepSkipped, ""
	case next == nil:
		return p.ofPlacement(step, j, g, old)
	case next.ClientStatus == state.ClientFailed:
		return state.StepFailed, "the replacement failed: " + next.ClientDescription
	}

	if reason := p.whyNotStarted(j, g, next); reason != "" {
		return state.StepActive, "the replacement allocation is not ready: " + reason
	}
	if old != nil && p.snap.Holds(old) {
		return state.StepActive, "the old allocation has not stopped yet"
	}
	step.ToID, step.ToName = next.NodeID, next.NodeName
	return state.StepDone, ""
}

// replacement returns the newest allocation that takes the place of old, or nil.
func (p *pass) replacement(step *state.RestartStep, old *state.Alloc) (next *state.Alloc) {
	key := state.JobKey{Namespace: step.Namespace, ID: step.JobID}
	if p.slots == nil {
		p.slots = map[state.JobKey]map[string][]*state.Alloc{}
	}
	if p.slots[key] == nil {
		p.slots[key] = allocsByName(p.snap, key.Namespace, key.ID)
	}

	for _, a := range p.slots[key][step.Name] {
		// A canary has the same name, but replaces nothing until it is promoted.
		if a.ID == step.AllocID || (a.Canary && (old == nil || !old.Canary)) {
			continue
		}

		// A rollback can give the slot to an older allocation.
		follows := old == nil || a.CreateIndex > old.CreateIndex || (!step.Replace && p.snap.Live(a))
		if follows && (next == nil || a.CreateIndex > next.CreateIndex) {
			next = a
		}
	}
	return next
}

// ofPlacement returns the status of a step that has no replacement yet.
func (p *pass) ofPlacement(
	step *state.RestartStep, j *state.Job, g *state.TaskGroup, old *state.Alloc,
) (status, reason string) {
	scaledDown := !state.OnEveryNode(j.Type) && step.Index >= j.CountInForce(g)
	if scaledDown && (old == nil || !old.Canary) {
		return state.StepSkipped, ""
	}

	for _, prep := range p.snap.Preparations(j) {
		switch s := prep.Status; {
		case prep.TaskGroup != g.Name:
		case s.Failed:
			return state.StepFailed, "the allocation keeps running until its replacement can start: " + s.Error
		default:
			return state.StepActive, cmp.Or(s.Error, "a node is fetching the images and secrets of the replacement")
		}
	}
	return state.StepActive, "no replacement allocation has been placed yet"
}

// whyNotStarted returns what a replacement still lacks, preferably by the fault of a task, or "".
func (p *pass) whyNotStarted(j *state.Job, g *state.TaskGroup, a *state.Alloc) string {
	tasks := a.TaskStates.Map()
	if a.ClientStatus == state.ClientComplete && (state.RunsToEnd(j.Type) || verdict.HasExited(g, tasks)) {
		return ""
	}

	if reason := p.snap.NotReady(a); reason != "" {
		for _, name := range slices.Sorted(maps.Keys(tasks)) {
			if faults := failfast.OfTask(name, tasks[name], true); len(faults) > 0 {
				return faults[0].Reason
			}
		}
		return reason
	}

	// A task that may exit can still fail, and a rebalancing plans only for groups that are healthy.
	unproven := a.Health == state.HealthStarting || a.Health == state.HealthUnhealthy
	switch {
	case j.AwaitsCompletion(g.Name):
		return "it has not completed yet"
	case unproven && (g.MayComplete() || p.r.Rebalance):
		return "it is not healthy yet"
	}
	return ""
}
