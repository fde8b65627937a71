package state

import (
	"slices"

	"github.com/drover-io/drover/state/cause"
)

// Outcome is what status reports show of one allocation.
type Outcome struct {
	NotReady       string   // see Snapshot.NotReady
	Healthy        bool     // see Snapshot.Healthy
	StaleVariables []string // see Snapshot.StaleVariables; the slice is shared and must not be modified
}

// outcomeKey holds all inputs from an allocation and its node that determine its Outcome.
type outcomeKey struct {
	group           *AllocGroup
	tasks           *taskShape
	desired, client string
	health          Health
	readsAt         uint64
	nodeLevel       int
}

// maxOutcomes limits the number of results that Outcomes caches.
const maxOutcomes = 4096

// Outcomes returns a function that evaluates allocations. Allocations in the same state are evaluated once, which makes
// it suitable for large lists. The function is not safe for concurrent use.
func (s *Snapshot) Outcomes() func(*Alloc) Outcome {
	nodes := map[*AllocNode]*Node{}
	known := map[outcomeKey]Outcome{}
	return func(a *Alloc) Outcome {
		n, seen := nodes[a.AllocNode]
		if !seen {
			n = s.Node(a.NodeID)
			nodes[a.AllocNode] = n
		}
		if n == nil || n.Status != NodeStatusReady || !n.Reaches(a) {
			return s.Outcome(a)
		}
		k := outcomeKey{
			a.AllocGroup, a.TaskStates.shape, a.DesiredStatus, a.ClientStatus, a.Health, a.ReadsAt(), n.Level,
		}
		out, seen := known[k]
		if !seen {
			if len(known) == maxOutcomes {
				clear(known)
			}
			out = s.Outcome(a)
			known[k] = out
		}
		return out
	}
}

// Outcome evaluates one allocation.
func (s *Snapshot) Outcome(a *Alloc) Outcome {
	return Outcome{NotReady: s.NotReady(a), Healthy: s.Healthy(a), StaleVariables: s.StaleVariables(a)}
}

// AllocsUnsettled returns how many of a job's allocations a status report has to inspect: those that should run or have
// not stopped yet, except the ones that are healthy, pass their checks and were never restarted. It uses a counter and
// reads no allocations.
func (s *Snapshot) AllocsUnsettled(k JobKey) int {
	if o := s.allocs.byJob.get(rowKey(k.Namespace, k.ID)); o != nil {
		return o.stats.unsettled
	}
	return 0
}

// unsettled reports whether an allocation counts for AllocsUnsettled.
func (a *Alloc) unsettled() bool {
	if !a.Serves() {
		return !a.TerminalDesired() || !a.TerminalClient()
	}
	failing := func(c CheckState) bool { return c.Status != CheckPassing && c.Status != CheckWarning }
	return a.Canary || a.Resizing() || len(a.RescheduleEvents) > 0 || a.TaskStates.any(func(t *TaskState) bool {
		return t.Restarts > 0 || t.Restarting || t.Failed || t.State == TaskPending && t.StartedAt != 0 ||
			slices.ContainsFunc(t.Checks, failing) || t.RestartError != ""
	})
}

// stampTransitions sets DesiredTime and RestartTime of a row that replaces old.
func (t *tx) stampTransitions(old, a *Alloc) {
	if t.next.meta.Level < 4 || a.TerminalClient() {
		return
	}
	if !old.TerminalDesired() && (a.TerminalDesired() || a.InPlace != old.InPlace) {
		a.DesiredTime = t.now
	}
	if n := a.TaskStates.Restarts(); n > 0 &&
		(n != old.TaskStates.Restarts() || a.TaskStates.running() > old.TaskStates.running()) {
		a.RestartTime = t.now
	}
}

// running returns the number of tasks that are running.
func (t TaskStates) running() (n int) {
	for i := range t.Names() {
		if t.shape.tasks[i].State == TaskRunning {
			n++
		}
	}
	return n
}

// CheckRestart reports whether the event starts a restart that a check_restart block caused. Unlike other signaled
// restarts, it counts as a task failure.
func (e TaskEvent) CheckRestart() bool {
	return e.Type == TaskEventRestartSignaled && cause.OfRestart(e.Cause, e.Message) == cause.CheckFailing
}

// VoluntaryRestart reports whether the event is a restart that a user or a template requested.
func (e TaskEvent) VoluntaryRestart() bool {
	c := cause.OfRestart(e.Cause, e.Message)
	return e.Type == TaskEventRestarting && (c == cause.UserRequest || c == cause.InputChanged)
}
