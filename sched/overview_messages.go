package sched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/drover-io/drover/state"
)

// tailLines bounds the lines of a failed task in an overview.
const tailLines = 6

// failingProblem describes the allocations of a job that crash, have failed or are not ready.
func (o *overview) failingProblem(j *state.Job, s *headcount) state.Problem {
	p := state.Problem{Kind: state.ProblemFailing, Subject: subjectOf(j), Since: s.since, Count: s.troubled()}
	one, many := "is not ready", "are not ready"
	switch s.worstIs {
	case condCrashing:
		one, many = "keeps crashing", "keep crashing"
	case condFailed:
		one, many = "failed", "failed"
	}
	switch {
	case p.Count > 0:
		p.What = ofAll(p.Count, s.wanted, one, many)
	case s.canaries == 1:
		p.What = "a canary " + one
	default:
		p.What = fmt.Sprintf("%d canaries %s", s.canaries, many)
	}
	if s.worst == nil {
		p.Why = "No allocation has been placed."
		if j.Blocked != nil {
			p.Why = sentenceOf(j.Blocked.Reason)
		}
		p.Suggestions = []state.Suggested{{Text: "See why", Command: jobCommand("why", j)}}
		return p
	}
	p.AllocID = s.worst.ID
	p.Why, p.Tail = o.fault(s.worst, s.worstIs)
	p.Suggestions = []state.Suggested{{Text: "Read its logs", Command: allocCommand("logs", s.worst)}}
	return p
}

// fault returns why an allocation is in a condition, and the last output of its task if that failed.
func (o *overview) fault(a *state.Alloc, c condition) (why string, tail []string) {
	notReady := o.outcome(a).NotReady
	if o.status(a) == state.ClientLost {
		return sentenceOf(notReady), nil
	}
	if prev := o.snap.Alloc(a.PreviousAllocation); prev != nil && c == condCrashing && a.TaskStates.Restarts() == 0 {
		a = prev
	}
	why, tail = lastFault(a, o.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion), c == condCrashing)
	if why == "" && a.ClientStatus != state.ClientRunning { // that of a running one only says that it runs
		why = sentenceOf(a.ClientDescription)
	}
	if why == "" && notReady != "" {
		why = fmt.Sprintf("Allocation %s on %s: %s", a.Name, a.NodeName, sentenceOf(notReady))
	}
	return cmp.Or(why, sentenceOf(a.ClientDescription)), tail
}

// lastFault says what went wrong last in an allocation, and what the task wrote. An earlier crash of a task that is
// running counts only in a crash loop.
func lastFault(a *state.Alloc, j *state.Job, crashLoop bool) (why string, tail []string) {
	var at int64
	tasks := maps.Clone(a.TaskStates.Map())
	for _, name := range a.TaskStates.Names() {
		t := tasks[name]
		for _, c := range t.Checks {
			if c.Status == state.CheckCritical && at == 0 {
				why = fmt.Sprintf("Check %q fails on %s: %s", c.Name, a.NodeName, sentenceOf(c.Output))
			}
		}
		if c := t.Crash; c != nil && c.Time > at && (crashLoop || t.State != state.TaskRunning) {
			at, tail = c.Time, lastLines(c)
			why = fmt.Sprintf("Task %q on %s: %s", name, a.NodeName, sentenceOf(c.Reason))
			if t.Restarts > 0 {
				why += fmt.Sprintf(" Started again %s.", often(t.Restarts))
			}
		}
	}
	if j != nil { // a poststop task is meant to wait
		maps.DeleteFunc(tasks, func(name string, t state.TaskState) bool {
			return t.State == state.TaskPending && isPoststop(j.Group(a.TaskGroup), name)
		})
	}
	return cmp.Or(why, stalledTask(a, tasks)), tail
}

// stalledTask returns the last event of a task that has failed or has not started, or "" if there is no such task.
func stalledTask(a *state.Alloc, tasks map[string]state.TaskState) (why string) {
	var at int64
	for _, name := range a.TaskStates.Names() {
		t := tasks[name]
		n := len(t.Events)
		if n == 0 || t.State == state.TaskRunning || t.State == state.TaskDead && !t.Failed && !a.TerminalClient() {
			continue
		}
		if n > 1 && t.Events[n-1].Type == eventNotRestarting {
			n-- // the one before says why
		}
		e := t.Events[n-1]
		text := fmt.Sprintf("Task %q on %s: %s", name, a.NodeName, sentenceOf(e.Message))
		if t.Failed || e.Type == state.TaskEventMissing {
			return text
		}
		if e.Time >= at {
			why, at = text, e.Time
		}
	}
	return why
}

// stopProblem describes the allocations of a job that cannot stop.
func stopProblem(j *state.Job, stuck []*state.Alloc) state.Problem {
	a := slices.MinFunc(stuck, func(a, b *state.Alloc) int { return cmp.Compare(a.DesiredTime, b.DesiredTime) })
	p := state.Problem{
		Kind: state.ProblemStop, Subject: subjectOf(j), Count: len(stuck), AllocID: a.ID,
		Since: cmp.Or(a.DesiredTime, a.ClientModifyTime), What: "1 allocation cannot stop",
		Why:         fmt.Sprintf("Node %s has not confirmed that %s has stopped.", a.NodeName, a.Name),
		Suggestions: []state.Suggested{{Text: "See its events", Command: allocCommand("status", a)}},
	}
	if len(stuck) > 1 {
		p.What = fmt.Sprintf("%d allocations cannot stop", len(stuck))
	}
	tasks := a.TaskStates.Map()
	for _, name := range a.TaskStates.Names() {
		if t := tasks[name]; t.State != state.TaskDead && len(t.Events) > 0 {
			p.Why += fmt.Sprintf(" Task %q is %s: %s", name, t.State, sentenceOf(t.Events[len(t.Events)-1].Message))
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
	return "drover job " + verb + " " + j.ID + inNamespace(j.Namespace)
}

func allocCommand(verb string, a *state.Alloc) string {
	return "drover alloc " + verb + " " + a.ID[:8] + inNamespace(a.Namespace)
}

func lastLines(c *state.CrashTail) []string {
	lines := c.Stderr
	if len(lines) == 0 {
		lines = c.Stdout
	}
	return lines[max(0, len(lines)-tailLines):]
}

func often(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}

// ofAll is "1 of 8 allocations keeps crashing", or "its allocation keeps crashing" where there is one.
func ofAll(n, all int, one, more string) string {
	switch {
	case all <= 1:
		return "its allocation " + one
	case n == 1:
		return fmt.Sprintf("1 of %d allocations %s", all, one)
	}
	return fmt.Sprintf("%d of %d allocations %s", n, all, more)
}

func subjectOf(j *state.Job) state.Subject {
	return state.Subject{Type: "job", ID: j.ID, Name: j.Name, Namespace: j.Namespace}
}

// inNamespace is the flag that a command about a job needs.
func inNamespace(namespace string) string {
	if namespace == "default" {
		return ""
	}
	return " --namespace " + namespace
}

// sentenceOf makes a sentence of a message.
func sentenceOf(text string) string {
	if text = upperFirst(strings.TrimSpace(text)); text != "" && !strings.HasSuffix(text, ".") {
		text += "."
	}
	return text
}

func upperFirst(text string) string {
	r, n := utf8.DecodeRuneInString(text)
	if n == 0 {
		return ""
	}
	return string(unicode.ToUpper(r)) + text[n:]
}
