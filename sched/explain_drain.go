package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// PlanDrain says what a drain would do to each allocation of a node, as the cluster is now. It returns nil when there
// is no such node.
func (o Options) PlanDrain(snap *state.Snapshot, id string, how state.Drain, now int64) *state.DrainPlan {
	n := snap.Node(id)
	if n == nil {
		return nil
	}
	how.Deadline = 0 // what would be left then is what has no room
	next, _ := snap.With(snap.Index()+1, snap.LeadTerm(), state.SetDrain{NodeID: id, Drain: &how, Time: now})
	d := drainPlan{pass: alone(next, now, o.orDefault().Algorithm), searches: map[drainedGroup]*search{}}
	out := &state.DrainPlan{NodeID: n.ID, NodeName: n.Name, Allocs: []state.DrainStep{}}
	var live []*state.Alloc
	for a := range next.AllocsByNode(id) {
		if next.Live(a) {
			live = append(live, a)
		}
	}
	slices.SortStableFunc(live, func(a, b *state.Alloc) int { // what is hard to place comes first
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(b.Resources.MemoryMB, a.Resources.MemoryMB))
	})
	for _, a := range live {
		out.Allocs = append(out.Allocs, d.step(a, &how))
	}
	slices.SortStableFunc(out.Allocs, func(a, b state.DrainStep) int {
		stuck := func(s *state.DrainStep) bool { return s.Does == state.DrainNoRoom }
		return cmp.Or(constraint.Sign(stuck(&a), stuck(&b)), strings.Compare(a.Name, b.Name))
	})
	return out
}

// drainPlan is one answer in the making. What one allocation takes elsewhere is not free for the next.
type drainPlan struct {
	*pass
	searches map[drainedGroup]*search
}

// drainedGroup names allocations that are searched for alike.
type drainedGroup struct {
	state.JobKey
	version uint64
	group   string
}

func (d *drainPlan) step(a *state.Alloc, how *state.Drain) state.DrainStep {
	out := state.DrainStep{AllocID: a.ID, Name: a.Name, Namespace: a.Namespace, JobID: a.JobID}
	switch {
	case how.Spares(a):
		out.Does = state.DrainStays
	case state.RunsToEnd(a.JobType):
		out.Does = state.DrainEnds
	case a.JobType == state.JobTypeSystem:
		out.Does = state.DrainStops
	default:
		d.move(a, &out)
	}
	return out
}

// move looks for the node that would take over.
func (d *drainPlan) move(a *state.Alloc, out *state.DrainStep) {
	out.Does = state.DrainNoRoom
	s := d.searchFor(a)
	if s == nil {
		out.Why = "The job version that it runs is no longer kept."
		return
	}
	placed, _ := s.place([]request{{index: a.Index, ask: s.ask, kind: outdated, stop: a}}, d.salt)
	if len(placed) > 0 {
		n := s.fleet.nodes[placed[0].pos].node
		out.Does = state.DrainMoves
		out.ToID = n.ID
		out.ToName = n.Name
		return
	}
	t := s.tally()
	t.reasons[s.fleet.position(a.NodeID)] = nil // it is not asked
	if near := t.nearest(s.ask); near >= 0 {
		out.Why = fmt.Sprintf("%s comes nearest to having room. %s", t.sites[near].node.Name,
			sentenceOf(strings.Join(t.sentences(s.ask, near), "; ")))
	} else {
		out.Why = "There is no other node."
	}
}

// searchFor is the search for nodes for what an allocation runs.
func (d *drainPlan) searchFor(a *state.Alloc) *search {
	k := drainedGroup{jobOf(a), a.JobVersion, a.TaskGroup}
	s, known := d.searches[k]
	if known {
		return s
	}
	if job := d.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion); job != nil && job.Group(a.TaskGroup) != nil {
		s = d.searchBeside(job, a.TaskGroup, func(*state.Alloc) bool { return true })
	}
	d.searches[k] = s
	return s
}

// EndDrains says which drained nodes are empty. It looks at those that the last pass of Reconcile knew of.
func (c Cursor) EndDrains(snap *state.Snapshot, now int64) []state.Command {
	if c.fleet == nil {
		return nil
	}
	var empty []string
	for _, pos := range c.fleet.drained {
		if n := snap.Node(c.fleet.nodes[pos].node.ID); n != nil && snap.Emptied(n) {
			empty = append(empty, n.ID)
		}
	}
	if len(empty) == 0 {
		return nil
	}
	return []state.Command{state.EndDrains{Term: snap.LeadTerm(), NodeIDs: empty, Time: now}}
}
