package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// filterResults holds the result of running every filter on every node.
type filterResults struct {
	candidates []*candidateNode
	reasons    [][]reason // rejection reasons, by node position
	feasible   int
	order      []reason         // distinct reasons, in order of first occurrence
	nodeCount  map[reason]int   // number of nodes rejected for each reason
	soleReason map[reason][]int // nodes that are rejected for a single reason
}

// runFilters runs every filter on every node.
func (s *search) runFilters() *filterResults {
	t := &filterResults{nodeCount: map[reason]int{}, soleReason: map[reason][]int{}}
	for pos := range s.free {
		n := *s.candidateAt(pos)
		for _, v := range s.leaving {
			if v.alloc.NodeID == n.node.ID {
				n = *n.without(v.alloc)
				n.slot, n.replaces = s.slot, s.replaces
			}
		}

		n = *n.unreserved(s.spec)
		rs := s.spec.rejections(&n)
		t.candidates = append(t.candidates, &n)
		if e := s.layout.system[s.spec.group.Name]; e != nil && !e.unplacedOn[pos] { // the node needs no allocation
			t.reasons = append(t.reasons, nil)
			t.count(s.systemNodeReasons(pos, rs))
			continue
		}
		t.reasons = append(t.reasons, rs)
		switch len(rs) {
		case 0:
			t.feasible++
		case 1:
			t.soleReason[rs[0]] = append(t.soleReason[rs[0]], pos)
		}
		t.count(rs)
	}
	return t
}

// count records the reasons for rejecting one node.
func (fr *filterResults) count(rs []reason) {
	for _, r := range rs {
		if fr.nodeCount[r] == 0 {
			fr.order = append(fr.order, r)
		}
		fr.nodeCount[r]++
	}
}

// view returns the reasons, ordered by the number of nodes that they reject.
func (fr *filterResults) view(spec *groupSpec) []state.Reason {
	var out []state.Reason
	for _, r := range fr.order {
		out = append(out, state.Reason{Filter: r.filter(), Detail: r.text(spec), Nodes: fr.nodeCount[r]})
	}
	slices.SortStableFunc(out, func(spec, b state.Reason) int { return cmp.Compare(b.Nodes, spec.Nodes) })
	return out
}

// describeNode returns the reasons why the node at pos is rejected.
func (fr *filterResults) describeNode(spec *groupSpec, pos int) []string {
	var out []string
	for _, r := range fr.reasons[pos] {
		out = append(out, describeReason(r, spec, fr.candidates[pos]))
	}
	return out
}

// closestFit returns the position of the rejected node with the fewest reasons, breaking ties by the smallest
// shortfall. It prefers an occupied node to an unsuitable one, and returns -1 if no node is rejected.
func (fr *filterResults) closestFit(spec *groupSpec) int {
	best := -1
	for pos, rs := range fr.reasons {
		switch {
		case len(rs) == 0:
		case best >= 0 && hopeless(rs...) != hopeless(fr.reasons[best]...):
			if !hopeless(rs...) {
				best = pos
			}
		case best >= 0 && fr.isOccupied(spec, best) && fr.isUnsuitable(spec, pos):
		case best >= 0 && fr.isOccupied(spec, pos) && fr.isUnsuitable(spec, best):
			best = pos
		case best < 0 || len(rs) < len(fr.reasons[best]):
			best = pos
		case len(rs) == len(fr.reasons[best]) &&
			spec.shortfall(fr.candidates[pos]) < spec.shortfall(fr.candidates[best]):
			best = pos
		}
	}
	return best
}

// isUnsuitable reports whether a node works, and would be rejected even if it were empty.
func (fr *filterResults) isUnsuitable(spec *groupSpec, pos int) bool {
	return fr.candidates[pos].ready() && !fr.isOccupied(spec, pos)
}

// isOccupied reports whether a node is rejected only for CPU, memory or ports that other allocations have.
func (fr *filterResults) isOccupied(spec *groupSpec, pos int) bool {
	for _, r := range fr.reasons[pos] {
		switch r.(type) {
		case insufficientCPU, insufficientMemory, portInUse:
		default:
			return false
		}
	}

	n := fr.candidates[pos].node
	return fitsIn(spec.resourcesOn(n), nodeResources(&n.Resources))
}

