package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// tailLines limits the lines of a failed task's output in an overview.
const tailLines = 6

// failingProblem describes the allocations of a job that crash, have failed or are not ready.
func (o *overview) failingProblem(j *state.Job, counts *jobCounts) state.Problem {
	p := state.Problem{Kind: state.ProblemFailing, Subject: status.JobSubject(j), Since: counts.since,
		Count: counts.unhealthy()}
	singular, plural := "is not ready", "are not ready"
	switch {
	case counts.worst != nil && status.FaultOf(counts.worst) == state.AllocCannotStart:
		singular, plural = "cannot start", "cannot start"
	case counts.worstCondition == condCrashing:
		singular, plural = "keeps crashing", "keep crashing"
	case counts.worstCondition == condFailed:
		singular, plural = "failed", "failed"
	}
	switch {
	case p.Count > 0:
		p.What = countPhrase(p.Count, counts.wanted, singular, plural)
	case counts.canaries == 1:
		p.What = "a canary " + singular
	default:
		p.What = fmt.Sprintf("%d canaries %s", counts.canaries, plural)
	}
	if counts.worst == nil {
		p.Why = "No allocations have been placed."
		if j.Blocked != nil {
			p.Why = wording.Sentence(j.Blocked.Reason)
		}
		p.Suggestions = []state.Suggested{{Text: "See why", Command: jobCommand("why", j)}}
		return p
	}
	p.What += o.ofCommit(j, counts.worst.JobVersion)
	p.AllocID, p.NodeIDs = counts.worst.ID, o.nodesOf(counts.affected)
	p.Why, p.Tail = o.diagnose(counts.worst, counts.worstCondition)
	if !o.lost[counts.worst.NodeID] {
		p.Suggestions = suggestInspection(counts.worst)
	}
	if slices.ContainsFunc(counts.affected, o.snap.Retryable) {
		retry := state.Suggested{Text: "Once the cause is fixed, retry now", Command: jobCommand("restart", j)}
		p.Suggestions = append(p.Suggestions, retry)
	}
	return p
}

// suggestInspection suggests the logs of an allocation, or its events if the task in question has not run.
func suggestInspection(a *state.Alloc) []state.Suggested {
	fault := status.FaultOf(a)
	if fault == state.AllocCannotStart || fault == state.AllocVariableMissing || fault == "" && !a.HasStarted() {
		return []state.Suggested{{Text: "View the task events", Command: allocCommand("status", a)}}
	}
	return []state.Suggested{{Text: "View the logs", Command: allocCommand("logs", a)}}
}

// diagnose returns why an allocation is in a condition, and the last output of its failed task, if any.
func (o *overview) diagnose(a *state.Alloc, c allocCondition) (reason string, tail []string) {
	notReady := o.outcome(a).NotReady
	if o.status(a) == state.ClientLost {
		return wording.Sentence(notReady), nil
	}
	if prev := o.snap.Alloc(a.PreviousAllocation); prev != nil && c == condCrashing && a.TaskStates.Restarts() == 0 {
		a = prev
	}
	reason, tail = lastFailure(a, o.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion), c == condCrashing)
	// the description of a running allocation is uninformative
	if reason == "" && a.ClientStatus != state.ClientRunning {
		reason = wording.Sentence(a.ClientDescription)
	}
	if reason == "" && notReady != "" {
		reason = fmt.Sprintf("Allocation %s on %s: %s", a.Name, a.NodeName, wording.Sentence(notReady))
	}
	return cmp.Or(reason, wording.Sentence(a.ClientDescription)), tail
}

// lastFailure returns the most recent failure in an allocation and the task's last output. An earlier crash of a
// running task counts only in a crash loop.
func lastFailure(a *state.Alloc, j *state.Job, crashLoop bool) (reason string, tail []string) {
	var at int64
	tasks := maps.Clone(a.TaskStates.Map())
	for _, name := range a.TaskStates.Names() {
		t := tasks[name]
		if text := status.HistoryOf(&t).StartError; text != "" {
			return fmt.Sprintf("Task %q on %s: %s", name, a.NodeName, wording.Sentence(text)), nil
		}
		for _, c := range t.Checks {
			if c.Status == state.CheckCritical && at == 0 {
				reason = fmt.Sprintf("Check %q is failing on %s: %s", c.Name, a.NodeName, wording.Sentence(c.Output))
			}
		}
		if c := t.Crash; c != nil && c.Time > at && (crashLoop || t.State != state.TaskRunning) {
			at, tail = c.Time, lastLines(c)
			reason = fmt.Sprintf("Task %q on %s: %s", name, a.NodeName, wording.Sentence(c.Reason))
			if t.Restarts > 0 {
				reason += fmt.Sprintf(" Restarted %s.", formatTimes(t.Restarts))
			}
		}
	}
	if j != nil { // poststop tasks are expected to be pending
		maps.DeleteFunc(tasks, func(name string, t state.TaskState) bool {
			return t.State == state.TaskPending && isPoststop(j.Group(a.TaskGroup), name)
		})
	}
	return cmp.Or(reason, failingProbe(a, j, crashLoop), stalledTask(a, tasks)), tail
}

