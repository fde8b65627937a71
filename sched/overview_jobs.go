package sched

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/drover-io/drover/state"
)

const (
	// troubleLasts is how long an allocation that was started again is in trouble, where nobody measures its health.
	troubleLasts = 2 * time.Minute
	// tailLines bounds the lines of a failed task in an overview.
	tailLines = 6
)

// headcount is how the wanted allocations of a job are.
type headcount struct {
	wanted  int
	running int
	pending int
	crashes int // that are started again and again
	failed  int // that ended, and may be followed by others
	sick    int // that run and are not healthy
	missing int // lost, or on a node that does not answer

	worst *state.Alloc // the newest of those that crash, failed or are sick
	since int64        // since when something is wrong, in cluster time
}

// job counts the allocations of a job, and adds what is wrong with them.
func (o *overview) job(j *state.Job) {
	s := o.headcount(j)
	c := &o.out.Allocs
	c.Wanted, c.Running, c.Pending = c.Wanted+s.wanted, c.Running+s.running, c.Pending+s.pending
	c.Failed, c.Missing = c.Failed+s.crashes+s.failed+s.sick, c.Missing+s.missing
	unplaced := 0
	if j.Blocked != nil {
		for _, n := range j.Blocked.Groups {
			unplaced += n
		}
	}
	if unplaced > 0 {
		o.add(state.Problem{
			Kind: state.ProblemUnplaced, Subject: subjectOf(j), Since: j.Blocked.Since, Count: unplaced,
			What: ofAll(unplaced, s.wanted, "has no place", "have no place"), Why: sentenceOf(j.Blocked.Reason),
		})
	}
	if s.worst == nil || !o.isNews(j) {
		return
	}
	p := state.Problem{Kind: state.ProblemFailing, Subject: subjectOf(j), AllocID: s.worst.ID, Since: s.since}
	p.Count = s.crashes + s.failed + s.sick
	switch {
	case s.crashes > 0:
		p.What = ofAll(p.Count, s.wanted, "keeps crashing", "keep crashing")
	case s.failed > 0:
		p.What = ofAll(p.Count, s.wanted, "failed", "failed")
	default:
		p.What = ofAll(p.Count, s.wanted, "is not healthy", "are not healthy")
	}
	p.Why, p.Tail = lastFault(s.worst)
	p.Suggestions = []state.Suggested{{Text: "Read its logs",
		Command: "drover alloc logs " + s.worst.ID[:8] + inNamespace(j.Namespace)}}
	o.add(p)
}

// isNews is false for an older run of a job that starts runs.
func (o *overview) isNews(j *state.Job) bool {
	return j.ParentID == "" || j.CreateIndex >= o.newestRun[state.JobKey{Namespace: j.Namespace, ID: j.ParentID}]
}

// headcount looks at the newest allocation in each place of a job.
func (o *overview) headcount(j *state.Job) (s headcount) {
	placed, away := map[string]int{}, o.mayBeAway(j)
	for group, slots := range o.newest(j) {
		for _, a := range slots {
			if a == nil {
				continue
			}
			status := a.ClientStatus
			if away {
				status = o.snap.ClientStatus(a)
			}
			placed[group]++
			s.count(a, status, o.now)
		}
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		switch {
		case !state.OnEveryNode(j.Type) && !state.RunsToEnd(j.Type):
			s.wanted += j.CountInForce(g) - placed[g.Name] // without an allocation yet
		case j.Blocked != nil:
			s.wanted += j.Blocked.Groups[g.Name]
		}
	}
	return s
}

// newest are the newest allocations of a job, by group and index.
func (o *overview) newest(j *state.Job) map[string][]*state.Alloc {
	out := map[string][]*state.Alloc{}
	for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TerminalDesired() || a.Canary || !o.snap.WantsSlot(j, a) {
			continue
		}
		slots := out[a.TaskGroup]
		if more := a.Index + 1 - len(slots); more > 0 {
			slots = append(slots, make([]*state.Alloc, more)...)
			out[a.TaskGroup] = slots
		}
		if b := slots[a.Index]; b == nil || newer(a, b) {
			slots[a.Index] = a
		}
	}
	return out
}

// count adds one allocation. What is complete is not wanted any more.
func (s *headcount) count(a *state.Alloc, status string, now int64) {
	if status == state.ClientComplete {
		return
	}
	s.wanted++
	with := s.with(a, status, now)
	if *with++; with != &s.crashes && with != &s.failed && with != &s.sick {
		return
	}
	if s.worst == nil || newerWord(a, s.worst) {
		s.worst = a
	}
	if s.since == 0 || a.CreateTime < s.since {
		s.since = a.CreateTime
	}
}

// with is the number of those that an allocation belongs to.
func (s *headcount) with(a *state.Alloc, status string, now int64) *int {
	switch {
	case status == state.ClientLost || status == state.ClientUnknown:
		return &s.missing
	case status == state.ClientFailed:
		return &s.failed
	case a.Health == state.HealthHealthy:
		return &s.running
	case a.TaskStates.Restarts() > 0 &&
		(a.Health != state.HealthUnsaid || now-a.ClientModifyTime < int64(troubleLasts)):
		return &s.crashes
	case a.Health == state.HealthUnhealthy, status == state.ClientPending && a.WaitsForVariable():
		return &s.sick
	case status == state.ClientRunning:
		return &s.running
	}
	return &s.pending
}

// newerWord reports whether a node spoke later of a than of b.
func newerWord(a, b *state.Alloc) bool {
	return cmp.Or(cmp.Compare(a.ClientModifyTime, b.ClientModifyTime), cmp.Compare(a.ID, b.ID)) > 0
}

// lastFault says what went wrong last in an allocation, and what the task wrote.
func lastFault(a *state.Alloc) (why string, tail []string) {
	var at int64
	for name, t := range a.TaskStates.Map() {
		for _, c := range t.Checks {
			if c.Status == state.CheckCritical && at == 0 {
				why = fmt.Sprintf("Check %q fails on %s: %s", c.Name, a.NodeName, sentenceOf(c.Output))
			}
		}
		if c := t.Crash; c != nil && c.Time > at {
			at, tail = c.Time, lastLines(c)
			why = fmt.Sprintf("Task %q on %s: %s", name, a.NodeName, sentenceOf(c.Reason))
			if t.Restarts > 0 {
				why += fmt.Sprintf(" Started again %s.", often(t.Restarts))
			}
		}
		if n := len(t.Events); why == "" && n > 0 && t.State != state.TaskRunning {
			if n > 1 && t.Events[n-1].Type == "Not Restarting" {
				n-- // the one before says why
			}
			why = fmt.Sprintf("Task %q on %s: %s", name, a.NodeName, sentenceOf(t.Events[n-1].Message))
		}
	}
	return cmp.Or(why, sentenceOf(a.ClientDescription)), tail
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
