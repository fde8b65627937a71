package state

import (
	"iter"
	"slices"
)

// maxPlans limits the number of recent plans that a snapshot keeps.
const maxPlans = 64

// AppliedPlan summarizes a plan that was applied.
type AppliedPlan struct {
	Index  uint64
	Seed   [16]byte
	Whole  bool // no entry was dropped
	Placed int  // number of allocations placed
}

// unplannedChanges tracks the changes that a planner cannot predict from its own plans. They are a subset of the dirty
// indexes: placing an allocation and reporting it as running are excluded. Like the dirty indexes, it is neither hashed
// nor saved.
type unplannedChanges struct {
	jobs, nodes dirtyIndex
	plans       []AppliedPlan // recent plans, oldest first; copied on write
}

func newUnplannedChanges() unplannedChanges {
	return unplannedChanges{jobs: newDirtyIndex(), nodes: newDirtyIndex()}
}

func (n unplannedChanges) clone() unplannedChanges {
	return unplannedChanges{jobs: n.jobs.clone(), nodes: n.nodes.clone(), plans: n.plans}
}

// trackAllocChange records an unplanned change, unless the update only reports on a running allocation.
func (t *tx) trackAllocChange(old, a *Alloc) {
	if !old.TerminalClient() && !a.TerminalClient() && old.DesiredStatus == a.DesiredStatus &&
		old.Migrate == a.Migrate && old.PrepareFirst == a.PrepareFirst && old.Size == a.Size {
		return
	}
	t.markUnplanned(a)
}

// markUnplanned makes the planner read the job and the node of an allocation again.
func (t *tx) markUnplanned(a *Alloc) {
	t.next.unplanned.jobs.mark(rowKey(a.Namespace, a.JobID), t.index)
	t.next.unplanned.nodes.mark(a.NodeID, t.index)
}

// recordPlan adds an applied plan to the history.
func (t *tx) recordPlan(c *ApplyPlan, r PlanResult) {
	plans := t.next.unplanned.plans
	plans = plans[max(0, len(plans)+1-maxPlans):]
	t.next.unplanned.plans = append(slices.Clone(plans), AppliedPlan{Index: t.index, Seed: c.Seed,
		Whole: len(r.Dropped) == 0, Placed: r.Placed})
}

// PlansSince returns the plans applied after index, oldest first, and whether the list is complete.
func (s *Snapshot) PlansSince(index uint64) (plans []AppliedPlan, all bool) {
	known := s.unplanned.plans
	i := len(known)
	for i > 0 && known[i-1].Index > index {
		i--
	}
	return known[i:], i > 0 || len(known) < maxPlans
}

// JobsNewsSince yields the jobs with unplanned changes: those of JobsDirtySince, except jobs whose only changes are
// placements and reports of running allocations.
func (s *Snapshot) JobsNewsSince(index uint64) iter.Seq[JobKey] {
	return func(yield func(JobKey) bool) {
		for key := range s.unplanned.jobs.since(index) {
			if !yield(splitKey(key)) {
				return
			}
		}
	}
}

// NodesNewsSince yields the nodes with unplanned changes: those of NodesDirtySince, except nodes whose only changes are
// placements and reports of running allocations.
func (s *Snapshot) NodesNewsSince(index uint64) iter.Seq[string] {
	return s.unplanned.nodes.since(index)
}
