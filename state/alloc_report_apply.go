package state

import (
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// Report is the command that stores the allocation states reported by one or more nodes. See PackReports.
type Report struct {
	Nodes []NodeReport
	Runs  []ReportRun `json:",omitempty"` // from level 2 on
	Time  int64
}

func (c Report) info() commandInfo {
	reports := func(inRun func(ReportRun) bool, inNode func(NodeReport) bool) bool {
		return slices.ContainsFunc(c.Runs, inRun) || slices.ContainsFunc(c.Nodes, inNode)
	}

	level := max(
		needs(2, len(c.Runs) > 0 || slices.ContainsFunc(c.Nodes, NodeReport.needsLevel2)),
		needs(3, reports(ReportRun.needsLevel3, NodeReport.needsLevel3)),
		needs(4, reports(ReportRun.needsLevel4, NodeReport.needsLevel4)),
		needs(5, reports(ReportRun.needsLevel5, NodeReport.needsLevel5)),
		needs(6, reports(ReportRun.needsLevel6, NodeReport.needsLevel6)),
		needs(feature.ImageVolumes, reports(ReportRun.needsLevel7, NodeReport.needsLevel7)),
		needs(feature.Healing, reports(ReportRun.needsLevel8, NodeReport.needsLevel8)),
	)
	return commandInfo{kind: "Report", level: level, at: c.Time}
}

// NodeReport is one node's part of a Report. An entry is ignored if its allocation is unknown, belongs to another node,
// is already terminal, or has a newer (Boot, Seq).
type NodeReport struct {
	NodeID string
	Boot   uint64
	Seq    uint64
	Allocs []AllocReport `json:",omitempty"`
	Runs   []ReportRun   `json:",omitempty"` // allocations in equal states, see Packed
}

// AllocReport is the reported state of one allocation.
type AllocReport struct {
	ID          string
	Status      string               // ClientPending, ClientRunning, ClientComplete or ClientFailed
	Description string               `json:",omitempty"`
	Tasks       map[string]TaskState `json:",omitempty"`
	Health      Health               `json:",omitempty"` // HealthUnsaid means unchanged; from level 3 on
}

// ReportResult is the result of Report.
type ReportResult struct {
	Applied int // allocations whose row changed
	Ignored int // stale, unknown, from another node, already terminal, or unchanged
}

// Limits on reported data. Longer values are truncated and never rejected, because the report that an allocation has
// finished is what frees its resources.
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
		if !run.hasValidNodes(len(c.Nodes)) {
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
	reported := reportedState{status: canonicalStatus(r.Status), description: truncate(r.Description, maxTextBytes),
		health: r.Health}
	if len(r.Tasks) > 0 {
		reported.tasks = t.next.shapes.pack(truncateTasks(r.Tasks))
	}
	return t.applyReportedState(nr, id, reported)
}

// reportedState is the reported state of one allocation, truncated to the limits.
type reportedState struct {
	status, description string
	tasks               TaskStates // the zero value means unchanged
	health              Health     // HealthUnsaid means unchanged
}

// canonicalStatus returns the constant for a status that nodes may report, or "" for any other string.
func canonicalStatus(s string) string {
	for _, known := range [...]string{ClientPending, ClientRunning, ClientComplete, ClientFailed} {
		if s == known {
			return known
		}
	}
	return ""
}

// applyReportedState updates an allocation unless the report is stale or changes nothing. It reports whether it did.
func (t *tx) applyReportedState(nr *NodeReport, id idKey, s reportedState) bool {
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
	t.next.failExitedServer(&a)
	t.next.failOutOfTime(&a)
	if t.stoppedBeforeRestore(old, &a) {
		a.DesiredStatus = DesiredStop
		// This text is stored and hashed, so it must not change.
		a.DesiredDescription = "had ended before the cluster's state was restored"
	}
	t.finishResize(&a)
	t.replaceAlloc(serial, old, &a)
	t.noteWrites(&a)
	t.noteServing(&a)
	return true
}

// restoreGracePeriod is how long after a restore a first terminal report is attributed to the time before the restore.
const restoreGracePeriod = int64(5 * time.Minute)

// stoppedBeforeRestore reports whether an allocation terminated in the history that a restore discarded, because it was
// stopped or had failed and was replaced. The restored state still expects it to run, so it is replaced immediately.
// Batch allocations that had completed their work are not run again.
func (t *tx) stoppedBeforeRestore(old, a *Alloc) bool {
	at := t.next.meta.RestoredAt
	recentRestore := at != 0 && t.now-at < restoreGracePeriod
	firstReport := max(old.CreateTime, old.ClientModifyTime) <= at
	if !recentRestore || !firstReport || !a.TerminalClient() || a.DesiredStatus != DesiredRun {
		return false
	}
	return a.ClientStatus == ClientFailed || !RunsToEnd(a.JobType) && !t.next.Exited(a) || a.wasInterrupted()
}

// wasInterrupted reports whether a complete allocation was stopped before its tasks had finished their work.
func (a *Alloc) wasInterrupted() bool {
	tasks := a.TaskStates.Map()
	for _, t := range tasks {
		has := func(kind string) bool {
			return slices.ContainsFunc(t.Events, func(e TaskEvent) bool { return e.Type == kind })
		}
		if has(TaskEventKilled) && !has(TaskEventLeaderDead) {
			return true
		}
	}
	return len(tasks) == 0 // it never started
}

// applyRun applies a run reported by one or more nodes. A malformed run is ignored.
func (t *tx) applyRun(nodes []NodeReport, r *ReportRun, result *ReportResult) {
	ids, ok := r.ids()
	if !ok {
		result.Ignored += len(ids)
		return
	}
	reportOf := func(i int) *NodeReport {
		if len(r.Nodes) == 0 || len(nodes) == 1 {
			return &nodes[0]
		}
		return &nodes[r.Nodes[i]]
	}
	if bounded := truncateTasks(r.Tasks); !sameJSON(bounded, r.Tasks) && len(r.Tasks) > 0 {
		for i, report := range r.unpack() { // truncate each one, which may drop timestamps
			result.count(t.applyReport(reportOf(i), &report))
		}
		return
	}
	s := reportedState{status: canonicalStatus(r.Status), description: truncate(r.Description, maxTextBytes),
		health: r.Health}
	tasks, times := splitTimes(r.Tasks)
	var shape *taskShape
	if len(tasks) > 0 {
		shape = t.next.shapes.intern(tasks, len(times))
	}
	for i, id := range ids {
		r.advanceTimes(times, i)
		s.tasks = TaskStates{shape: shape, times: slices.Clone(times)}
		if slices.Contains(times, 0) { // a zero timestamp changes the shape
			s.tasks = t.next.shapes.pack(s.tasks.Map())
		}
		result.count(t.applyReportedState(reportOf(i), id, s))
	}
}

func newerReport(nr *NodeReport, a *Alloc) bool {
	if nr.Boot != a.ReportBoot {
		return nr.Boot > a.ReportBoot
	}
	return nr.Seq > a.ReportSeq
}

// truncateTasks returns a copy of the task states within the limits. It keeps the first tasks by name and their latest
// events.
func truncateTasks(in map[string]TaskState) map[string]TaskState {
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
		ts.Checks = truncateChecks(ts.Checks)
		ts.Variables = BoundDependencies(ts.Variables)
		ts.RestartPending = truncate(ts.RestartPending, maxTextBytes)
		ts.RestartCause = cause.Code(truncate(string(ts.RestartCause), maxNameBytes))
		ts.RestartError = truncate(ts.RestartError, maxTextBytes)
		ts.ResizeError = truncate(ts.ResizeError, maxTextBytes)
		ts.ImageVolumes = truncate(ts.ImageVolumes, maxNameBytes)
		for i := range ts.Events {
			ts.Events[i].Type = truncate(ts.Events[i].Type, maxNameBytes)
			ts.Events[i].Message = truncate(ts.Events[i].Message, maxTextBytes)
			ts.Events[i].Cause = cause.Code(truncate(string(ts.Events[i].Cause), maxNameBytes))
		}
		out[name] = ts
	}
	BoundCrashTails(out)
	return out
}
