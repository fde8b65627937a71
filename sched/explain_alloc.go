package sched

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// maxRunnersUp bounds the nodes that an explanation shows beside the chosen one.
const maxRunnersUp = 5

// ExplainAlloc answers why an allocation is on its node: how every node scores for it, by the job version that it was
// placed with, as if it were to be placed now. It returns nil when there is no such allocation.
//
// Scores are worked out again, because storing them would make every allocation several times larger. Notes say what
// has changed since.
func (o Options) ExplainAlloc(snap *state.Snapshot, id string, now int64) *state.AllocExplanation {
	a := snap.Alloc(id)
	if a == nil {
		return nil
	}
	e := &state.AllocExplanation{
		AllocID: a.ID, Namespace: a.Namespace, JobID: a.JobID, JobVersion: a.JobVersion, TaskGroup: a.TaskGroup,
		Name: a.Name, PlacedAt: a.CreateTime, EvaluatedAt: now,
		Chosen: state.NodeScore{NodeID: a.NodeID, NodeName: a.NodeName},
		Notes:  notesOn(snap, a),
	}
	job := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if job == nil || job.Group(a.TaskGroup) == nil {
		e.Notes = append(e.Notes, "the job version it was placed with is no longer kept: nodes cannot be scored")
		return e
	}
	if state.OnEveryNode(job.Type) {
		e.Notes = append(e.Notes, fmt.Sprintf("a %s job runs on every node that suits it: none was chosen", job.Type))
		return e
	}
	p := alone(snap, now, o.orDefault().Algorithm)
	s := p.searchWithout(job, a)
	t := s.tally()
	e.Algorithm, e.Reasons = string(s.algorithm), t.view(s.ask)
	e.NodesEvaluated = len(t.sites)
	e.NodesFeasible = t.feasible
	s.rank(e, t, s.fleet.position(a.NodeID))
	return e
}

// notesOn says what has changed since an allocation was placed, as far as its row tells.
func notesOn(snap *state.Snapshot, a *state.Alloc) []string {
	var out []string
	if a.TerminalClient() {
		out = append(out, fmt.Sprintf("the allocation has ended: %s", a.ClientStatus))
	} else if a.TerminalDesired() {
		out = append(out, "the allocation is being stopped: "+a.DesiredDescription)
	}
	if job := snap.Job(a.Namespace, a.JobID); job != nil && job.Version != a.JobVersion {
		const note = "placed with job version %d, the job is now at version %d"
		out = append(out, fmt.Sprintf(note, a.JobVersion, job.Version))
	}
	return out
}

// searchWithout looks for a node for an allocation as if it were not there: its room is free and it counts nowhere.
func (p *pass) searchWithout(job *state.Job, a *state.Alloc) *search {
	s := p.searchBeside(job, a.TaskGroup, func(other *state.Alloc) bool { return other.ID != a.ID })
	if pos := s.fleet.position(a.NodeID); pos >= 0 && p.snap.Holds(a) {
		s.change(pos, heldBy(&a.Resources))
		s.free[pos].ports = s.free[pos].ports.Without(portsOf(a)...)
		s.free[pos].claims = s.free[pos].claims.without(piecesOf(&a.Resources))
	}
	s.slot, s.ends = a.Index+1, []*state.Alloc{a}
	for _, e := range a.RescheduleEvents {
		s.avoid = append(s.avoid, e.PrevNodeID)
	}
	s.look()
	return s
}

// searchBeside looks for nodes for a group of a version of a job, beside those of its live allocations that count.
func (p *pass) searchBeside(job *state.Job, group string, counts func(*state.Alloc) bool) *search {
	var asks []*ask
	var mine *ask
	for i := range job.TaskGroups {
		k := newAsk(job, &job.TaskGroups[i]).in(p.snap)
		asks = append(asks, k)
		if k.group.Name == group {
			mine = k
		}
	}
	there := newPresence(p.capacity.fleet, asks)
	there.bind(p.snap, job)
	for a := range p.snap.AllocsByJob(job.Namespace, job.ID) {
		if counts(a) && p.snap.Live(a) && !a.TerminalDesired() {
			there.add(a.TaskGroup, p.capacity.fleet.position(a.NodeID), 1)
		}
	}
	return p.capacity.newSearch(mine, there, p.algorithmFor(job))
}