// shortfall returns the fraction of the required resources that a node lacks, summed over all resources.
func (spec *groupSpec) shortfall(n *candidateNode) float64 {
	missing := func(want, free int) float64 {
		if want <= free {
			return 0
		}
		return float64(want-free) / float64(want)
	}
	want := spec.resourcesOn(n.node)
	return missing(want.CPU, n.available.CPU) + missing(want.MemoryMB, n.available.MemoryMB) + missing(want.DiskMB,
		n.available.DiskMB) +
		missing(spec.cores, len(n.claims.freeCores(&n.node.Resources)))
}

// suggest returns changes that would make nodes feasible, ordered by the number of nodes that they help. Each change
// addresses the only reason for rejecting those nodes. If every node is rejected for several reasons, suggest combines
// the changes for the closest fit.
func (fr *filterResults) suggest(spec *groupSpec) []state.Suggestion {
	var out []state.Suggestion
	add := func(change string, nodes int) {
		if i := slices.IndexFunc(out, func(s state.Suggestion) bool { return s.Change == change }); i >= 0 {
			out[i].Nodes += nodes
			return
		}
		out = append(out, state.Suggestion{Change: change, Nodes: nodes})
	}
	for _, r := range fr.order {
		var nodes []*candidateNode
		for _, pos := range fr.soleReason[r] {
			nodes = append(nodes, fr.candidates[pos])
		}
		if len(nodes) == 0 {
			continue
		}
		add(r.remedy(spec, nodes))
		if c, ok := r.(failedConstraint); ok && c.metaRemedy() != "" {
			add(c.metaRemedy(), len(nodes))
		}
	}
	if closest := fr.closestFit(spec); len(out) == 0 && closest >= 0 {
		var all []string
		for _, r := range fr.reasons[closest] {
			change, _ := r.remedy(spec, fr.candidates[closest:closest+1])
			all = append(all, change)
		}
		add(strings.Join(all, "; and "), 1)
	}
	slices.SortStableFunc(out, func(spec, b state.Suggestion) int { return cmp.Compare(b.Nodes, spec.Nodes) })
	return out
}

// blockedReason summarizes why a group is blocked. The text contains no counts, so it changes only when the reason
// does.
func (g *groupOutcome) blockedReason() string {
	if reason := g.waits.blocked()[0].reason; reason != "" {
		return fmt.Sprintf("group %q %s", g.spec.group.Name, reason)
	}

	s := g.searchToExplain()
	spec, results := s.spec, s.runFilters()
	switch {
	case len(results.candidates) == 0:
		return fmt.Sprintf("group %q: the cluster has no nodes", spec.group.Name)
	case results.feasible > 0: // only possible with all_at_once
		return fmt.Sprintf("group %q: all_at_once is set, and not all allocations fit", spec.group.Name)
	}
	first := results.reasons[results.closestFit(spec)][0]
	for _, r := range results.order { // prefer the sole reason of the most nodes
		if !hopeless(r) && len(results.soleReason[r]) > len(results.soleReason[first]) {
			first = r
		}
	}
	for _, r := range results.order { // these reasons are the most specific
		switch r.(type) {
		case dataElsewhere, quotaShortage:
			first = r
		}
	}
	return fmt.Sprintf("group %q: %s", spec.group.Name, withFilterName(first, spec))
}

// searchToExplain returns the search for the first unplaced request or, if there is none, for the desired version.
func (g *groupOutcome) searchToExplain() *search {
	if g.system != nil {
		g.system.unplacedOn = map[int]bool{}
		for _, r := range g.unplaced() {
			if r.spec == g.unplaced()[0].spec { // an explanation covers one version
				g.system.unplacedOn[g.system.positions[r.index]] = true
			}
		}
	}
	if len(g.unplaced()) == 0 {
		return g.search
	}
	s := g.searchFor(g.unplaced()[0].spec)
	s.slot = g.unplaced()[0].index + 1
	if len(g.renamed) > 0 && g.nodeWithout(&g.unplaced()[0].request, g.renamed) < 0 {
		s.leaving = g.renamed // stopping them would not help
	}
	return s
}

