package sched

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
)

// maxRunnersUp limits the number of alternative nodes in an explanation.
const maxRunnersUp = 5

// ExplainAlloc explains why an allocation is on its node. It scores every node as if the allocation were placed now,
// using the job version that it was placed with. It returns nil if the allocation does not exist.
//
// Scores are recomputed, because storing them would make every allocation several times larger. The notes list what has
// changed since the placement.
func (o Options) ExplainAlloc(snap *state.Snapshot, id string, now int64) *state.AllocExplanation {
	a := snap.Alloc(id)
	if a == nil {
		return nil
	}
	e := &state.AllocExplanation{
		AllocID: a.ID, Namespace: a.Namespace, JobID: a.JobID, JobVersion: a.JobVersion, TaskGroup: a.TaskGroup,
		Name: a.Name, PlacedAt: a.CreateTime, EvaluatedAt: now,
		Chosen: state.NodeScore{NodeID: a.NodeID, NodeName: a.NodeName},
		Notes:  changesSincePlacement(snap, a),
	}
	job := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if job == nil || job.Group(a.TaskGroup) == nil {
		e.Notes = append(e.Notes, "nodes cannot be scored: the allocation's job version no longer exists")
		return e
	}
	if state.OnEveryNode(job.Type) {
		e.Notes = append(e.Notes, fmt.Sprintf("no node was chosen: a %s job runs on every matching node", job.Type))
		return e
	}
	p := newDryPass(snap, now, o.orDefault().Algorithm)
	s := p.searchWithout(job, a)
	results := s.runFilters()
	e.Algorithm, e.Reasons = string(s.algorithm), results.view(s.spec)
	e.NodesEvaluated = len(results.candidates)
	e.NodesFeasible = results.feasible
	s.rank(e, results, s.fleet.position(a.NodeID))
	return e
}

// changesSincePlacement describes the changes since an allocation was placed, as far as its row shows them.
func changesSincePlacement(snap *state.Snapshot, a *state.Alloc) []string {
	var out []string
	if a.TerminalClient() {
		out = append(out, fmt.Sprintf("the allocation is no longer running: %s", a.ClientStatus))
	} else if a.TerminalDesired() {
		out = append(out, "the allocation is being stopped: "+a.DesiredDescription)
	}
	if job := snap.Job(a.Namespace, a.JobID); job != nil && job.Version != a.JobVersion {
		const note = "placed with job version %d; the job is now at version %d"
		out = append(out, fmt.Sprintf(note, a.JobVersion, job.Version))
	}
	return out
}

// searchWithout scores nodes for an allocation as if it did not exist: its resources are free and it is not counted.
func (p *pass) searchWithout(job *state.Job, a *state.Alloc) *search {
	s := p.searchForGroup(job, a.TaskGroup, a.ID)
	if pos := s.fleet.position(a.NodeID); pos >= 0 && p.snap.Holds(a) {
		s.addFree(pos, allocResources(&a.Resources))
		s.free[pos].ports = s.free[pos].ports.Without(portsOf(a)...)
		s.free[pos].claims = s.free[pos].claims.without(coresAndDevicesOf(&a.Resources))
	}
	s.slot, s.stopped = a.Index+1, []*state.Alloc{a}
	for _, e := range a.RescheduleEvents {
		s.avoid = append(s.avoid, e.PrevNodeID)
	}
	s.scan()
	return s
}

// searchForGroup returns a search for one group of a job version. It takes into account the live allocations, except
// the one with the ID ignored.
func (p *pass) searchForGroup(job *state.Job, group, ignored string) *search {
	var specs []*groupSpec
	var target *groupSpec
	for i := range job.TaskGroups {
		spec := versionSpec(p.snap, p.snap.Job(job.Namespace, job.ID), job, job.TaskGroups[i].Name)
		specs = append(specs, spec)
		if spec.group.Name == group {
			target = spec
		}
	}
	layout := newJobLayout(p.capacity.fleet, specs)
	layout.pinToData(p.snap, job)
	for a := range p.snap.AllocsByJob(job.Namespace, job.ID) {
		if a.ID != ignored && p.snap.Live(a) {
			layout.add(a.TaskGroup, p.capacity.fleet.position(a.NodeID), 1)
		}
	}
	return p.capacity.newSearch(target, layout, p.algorithmFor(job))
}

