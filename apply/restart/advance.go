package restart

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// keepFor is how long a restart that is not running can still be read and resumed.
const keepFor = 4 * time.Hour

// Scheduler has the queries of package sched that a restart needs.
type Scheduler struct {
	Explain       verdict.Explainer
	PlanRebalance func(snap *state.Snapshot, selected func(*state.Job) bool, now int64) *state.RebalancePlan
}

// Answers holds what nodes have answered to the Orders of one restart during this term, by allocation ID: why they
// refuse, or "".
type Answers map[string]string

// Busy reports whether the leader has work to do for a restart.
func Busy(r *state.Restart) bool {
	return r.Status == state.RestartRunning || r.Count(state.StepActive) > 0
}

// pass derives the next change of one restart.
type pass struct {
	Scheduler
	snap    *state.Snapshot
	now     int64
	r       *state.Restart
	answers Answers
	next    state.AdvanceRestart
	slots   map[state.JobKey]map[string][]*state.Alloc // see allocsByName
}

// Advance returns the next change of a restart at the cluster time now, or nil.
func (s Scheduler) Advance(snap *state.Snapshot, r *state.Restart, answers Answers, now int64) *state.AdvanceRestart {
	p := &pass{Scheduler: s, snap: snap, now: now, r: r, answers: answers}
	p.next = state.AdvanceRestart{
		Term: snap.LeadTerm(), ID: r.ID, ModifyIndex: r.ModifyIndex, Time: now,
		Status: r.Status, Description: r.Description, Since: r.Since, Steps: map[int]state.RestartStep{},
	}

	isFirstBatch := r.Count(state.StepPending) == len(r.Steps)
	switch {
	case r.Count(state.StepActive) > 0:
		p.followBatch()
	case r.Status != state.RestartRunning:
		p.next.Delete = now >= r.Since+int64(keepFor)
	case r.AwaitsVersion > 0:
		p.followDeployment()
	case isFirstBatch || now >= r.Since+int64(r.BatchWait):
		p.beginBatch()
	}

	if c := &p.next; c.Delete || c.Deployed || len(c.Steps) > 0 || c.Status != r.Status {
		return c
	}
	return nil
}

// count returns the number of steps that will have a status.
func (p *pass) count(status string) (n int) {
	for i := range p.r.Steps {
		if cmp.Or(p.next.Steps[i].Status, p.r.Steps[i].Status) == status {
			n++
		}
	}
	return n
}

// followDeployment waits for the version with the newest builds. If that fails, nothing else is restarted.
func (p *pass) followDeployment() {
	j, failure := p.snap.Job(p.r.Namespace, p.r.JobID), ""
	switch {
	case j == nil:
		failure = jobStopped
	case j.AutoReverted():
		failure = j.Reason
	default:
		v := verdict.Of(p.snap, j, p.now, p.Explain, verdict.Query{Goal: verdict.Deployed})
		if v.Code == state.VerdictInProgress {
			return
		}
		if v.Code != state.VerdictSucceeded && v.Code != state.VerdictAwaitingPromotion {
			failure = v.Reason
		}
	}

	p.next.Deployed, p.next.Since = true, p.now
	if failure != "" {
		p.next.Status, p.next.Description = state.RestartFailed, "deploy the newest build: "+failure
	}
}

// followBatch records the progress of the active steps, and decides what follows once all have ended.
func (p *pass) followBatch() {
	for i, step := range p.r.Steps {
		if step.Status != state.StepActive {
			continue
		}

		next := p.progress(step)
		if next.Status == state.StepActive && p.now >= p.deadline(&step) {
			next.Status, next.Reason = state.StepFailed, fmt.Sprintf("not ready after %s: %s", p.r.Timeout, next.Reason)
		}
		if next.Status != step.Status || next.Reason != step.Reason {
			p.next.Steps[i] = next
		}
		if next.Status == state.StepFailed && p.next.Description == "" {
			p.next.Description = fmt.Sprintf("%s (%.8s): %s", step.Name, step.AllocID, next.Reason)
		}
	}
	if p.count(state.StepActive) > 0 {
		return
	}

	p.next.Since = p.now
	switch {
	case p.r.Status != state.RestartRunning: // it was cancelled during the batch
	case p.count(state.StepPending) == 0, p.next.Description != "" && !p.r.ContinueOnError:
		p.finish()
	case p.r.PauseBetween:
		p.next.Status = state.RestartPaused
	}
}