// failingProbe describes a probe that has restarted its task, or that fails and is still pending, or returns "".
func failingProbe(a *state.Alloc, j *state.Job, crashLoop bool) string {
	if j == nil || j.Group(a.TaskGroup) == nil {
		return ""
	}

	tasks := a.TaskStates.Map()
	for _, c := range j.Group(a.TaskGroup).Checks() {
		if c.Probe == nil {
			continue
		}

		t := tasks[c.Task]
		for _, e := range slices.Backward(t.Events) {
			if e.CheckRestart() && (crashLoop || t.State != state.TaskRunning) {
				return fmt.Sprintf("Task %q on %s: %s", c.Task, a.NodeName, wording.Sentence(e.Message))
			}
		}
		if s := c.StateIn(t.Checks); s != nil && s.Output != "" {
			return fmt.Sprintf("Check %q is failing on %s: %s", c.Name, a.NodeName, wording.Sentence(s.Output))
		}
	}
	return ""
}

// stalledTask returns the last event of a task that has failed or has not started, or "" if there is no such task.
func stalledTask(a *state.Alloc, tasks map[string]state.TaskState) (reason string) {
	var at int64
	for _, name := range a.TaskStates.Names() {
		t := tasks[name]
		n := len(t.Events)
		if n == 0 || t.State == state.TaskRunning || t.State == state.TaskDead && !t.Failed && !a.TerminalClient() {
			continue
		}
		e := decisiveEvent(t.Events)
		text := fmt.Sprintf("Task %q on %s: %s", name, a.NodeName, wording.Sentence(e.Message))
		if t.Failed || e.Type == state.TaskEventMissing || e.Type == state.TaskEventWaitingForVolume ||
			e.Type == state.TaskEventWaitingForIdentity {
			return text
		}
		if e.Time >= at {
			reason, at = text, e.Time
		}
	}
	return reason
}

// decisiveEvent returns the last event, or its cause if it only reports whether the task restarts.
func decisiveEvent(events []state.TaskEvent) state.TaskEvent {
	n := len(events)
	last := events[n-1]
	if last.Type != state.TaskEventRestarting && last.Type != state.TaskEventNotRestarting {
		return last
	}

	for i := n - 1; i >= 0 && events[i].Type != state.TaskEventStarted; i-- {
		if events[i].CheckRestart() {
			return events[i]
		}
	}
	if n > 1 && last.Type == state.TaskEventNotRestarting {
		return events[n-2]
	}
	return last
}

// stopProblem describes the allocations of a job that cannot stop.
func (o *overview) stopProblem(j *state.Job, stuck []*state.Alloc) state.Problem {
	a := slices.MinFunc(stuck, func(a, b *state.Alloc) int { return cmp.Compare(a.DesiredTime, b.DesiredTime) })
	p := state.Problem{
		Kind: state.ProblemStop, Subject: status.JobSubject(j), Count: len(stuck),
		AllocID: a.ID, NodeIDs: o.nodesOf(stuck),
		Since: cmp.Or(a.DesiredTime, a.ClientModifyTime), What: "1 allocation cannot stop",
		Why:         fmt.Sprintf("Node %s has not confirmed that %s has stopped.", a.NodeName, a.Name),
		Suggestions: []state.Suggested{{Text: "View the task events", Command: allocCommand("status", a)}},
	}
	if len(stuck) > 1 {
		p.What = fmt.Sprintf("%d allocations cannot stop", len(stuck))
	}
	tasks := a.TaskStates.Map()
	for _, name := range a.TaskStates.Names() {
		if t := tasks[name]; t.State != state.TaskDead && len(t.Events) > 0 {
			p.Why += fmt.Sprintf(" Task %q is %s: %s", name, t.State,
				wording.Sentence(t.Events[len(t.Events)-1].Message))
			if t.State == state.TaskRunning && isPoststop(j.Group(a.TaskGroup), name) {
				p.Suggestions = append(p.Suggestions,
					state.Suggested{Text: "Kill the poststop task", Command: allocCommand("signal -s SIGKILL", a)})
			}
			break
		}
	}
	return p
}

func isPoststop(g *state.TaskGroup, task string) bool {
	return g != nil && slices.ContainsFunc(g.Tasks, func(t state.Task) bool {
		return t.Name == task && t.Hook() == state.HookPoststop
	})
}

func jobCommand(verb string, j *state.Job) string {
	return wording.Command("job "+verb, j.Namespace, j.ID)
}

func nodeCommand(verb string, n *state.Node) string { return wording.Command("node "+verb, "", n.Name) }

func allocCommand(verb string, a *state.Alloc) string {
	return wording.Command("alloc "+verb, a.Namespace, a.ID[:8])
}

func lastLines(c *state.CrashTail) []string {
	lines := c.Stderr
	if len(lines) == 0 {
		lines = c.Stdout
	}
	return lines[max(0, len(lines)-tailLines):]
}

func formatTimes(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}

// countPhrase returns a phrase such as "1 of 8 allocations keeps crashing", or "its allocation keeps crashing" if the
// job has only one.
func countPhrase(n, total int, singular, plural string) string {
	switch {
	case total <= 1:
		return "its allocation " + singular
	case n == 1:
		return fmt.Sprintf("1 of %d allocations %s", total, singular)
	}
	return fmt.Sprintf("%d of %d allocations %s", n, total, plural)
}

// ofCommit returns what follows the number of a job's version in a problem: the commit that created it, if any.
func (o *overview) ofCommit(j *state.Job, version uint64) string {
	if commit := stacksource.CommitOf(o.snap, j, version); commit != "" {
		return " (commit " + stacksource.Short(commit) + ")"
	}
	return ""
}
