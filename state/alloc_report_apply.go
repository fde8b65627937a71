package state

import (
	"maps"
	"slices"
	"time"
	"unicode/utf8"
)

// Report is what nodes say of their allocations, several nodes in one entry. See PackReports.
type Report struct {
	Nodes []NodeReport
	Runs  []ReportRun `json:",omitempty"` // from level 2 on
	Time  int64
}

func (c Report) stamp() stamp {
	level := levelIf(len(c.Runs) > 0 || slices.ContainsFunc(c.Nodes, NodeReport.needsLevel2),
		slices.ContainsFunc(c.Runs, ReportRun.needsLevel3) || slices.ContainsFunc(c.Nodes, NodeReport.needsLevel3),
		slices.ContainsFunc(c.Runs, ReportRun.needsLevel4) || slices.ContainsFunc(c.Nodes, NodeReport.needsLevel4))
	return stamp{kind: "Report", level: level, at: c.Time}
}

// NodeReport is one node's part of a Report. Reports with an older (Boot, Seq) than the allocation has, about unknown
// allocations or other nodes' allocations, and anything after a terminal state are ignored.
type NodeReport struct {
	NodeID string
	Boot   uint64
	Seq    uint64
	Allocs []AllocReport `json:",omitempty"`
	Runs   []ReportRun   `json:",omitempty"` // allocations that stand alike, see Packed
}

// AllocReport is what a node says of one allocation.
type AllocReport struct {
	ID          string
	Status      string               // ClientPending, ClientRunning, ClientComplete or ClientFailed
	Description string               `json:",omitempty"`
	Tasks       map[string]TaskState `json:",omitempty"`
	Health      Health               `json:",omitempty"` // unsaid: as before; from level 3 on
}

// Calm reports whether nothing is said but that the allocation starts or runs: nobody has to do anything about it.
func (r *AllocReport) Calm() bool {
	if r.Status != ClientPending && r.Status != ClientRunning || r.Health == HealthUnhealthy {
		return false
	}
	for _, t := range r.Tasks {
		if t.Failed || t.Restarting || t.State != TaskPending && t.State != TaskRunning {
			return false
		}
	}
	return true
}

// ReportResult is the answer to Report.
type ReportResult struct {
	Applied int // allocations whose row changed
	Ignored int // older, unknown, another node's, ended already, or nothing new
}

// Bounds of what nodes report; what is longer is cut, because a report must never be refused for its length: the node's
// word that an allocation has ended frees its resources.
const (
	maxTextBytes     = 1024
	maxReportedTasks = maxTasks
)

func (c Report) apply(t *tx) (any, error) {
	var result ReportResult
	for i := range c.Nodes {
		nr := &c.Nodes[i]
		for k := range nr.Allocs {
			result.count(t.applyReport(nr, &nr.Allocs[k]))
		}
		for k := range nr.Runs {
			t.applyRun(c.Nodes[i:i+1], &nr.Runs[k], &result)
		}
	}
	for k := range c.Runs {
		run := &c.Runs[k]
		if !run.of(len(c.Nodes)) {
			result.Ignored += len(run.IDs) / idBytes
			continue
		}
		t.applyRun(c.Nodes, run, &result)
	}
	return result, nil
}

func (r *ReportResult) count(applied bool) {
	if applied {
		r.Applied++
	} else {
		r.Ignored++
	}
}

func (t *tx) applyReport(nr *NodeReport, r *AllocReport) bool {
	id, ok := parseID(r.ID)
	if !ok {
		return false
	}
	said := said{status: statusWord(r.Status), description: truncate(r.Description, maxTextBytes), health: r.Health}
	if len(r.Tasks) > 0 {
		said.tasks = t.next.shapes.pack(boundTasks(r.Tasks))
	}
	return t.applySaid(nr, id, said)
}

// said is what a node says of one allocation, within its bounds.
type said struct {
	status, description string
	tasks               TaskStates // zero: as before
	health              Health     // unsaid: as before
}

// statusWord is one of the statuses that a node may report, "" for any other word.
func statusWord(s string) string {
	for _, known := range [...]string{ClientPending, ClientRunning, ClientComplete, ClientFailed} {
		if s == known {
			return known
		}
	}
	return ""
}

