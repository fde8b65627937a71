package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// tally is what all filters say of all nodes.
type tally struct {
	sites    []*site
	reasons  [][]reason // by node: why it is rejected
	feasible int
	order    []reason         // each once, in the order of first sight
	nodes    map[reason]int   // that are rejected for it
	only     map[reason][]int // the nodes that are rejected for it alone
}

// tally asks every filter about every node.
func (s *search) tally() *tally {
	t := &tally{nodes: map[reason]int{}, only: map[reason][]int{}}
	for pos := range s.free {
		n := *s.site(pos)
		rs := s.ask.rejections(&n)
		t.sites = append(t.sites, &n)
		if e := s.presence.every[s.ask.group.Name]; e != nil && !e.lacking[pos] { // nothing is missing there
			t.reasons = append(t.reasons, nil)
			t.count(s.whyNoOther(pos, rs))
			continue
		}
		t.reasons = append(t.reasons, rs)
		switch len(rs) {
		case 0:
			t.feasible++
		case 1:
			t.only[rs[0]] = append(t.only[rs[0]], pos)
		}
		t.count(rs)
	}
	return t
}

// count counts a node that is rejected.
func (t *tally) count(rs []reason) {
	for _, r := range rs {
		if t.nodes[r] == 0 {
			t.order = append(t.order, r)
		}
		t.nodes[r]++
	}
}

// view lists the reasons, those of most nodes first.
func (t *tally) view(a *ask) []state.Reason {
	var out []state.Reason
	for _, r := range t.order {
		out = append(out, state.Reason{Filter: r.filter(), Detail: r.text(a), Nodes: t.nodes[r]})
	}
	slices.SortStableFunc(out, func(a, b state.Reason) int { return cmp.Compare(b.Nodes, a.Nodes) })
	return out
}

// sentences say why a node is rejected.
func (t *tally) sentences(a *ask, pos int) []string {
	var out []string
	for _, r := range t.reasons[pos] {
		out = append(out, sentence(r, a, t.sites[pos]))
	}
	return out
}

// nearest is the node that is rejected for the fewest reasons and, of those, lacks the smallest share of what is asked;
// -1 when none is rejected.
func (t *tally) nearest(a *ask) int {
	best := -1
	for pos, rs := range t.reasons {
		switch {
		case len(rs) == 0:
		case best < 0 || len(rs) < len(t.reasons[best]):
			best = pos
		case len(rs) == len(t.reasons[best]) && a.lacks(t.sites[pos]) < a.lacks(t.sites[best]):
			best = pos
		}
	}
	return best
}

// lacks is the share of what is asked that a node does not have, summed over the resources.
func (a *ask) lacks(n *site) float64 {
	of := func(want, free int) float64 {
		if want <= free {
			return 0
		}
		return float64(want-free) / float64(want)
	}
	want := a.on(n.node)
	return of(want.CPU, n.room.CPU) + of(want.MemoryMB, n.room.MemoryMB) + of(want.DiskMB, n.room.DiskMB) +
		of(a.cores, len(n.claims.freeCores(&n.node.Resources)))
}

// suggest names changes that would make nodes fit, those for most nodes first. Each is the one thing that such a node
// lacks; only when no node lacks just one thing, what the nearest node lacks is named together.
func (t *tally) suggest(a *ask) []state.Suggestion {
	var out []state.Suggestion
	add := func(change string, nodes int) {
		if i := slices.IndexFunc(out, func(s state.Suggestion) bool { return s.Change == change }); i >= 0 {
			out[i].Nodes += nodes
			return
		}
		out = append(out, state.Suggestion{Change: change, Nodes: nodes})
	}
	for _, r := range t.order {
		var nodes []*site
		for _, pos := range t.only[r] {
			nodes = append(nodes, t.sites[pos])
		}
		if len(nodes) == 0 {
			continue
		}
		add(r.remedy(a, nodes))
		if c, ok := r.(failedConstraint); ok && c.label() != "" {
			add(c.label(), len(nodes))
		}
	}
	if near := t.nearest(a); len(out) == 0 && near >= 0 {
		var all []string
		for _, r := range t.reasons[near] {
			change, _ := r.remedy(a, t.sites[near:near+1])
			all = append(all, change)
		}
		add(strings.Join(all, "; and "), 1)
	}
	slices.SortStableFunc(out, func(a, b state.Suggestion) int { return cmp.Compare(b.Nodes, a.Nodes) })
	return out
}