// deadline returns when an active step fails. The time that its group allows for stopping, or demands for proving a
// replacement, is not part of the timeout.
func (p *pass) deadline(step *state.RestartStep) int64 {
	var allowed time.Duration
	if a := p.snap.Alloc(step.AllocID); a != nil {
		allowed = p.snap.StopTime(a)
	}
	if j := p.snap.Job(step.Namespace, step.JobID); step.Replace && j != nil && j.Group(step.TaskGroup) != nil {
		g := j.Group(step.TaskGroup)
		allowed += max(g.Update.MinHealthyTime, g.Migrate.MinHealthyTime)
	}
	return p.r.Since + int64(p.r.Timeout+allowed)
}

func (p *pass) finish() {
	p.next.Status, p.next.Since = state.RestartComplete, p.now
	if failed := p.count(state.StepFailed); failed > 0 {
		p.next.Status = state.RestartFailed
		p.next.Description = cmp.Or(p.next.Description, fmt.Sprintf("%d of %d failed", failed, len(p.r.Steps)))
	}
}

// beginBatch begins the next steps. A group never shares a batch with one that it depends on, and a rebalancing moves
// one allocation of a group at a time.
func (p *pass) beginBatch() {
	moves := p.currentMoves()
	unfinished := map[groupKey]bool{} // groups of the steps so far that are pending or begin now
	waits := map[groupKey]bool{}
	for i, step := range p.r.Steps {
		k := groupOf(&step)
		if step.Status != state.StepPending || len(p.next.Steps) == p.r.BatchSize {
			continue
		}

		if p.r.Rebalance {
			m, applies := moves[k]
			if !applies || unfinished[k] {
				continue
			}
			step = moveStep(p.snap, m)
		}
		if !unfinished[k] {
			waits[k] = slices.ContainsFunc(dependencies(p.snap, k), func(on groupKey) bool { return unfinished[on] })
			unfinished[k] = true
		}
		if !waits[k] {
			p.next.Steps[i], p.next.Since = p.begin(step), p.now
		}
	}
	if len(p.next.Steps) > 0 {
		return
	}

	// The cluster has changed, so that the remaining moves would improve nothing.
	for i, step := range p.r.Steps {
		if step.Status == state.StepPending {
			step.Status = state.StepSkipped
			p.next.Steps[i] = step
		}
	}
	p.finish()
}

// currentMoves plans a rebalancing again, and returns the first move of each group that has steps left.
func (p *pass) currentMoves() map[groupKey]state.RebalanceMove {
	if !p.r.Rebalance {
		return nil
	}

	jobs := map[state.JobKey]bool{}
	for _, step := range p.r.Steps {
		if step.Status == state.StepPending {
			jobs[state.JobKey{Namespace: step.Namespace, ID: step.JobID}] = true
		}
	}

	selected := func(j *state.Job) bool { return jobs[state.JobKey{Namespace: j.Namespace, ID: j.ID}] }
	moves := map[groupKey]state.RebalanceMove{}
	for _, m := range slices.Backward(p.PlanRebalance(p.snap, selected, p.now).Moves) {
		moves[groupKey{m.Namespace, m.JobID, m.TaskGroup}] = m
	}
	return moves
}

// begin returns a step as it begins.
func (p *pass) begin(step state.RestartStep) state.RestartStep {
	step.Status = state.StepActive
	a := p.snap.Alloc(step.AllocID)
	if a == nil || step.Replace {
		return step
	}

	// It has failed while it waited for its turn.
	if p.snap.Retryable(a) && len(step.Tasks) == 0 {
		step.Replace = true
		return step
	}

	step.StartedAt = map[string]int64{}
	for name, t := range a.TaskStates.Map() {
		if t.State == state.TaskRunning && (len(step.Tasks) == 0 || slices.Contains(step.Tasks, name)) {
			step.StartedAt[name] = t.StartedAt
		}
	}
	return step
}