// applySaid takes a node's word on one of its allocations, unless it is old or nothing new.
func (t *tx) applySaid(nr *NodeReport, id idKey, s said) bool {
	serial, old := t.next.allocs.find(id)
	if old == nil || s.status == "" {
		return false
	}
	if old.NodeID != nr.NodeID || old.TerminalClient() || !newerReport(nr, old) {
		return false
	}
	if s.tasks.IsZero() {
		s.tasks = old.TaskStates
	}
	if s.health == HealthUnsaid {
		s.health = old.Health
	}
	if s.status == old.ClientStatus && s.description == old.ClientDescription && s.tasks.Equal(old.TaskStates) &&
		s.health == old.Health {
		return false
	}
	a := *old
	a.ClientStatus = s.status
	a.ClientDescription = s.description
	a.TaskStates = s.tasks
	a.Health = s.health
	a.ReportBoot = nr.Boot
	a.ReportSeq = nr.Seq
	a.ClientModifyTime = t.now
	if t.bygone(old, &a) {
		a.DesiredStatus = DesiredStop
		a.DesiredDescription = "had ended before the cluster's state was restored"
	}
	t.replaceAlloc(serial, old, &a)
	return true
}

// bygoneFor is how long after a restore nodes may still tell for the first time what ended before it.
const bygoneFor = int64(5 * time.Minute)

// bygone reports whether an allocation ended in the history that a restore took back: it was told to stop, or had
// failed and was replaced. The restored state wants it as it was, so another one takes its place at once: what the
// leader's word was then, its node remembers. A batch job's work that was done by then need not be done again.
func (t *tx) bygone(old, a *Alloc) bool {
	at := t.next.meta.RestoredAt
	return at != 0 && t.now-at < bygoneFor && max(old.CreateTime, old.ClientModifyTime) <= at && a.TerminalClient() &&
		a.DesiredStatus == DesiredRun && (a.ClientStatus == ClientFailed || !RunsToEnd(a.JobType) || a.cutShort())
}

// cutShort reports whether an allocation that is complete was told to stop before its tasks had done their work.
func (a *Alloc) cutShort() bool {
	tasks := a.TaskStates.Map()
	for _, t := range tasks {
		has := func(kind string) bool {
			return slices.ContainsFunc(t.Events, func(e TaskEvent) bool { return e.Type == kind })
		}
		if has("Killed") && !has("Leader Task Dead") {
			return true
		}
	}
	return len(tasks) == 0 // it never started
}

// applyRun takes the word of nodes, or of one, on allocations that stand alike. A run that is not whole is not taken.
func (t *tx) applyRun(nodes []NodeReport, r *ReportRun, result *ReportResult) {
	ids, ok := r.ids()
	if !ok {
		result.Ignored += len(ids)
		return
	}
	of := func(i int) *NodeReport {
		if len(r.Nodes) == 0 || len(nodes) == 1 {
			return &nodes[0]
		}
		return &nodes[r.Nodes[i]]
	}
	if bounded := boundTasks(r.Tasks); !sameJSON(bounded, r.Tasks) && len(r.Tasks) > 0 {
		for i, one := range r.unpack() { // each within its bounds, which may leave times out
			result.count(t.applyReport(of(i), &one))
		}
		return
	}
	s := said{status: statusWord(r.Status), description: truncate(r.Description, maxTextBytes), health: r.Health}
	tasks, times := timeless(r.Tasks)
	var shape *taskShape
	if len(tasks) > 0 {
		shape = t.next.shapes.share(tasks, len(times))
	}
	for i, id := range ids {
		r.later(times, i)
		s.tasks = TaskStates{shape: shape, times: slices.Clone(times)}
		if slices.Contains(times, 0) { // no time, which is another shape
			s.tasks = t.next.shapes.pack(s.tasks.Map())
		}
		result.count(t.applySaid(of(i), id, s))
	}
}

func newerReport(nr *NodeReport, a *Alloc) bool {
	if nr.Boot != a.ReportBoot {
		return nr.Boot > a.ReportBoot
	}
	return nr.Seq > a.ReportSeq
}

// boundTasks copies task states within their bounds: the first tasks by name, their latest events.
func boundTasks(in map[string]TaskState) map[string]TaskState {
	out := make(map[string]TaskState, min(len(in), maxReportedTasks))
	for _, name := range slices.Sorted(maps.Keys(in)) {
		if len(out) == maxReportedTasks {
			break
		}
		if len(name) > maxNameBytes {
			continue
		}
		ts := in[name]
		ts.State = truncate(ts.State, maxNameBytes)
		ts.Events = slices.Clone(lastOf(ts.Events, MaxTaskEvents))
		ts.Checks = boundChecks(ts.Checks)
		ts.Variables = BoundDependencies(ts.Variables)
		ts.RestartPending = truncate(ts.RestartPending, maxTextBytes)
		for i := range ts.Events {
			ts.Events[i].Type = truncate(ts.Events[i].Type, maxNameBytes)
			ts.Events[i].Message = truncate(ts.Events[i].Message, maxTextBytes)
		}
		out[name] = ts
	}
	BoundCrashTails(out)
	return out
}

// lastOf returns the last n elements of s, or s.
func lastOf[E any](s []E, n int) []E {
	if len(s) > n {
		return s[len(s)-n:]
	}
	return s
}

// truncate cuts s to at most n bytes, at the start of a character.
func truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}