// firstReason is one sentence for a group that is blocked. It holds no count, so that it changes only when the reason
// does.
func (g *groupOutcome) firstReason() string {
	if len(g.holds) > 0 {
		return fmt.Sprintf("group %q %s", g.ask.group.Name, g.holds[0].what)
	}
	s := g.searched()
	a, t := s.ask, s.tally()
	switch {
	case len(t.sites) == 0:
		return fmt.Sprintf("group %q: the cluster has no nodes", a.group.Name)
	case t.feasible > 0: // of an all_at_once group
		return fmt.Sprintf("group %q: its allocations do not all fit at once", a.group.Name)
	}
	first := t.reasons[t.nearest(a)][0]
	for _, r := range t.order { // better what most nodes lack alone
		if len(t.only[r]) > len(t.only[first]) {
			first = r
		}
	}
	for _, r := range t.order { // it also says what is the matter with the node that is waited for
		switch r.(type) {
		case dataElsewhere, quotaShortage:
			first = r
		}
	}
	return fmt.Sprintf("group %q: %s", a.group.Name, withName(first, a))
}

// searched is the search of what found no node, or that of the wanted version.
func (g *groupOutcome) searched() *search {
	if g.every != nil {
		g.every.lacking = map[int]bool{}
		for _, r := range g.unplaced {
			if r.ask == g.unplaced[0].ask { // an explanation is about one version
				g.every.lacking[g.every.at[r.index]] = true
			}
		}
	}
	if len(g.unplaced) == 0 {
		return g.search
	}
	s := g.searchFor(g.unplaced[0].ask)
	s.slot = g.unplaced[0].index + 1
	return s
}

// Explain answers why allocations of a job can or cannot be placed now, group by group. It returns nil when there is no
// such job.
func Explain(snap *state.Snapshot, namespace, jobID string, now int64) *state.Explanation {
	job := snap.Job(namespace, jobID)
	if job == nil {
		return nil
	}
	p := alone(snap, now, BinPack)
	out := p.decide(job)
	return p.explanation(&out)
}

// outline is Explain on the fleet of the snapshot, without the advice that takes a look at every allocation.
func outline(f *fleet, snap *state.Snapshot, job *state.Job, now int64) *state.Explanation {
	p := aloneOn(f, snap, now, BinPack)
	p.brief = true
	out := p.decide(job)
	return p.explanation(&out)
}

// alone is a pass for one job that nobody will carry out: without bounds, over a fleet of its own.
func alone(snap *state.Snapshot, now int64, fallback Algorithm) *pass {
	return aloneOn(newFleet(snap), snap, now, fallback)
}

func aloneOn(f *fleet, snap *state.Snapshot, now int64, fallback Algorithm) *pass {
	seed := Cursor{cluster: snap.ClusterID(), index: snap.Index(), now: now}.seed()
	return &pass{
		snap: snap, now: now, salt: salt(seed), leaving: f.leaving(), algorithm: fallback,
		capacity: newCapacity(f, now), draft: &draft{unbounded: true},
	}
}

// explanation describes an outcome. Allocations that found a node have taken their room: what is counted is what the
// first one that found none saw.
func (p *pass) explanation(out *outcome) *state.Explanation {
	e := &state.Explanation{Namespace: out.diff.job.Namespace, JobID: out.diff.job.ID}
	for i := range out.groups {
		e.Groups = append(e.Groups, p.explainGroup(out, &out.groups[i]))
	}
	return e
}

func (p *pass) explainGroup(out *outcome, g *groupOutcome) state.GroupExplanation {
	if out.diff.job.AllAtOnce && len(g.unplaced) > 0 {
		// Show what the allocations that do fit leave to the others, also those that wait for one that ends, and so are
		// not unplaced.
		g.search.place(g.ofTurn(g.requests, 0), p.salt)
	}
	s := g.searched()
	a, t := s.ask, s.tally()
	e := state.GroupExplanation{
		TaskGroup: a.group.Name, Wanted: g.wanted(), Unplaced: len(g.unplaced),
		NodesEvaluated: len(t.sites), NodesFeasible: t.feasible, Reasons: t.view(a), Wishes: s.preferences(),
		Delayed: g.waiting, RetryAt: g.due, GivenUp: g.givenUp, Awaiting: len(g.waits) + len(g.first),
	}
	for _, h := range g.holds {
		e.Waits = append(e.Waits, h.String())
	}
	if e.Queued = g.turns.queued; e.Queued > 0 {
		e.Waits = append(e.Waits, g.held())
	}
	for _, a := range out.diff.live {
		if a.TaskGroup == e.TaskGroup {
			e.Placed++
		}
	}
	g.setLeft(&e)
	e.Preempted = out.diff.preempted(e.TaskGroup)
	if len(g.unplaced) == 0 || t.feasible > 0 {
		return e
	}
	if near := t.nearest(a); near >= 0 {
		n := t.sites[near].node
		e.NearestMiss = &state.Miss{NodeID: n.ID, NodeName: n.Name, Failed: t.sentences(a, near)}
	}
	e.Suggestions = t.suggest(a)
	if !p.brief {
		e.Suggestions = append(e.Suggestions, p.wouldPreempt(g)...)
	}
	return e
}
