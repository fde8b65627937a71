package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// PlanDrain predicts what a drain would do to each allocation on a node. It returns nil if the node does not exist.
func (o Options) PlanDrain(snap *state.Snapshot, id string, drain state.Drain, now int64) *state.DrainPlan {
	n := snap.Node(id)
	if n == nil {
		return nil
	}
	drain.Deadline = 0 // only allocations that cannot be placed would reach the deadline
	next, _ := snap.With(snap.Index()+1, snap.LeadTerm(), state.SetDrain{NodeID: id, Drain: &drain, Time: now})
	d := drainPlanner{pass: newDryPass(next, now, o.orDefault().Algorithm), searches: map[drainedGroup]*search{}}
	out := &state.DrainPlan{NodeID: n.ID, NodeName: n.Name, Allocs: []state.DrainStep{}}
	var live []*state.Alloc
	for a := range next.AllocsByNode(id) {
		if next.Live(a) {
			live = append(live, a)
		}
	}
	slices.SortStableFunc(live, func(a, b *state.Alloc) int { // hardest to place first
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(b.Resources.MemoryMB, a.Resources.MemoryMB))
	})
	for _, a := range live {
		out.Allocs = append(out.Allocs, d.step(a, &drain))
	}
	out.Allocs = append(out.Allocs, d.sleepingSteps(n)...)
	slices.SortStableFunc(out.Allocs, func(a, b state.DrainStep) int {
		stuck := func(s *state.DrainStep) bool { return s.Does == state.DrainNoRoom }
		return cmp.Or(sign(stuck(&a), stuck(&b)), strings.Compare(a.Name, b.Name))
	})
	d.addLeftovers(out, n, &drain)
	out.Moves = drainMoves(snap, n)
	return out
}

// drainPlanner holds the state of PlanDrain. Resources assigned to one allocation are unavailable to the next.
type drainPlanner struct {
	*pass
	searches map[drainedGroup]*search
}

// drainedGroup identifies allocations that can share a search.
type drainedGroup struct {
	state.JobKey
	version uint64
	group   string
}

func (d *drainPlanner) step(a *state.Alloc, drain *state.Drain) state.DrainStep {
	out := state.DrainStep{AllocID: a.ID, Name: a.Name, Namespace: a.Namespace, JobID: a.JobID, TaskGroup: a.TaskGroup}
	switch j := d.snap.Job(a.Namespace, a.JobID); {
	case drain.Spares(a):
		out.Does = state.DrainStays
	case state.RunsToEnd(a.JobType), j != nil && j.Type == state.JobTypeService && j.AwaitsCompletion(a.TaskGroup):
		out.Does = state.DrainEnds
	case a.JobType == state.JobTypeSystem:
		out.Does = state.DrainStops
	default:
		d.move(a, &out)
	}
	return out
}

// move finds the node that an allocation would migrate to.
func (d *drainPlanner) move(a *state.Alloc, out *state.DrainStep) {
	out.Does = state.DrainNoRoom
	s := d.searchFor(a)
	if s == nil {
		out.Why = "The allocation's job version no longer exists."
		return
	}
	r := request{index: a.Index, spec: s.spec, kind: requestOutdated, stop: a}
	if !d.snap.Holds(a) { // a drain has stopped it already
		r.kind, r.stop = requestMissing, nil
	}
	placed, _ := s.place([]request{r}, d.salt)
	if len(placed) > 0 {
		n := s.fleet.nodes[placed[0].pos].node
		out.Does = state.DrainMoves
		out.ToID = n.ID
		out.ToName = n.Name
		return
	}
	results := s.runFilters()
	results.reasons[s.fleet.position(a.NodeID)] = nil // ignore the draining node
	if closest := results.closestFit(s.spec); closest >= 0 {
		out.Why = fmt.Sprintf("Closest fit: %s. %s", results.candidates[closest].node.Name,
			wording.Sentence(strings.Join(results.describeNode(s.spec, closest), "; ")))
	} else {
		out.Why = "The cluster has no other node."
	}
}

// searchFor returns the search for an allocation's group and version, or nil if that version no longer exists.
func (d *drainPlanner) searchFor(a *state.Alloc) *search {
	k := drainedGroup{jobOf(a), a.JobVersion, a.TaskGroup}
	j := d.snap.Job(a.Namespace, a.JobID)
	if j != nil && (j.Rollout == nil || len(j.Rollout.Groups) == 0) && j.Group(a.TaskGroup) != nil {
		k.version = j.Version // without deployments, no older version is placed
	}

	s, known := d.searches[k]
	if known {
		return s
	}
	if job := d.snap.JobVersion(a.Namespace, a.JobID, k.version); job != nil && job.Group(a.TaskGroup) != nil {
		s = d.searchForGroup(job, a.TaskGroup, "")
		s.layout.ledger().predicts = true
	}
	d.searches[k] = s
	return s
}

// EndDrains returns the command that completes the drains of empty nodes. It considers only the draining nodes that the
// last pass of Reconcile saw.
func (c Cursor) EndDrains(snap *state.Snapshot, now int64) []state.Command {
	if c.fleet == nil {
		return nil
	}
	var empty []string
	for _, pos := range c.fleet.draining {
		if n := snap.Node(c.fleet.nodes[pos].node.ID); n != nil && snap.Emptied(n) &&
			!newVolumePlanner(snap, now).DelaysDrain(n) {
			empty = append(empty, n.ID)
		}
	}
	if len(empty) == 0 {
		return nil
	}
	return []state.Command{state.EndDrains{Term: snap.LeadTerm(), NodeIDs: empty, Time: now}}
}