// Explain reports for each group of a job why its allocations can or cannot be placed now. It returns nil if the job
// does not exist. It names no jobs of other namespaces.
func Explain(snap *state.Snapshot, namespace, jobID string, now int64) *state.Explanation {
	return ExplainTo(snap, namespace, jobID, nil, now)
}

// ExplainTo is like Explain, but also names the jobs in the namespaces for which visible returns true.
func ExplainTo(
	snap *state.Snapshot, namespace, jobID string, visible func(namespace string) bool, now int64,
) *state.Explanation {
	job := snap.Job(namespace, jobID)
	if job == nil {
		return nil
	}
	p := newDryPass(snap, now, BinPack)
	p.visible = visible
	out := p.planJob(job)
	return p.explanation(&out)
}

// newDryPass returns a pass whose plan is never applied. It has no size limit and uses a private fleet.
func newDryPass(snap *state.Snapshot, now int64, fallback Algorithm) *pass {
	return newDryPassOn(newFleet(snap), snap, now, fallback)
}

func newDryPassOn(f *fleet, snap *state.Snapshot, now int64, fallback Algorithm) *pass {
	seed := Cursor{cluster: snap.ClusterID(), index: snap.Index(), now: now}.seed()
	return &pass{
		snap: snap, now: now, salt: salt(seed), evacuations: f.evacuations(), algorithm: fallback,
		capacity: newCapacity(f, now), builder: &planBuilder{unlimited: true},
	}
}

// explanation describes an outcome. Placed allocations have already consumed their resources, so the result shows the
// cluster as the first unplaced allocation saw it.
func (p *pass) explanation(out *outcome) *state.Explanation {
	e := &state.Explanation{Namespace: out.diff.job.Namespace, JobID: out.diff.job.ID}
	for i := range out.groups {
		e.Groups = append(e.Groups, p.explainGroup(out, &out.groups[i]))
	}
	return e
}

func (p *pass) explainGroup(out *outcome, g *groupOutcome) state.GroupExplanation {
	if out.diff.job.AllAtOnce && len(g.unplaced()) > 0 {
		// Place the allocations that do fit, to show what remains for the others. This includes allocations that are
		// waiting for a predecessor to stop and therefore do not count as unplaced.
		g.search.place(g.leadingBatch(g.requests, 0), p.salt)
	}
	s := g.searchToExplain()
	a, results := s.spec, s.runFilters()
	e := state.GroupExplanation{
		TaskGroup: a.group.Name, Wanted: g.desiredCount(), Unplaced: len(g.unplaced()),
		NodesEvaluated: len(results.candidates), NodesFeasible: results.feasible, Reasons: results.view(a),
		Wishes:  s.preferences(),
		Delayed: g.delayed, RetryAt: g.due, GivenUp: g.givenUp, Awaiting: g.waits.count(imminent),
		Complete: g.finished - g.givenUp, RetryCommand: g.retryCommand(out.diff),
	}
	for w := range g.waits.with(ofGroup) {
		if w.reason != "" {
			e.Waits = append(e.Waits, w.String())
		}
	}
	e.Waits = append(e.Waits, g.waits.requestReasons()...)
	if row := g.unprepared(out.diff); row != nil {
		e.Awaiting = len(g.waits[waitForStop])
		e.Waits = append(e.Waits, "waits because "+status.DescribePreparation(out.diff.snap, row))
	}
	if e.Queued = g.batchLimit.queued; e.Queued > 0 {
		e.Waits = append(e.Waits, g.queueReason())
	}
	for _, a := range out.diff.live {
		if a.TaskGroup == e.TaskGroup {
			e.Placed++
		}
	}
	g.explainSlotless(&e)
	e.Preempted = out.diff.preempted(e.TaskGroup)
	if len(g.unplaced()) == 0 || results.feasible > 0 {
		return e
	}
	if closest := results.closestFit(a); closest >= 0 {
		n := results.candidates[closest].node
		e.NearestMiss = &state.Miss{NodeID: n.ID, NodeName: n.Name, Failed: p.describeMiss(s, results, closest)}
	}
	e.Suggestions = results.suggest(a)
	if !p.brief {
		e.Suggestions = append(e.Suggestions, p.suggestPreemption(g)...)
	}
	return e
}