// rank orders the nodes that fit and describes the best and the chosen one.
func (s *search) rank(e *state.AllocExplanation, t *tally, chosen int) {
	var order []candidate
	for pos, reasons := range t.reasons {
		if len(reasons) == 0 {
			order = append(order, candidate{pos: pos, score: s.score(pos) + s.peersOf(pos).score})
		}
	}
	slices.SortFunc(order, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.pos, b.pos))
	})
	best := ""
	for i, c := range order {
		if i >= maxRunnersUp && c.pos != chosen && len(e.RunnersUp) >= maxRunnersUp {
			continue
		}
		n := s.describe(c.pos)
		n.Rank = i + 1
		if c.pos == chosen {
			e.Chosen = n
			continue
		}
		if i == 0 {
			best = n.NodeName
		}
		if len(e.RunnersUp) < maxRunnersUp {
			e.RunnersUp = append(e.RunnersUp, n)
		}
	}
	switch {
	case chosen < 0:
		e.Notes = append(e.Notes, "its node has been removed from the cluster")
	case e.Chosen.Rank == 0:
		e.Chosen.Failed = t.sentences(s.ask, chosen)
		e.Notes = append(e.Notes, "its node could not take it now")
	case e.Chosen.Rank > 1:
		note := fmt.Sprintf("node %s scores higher now; running allocations are not moved for that", best)
		e.Notes = append(e.Notes, note)
	}
}

// describe is a node with its scores by name.
func (s *search) describe(pos int) state.NodeScore {
	n := s.fleet.nodes[pos].node
	out := state.NodeScore{NodeID: n.ID, NodeName: n.Name}
	for _, sc := range s.scorers {
		score := sc.score(s, pos)
		if ps, ok := sc.(peerScorer); ok {
			score += ps.shared(s, s.peersOf(pos))
		}
		out.Scores = append(out.Scores, state.Score{Name: sc.name(s), Score: round(score), Detail: sc.detail(s, pos)})
		out.Score += round(score)
	}
	out.Score = round(out.Score / float64(len(out.Scores)))
	return out
}

// round keeps three digits: what an explanation shows need not be exact, and must not differ by the order of a sum.
func round(f float64) float64 { return math.Round(f*1000) / 1000 }

// maxSpreadValues bounds the values of a spread that an explanation lists.
const maxSpreadValues = 20

// preferences says how far the group's affinities and spreads are fulfilled by the allocations that it has.
func (s *search) preferences() []state.Wish {
	var out []state.Wish
	if s.ask.likes != nil {
		for _, l := range s.ask.likes.list {
			out = append(out, s.affinityView(l))
		}
	}
	for _, sp := range s.ask.spreads {
		out = append(out, s.spreadView(sp))
	}
	return out
}

func (s *search) affinityView(l affinity) state.Wish {
	out := state.Wish{Kind: state.WishAffinity, Text: l.check.String(), Weight: l.weight}
	for pos, n := range s.fleet.nodes {
		open := s.open(pos)
		there := s.presence.nodes[s.ask.group.Name][pos]
		if (!open && there == 0) || !l.check.Passes(constraint.NodeLook(n.node)) {
			continue
		}
		out.Copies += there
		if open {
			out.Nodes++
		}
	}
	return out
}

func (s *search) spreadView(sp *spread) state.Wish {
	out := state.Wish{Kind: state.WishSpread, Text: sp.attribute, Weight: sp.weight}
	nodes, allocs := map[string]int{}, s.spreadOver(sp)
	for pos, n := range s.fleet.nodes {
		if s.open(pos) {
			nodes[valueOn(n.node, sp.attribute)]++
		}
	}
	values, unnamed := map[string]bool{}, 0
	for v := range nodes {
		values[v] = true
		if _, named := sp.targets[v]; !named && v != unset {
			unnamed++
		}
	}
	for v, n := range allocs {
		values[v] = values[v] || n > 0
	}
	for v := range sp.targets {
		values[v] = true
	}
	for v, listed := range values {
		if listed {
			wanted := math.Round(100*sp.wanted(v, s.ask.group.Count, unnamed)) / 100
			out.Values = append(out.Values, state.SpreadValue{
				Value: strings.TrimSuffix(v, unset), Nodes: nodes[v], Wanted: wanted, Copies: allocs[v],
			})
		}
	}
	slices.SortFunc(out.Values, func(x, y state.SpreadValue) int {
		return cmp.Or(cmp.Compare(y.Wanted, x.Wanted), strings.Compare(x.Value, y.Value))
	})
	if n := len(out.Values); n > maxSpreadValues {
		out.Values = out.Values[:maxSpreadValues]
		out.More = n - maxSpreadValues
	}
	return out
}