// rank orders the feasible nodes and adds the chosen node and the runners-up to e.
func (s *search) rank(e *state.AllocExplanation, results *filterResults, chosen int) {
	var order []scoredNode
	for pos, reasons := range results.reasons {
		if len(reasons) == 0 {
			order = append(order, scoredNode{pos: pos, score: s.score(pos) + s.peersOf(pos).score})
		}
	}
	tieBreaker := func(n scoredNode) int {
		if n.pos == chosen {
			return -1
		}
		return n.pos
	}
	slices.SortFunc(order, func(a, b scoredNode) int {
		return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(tieBreaker(a), tieBreaker(b)))
	})
	for i, c := range order {
		if i >= maxRunnersUp && c.pos != chosen && len(e.RunnersUp) >= maxRunnersUp {
			continue
		}
		n := s.nodeScore(c.pos)
		n.Rank = i + 1
		if c.pos == chosen {
			e.Chosen = n
			continue
		}
		if len(e.RunnersUp) < maxRunnersUp {
			e.RunnersUp = append(e.RunnersUp, n)
		}
	}
	switch {
	case chosen < 0:
		e.Notes = append(e.Notes, "the node has been removed from the cluster")
	case e.Chosen.Rank == 0:
		e.Chosen.Failed = results.describeNode(s.spec, chosen)
		e.Notes = append(e.Notes, "the allocation could not be placed on this node now")
	case e.Chosen.Rank > 1:
		best := e.RunnersUp[0].NodeName
		note := fmt.Sprintf("node %s now scores higher, but only `drover rebalance` moves running allocations", best)
		e.Notes = append(e.Notes, note)
	}
}

// nodeScore returns the individual scores of a node.
func (s *search) nodeScore(pos int) state.NodeScore {
	n := s.fleet.nodes[pos].node
	out := state.NodeScore{NodeID: n.ID, NodeName: n.Name}
	for _, sc := range s.scorers {
		score := s.scoreOf(sc, pos)
		out.Scores = append(out.Scores, state.Score{Name: sc.name(s), Score: round(score), Detail: sc.detail(s, pos)})
		out.Score += round(score)
	}
	out.Score = round(out.Score / float64(len(out.Scores)))
	return out
}

// round rounds to three decimal places, so that displayed scores do not depend on the order of summation.
func round(f float64) float64 { return math.Round(f*1000) / 1000 }

// maxSpreadValues limits the number of values that an explanation lists for a spread.
const maxSpreadValues = 20

// preferences reports how well the group's allocations satisfy its affinities and spreads.
func (s *search) preferences() []state.Wish {
	var out []state.Wish
	if s.spec.affinities != nil {
		for _, l := range s.spec.affinities.list {
			out = append(out, s.affinityView(l))
		}
	}
	for _, sp := range s.spec.spreads {
		out = append(out, s.spreadView(sp))
	}
	return out
}

func (s *search) affinityView(l affinity) state.Wish {
	out := state.Wish{Kind: state.WishAffinity, Text: l.check.String(), Weight: l.weight}
	for pos, n := range s.fleet.nodes {
		eligible := s.eligible(pos)
		count := s.layout.nodes[s.spec.group.Name][pos]
		if (!eligible && count == 0) || !l.check.Passes(constraint.NodeLookup(n.node)) {
			continue
		}
		out.Copies += count
		if eligible {
			out.Nodes++
		}
	}
	return out
}

func (s *search) spreadView(sp *spread) state.Wish {
	out := state.Wish{Kind: state.WishSpread, Text: sp.attribute, Weight: sp.weight}
	nodes, allocs := map[string]int{}, s.spreadCounts(sp)
	for pos, n := range s.fleet.nodes {
		if s.eligible(pos) {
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
			wanted := math.Round(100*sp.target(v, s.spec.count, unnamed)) / 100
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
