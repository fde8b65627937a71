package sched

import (
	"cmp"
	"slices"
	"sort"

	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/state"
)

// The reasons why a task cannot grow.
const (
	growthLacksNode  = "no node that the group may use has more capacity"
	growthLacksQuota = "the quota of its namespace allows no more"
)

// GrowthPlanner limits vertical scaling to the amounts that can be scheduled. A larger amount would leave the group
// without a place to restart. What it grants to one task is unavailable to the next. It must not be used concurrently.
type GrowthPlanner struct {
	snap      *state.Snapshot // includes the growth granted so far
	now       int64
	algorithm Algorithm
	fleet     *fleet          // nil until a task needs to grow
	growing   []autoscale.Key // groups whose allocations do not hold their scaled amounts yet
}

// NewGrowthPlanner returns a GrowthPlanner for a snapshot at a cluster time.
func (o Options) NewGrowthPlanner(snap *state.Snapshot, now int64) *GrowthPlanner {
	return &GrowthPlanner{snap: snap, now: now, algorithm: o.orDefault().Algorithm}
}

// Grant implements autoscale.GrowthLimit. It grants an amount if every allocation of the group can be resized or
// replaced with it, and if no fewer of the missing allocations can be placed than now.
func (gp *GrowthPlanner) Grant(cmd state.ScaleTask) (amount int, obstacle string) {
	from, wanted := cmd.Resize.From, cmd.Resize.To
	if gp.withAmount(cmd, wanted) == nil { // the job has changed since it was measured
		return from, ""
	}
	if gp.fleet == nil {
		gp.findGrowing()
	}

	key := autoscale.Key{Namespace: cmd.Namespace, Job: cmd.JobID, Group: cmd.Group}
	required := max(1, gp.simulate(gp.snap, key).fitting)
	tooLarge := func(n int) bool {
		next := gp.withAmount(cmd, n)
		if next == nil {
			return true
		}
		fit := gp.simulate(next, key)
		if !fit.stuck && fit.fitting >= required {
			return false
		}
		obstacle = cmp.Or(fit.obstacle, growthLacksNode)
		return true
	}
	if tooLarge(from + 1) { // this case repeats in every round, so it skips the search
		return from, obstacle
	}

	amount = wanted
	if tooLarge(wanted) {
		amount = from + sort.Search(wanted-from, func(i int) bool { return tooLarge(from + i + 1) })
	}

	gp.snap = gp.withAmount(cmd, amount)
	if !slices.Contains(gp.growing, key) {
		gp.growing = append(gp.growing, key)
	}
	return amount, obstacle
}

// withAmount returns the snapshot in which cmd has set an amount, or nil if the command is rejected.
func (gp *GrowthPlanner) withAmount(cmd state.ScaleTask, amount int) *state.Snapshot {
	cmd.Term, cmd.Resize.To = gp.snap.LeadTerm(), amount
	next, result := gp.snap.With(gp.snap.Index()+1, cmd.Term, cmd)
	if _, rejected := result.(error); rejected {
		return nil
	}
	return next
}

// findGrowing builds the fleet, and finds the growth of earlier rounds that the scheduler has not finished.
func (gp *GrowthPlanner) findGrowing() {
	gp.fleet = newFleet(gp.snap)
	p := newDryPassOn(gp.fleet, gp.snap, gp.now, gp.algorithm)

	for _, g := range autoscale.VerticalGroups(gp.snap) {
		scaled := len(g.Job.Scaled[g.Name].Tasks) > 0
		if scaled && g.Count() > 0 && p.reserveGrowth(g.Key()).reserved {
			gp.growing = append(gp.growing, g.Key())
		}
	}
}

// simulate returns how a group fits after all other growing groups have got their resources.
func (gp *GrowthPlanner) simulate(snap *state.Snapshot, key autoscale.Key) groupFit {
	p := newDryPassOn(gp.fleet, snap, gp.now, gp.algorithm)
	for _, other := range gp.growing {
		if other != key {
			p.reserveGrowth(other)
		}
	}
	return p.reserveGrowth(key)
}

// groupFit describes how the allocations of a group fit into the cluster with their scaled amounts.
type groupFit struct {
	fitting  int    // existing and missing allocations that have a node
	stuck    bool   // an existing allocation has none
	reserved bool   // an allocation needs resources that it does not hold yet
	obstacle string // why an allocation has no node
}

// reserveGrowth gives each allocation of a group its scaled amounts as Reconcile would, but without the delays of the
// disruption budget and the reschedule policy, and without preemption.
func (p *pass) reserveGrowth(key autoscale.Key) (fit groupFit) {
	d := diffJob(p.snap, p.snap.Job(key.Namespace, key.Job), p.evacuations, p.now)
	if d.deferred { // the diff has not listed the allocations that stay
		for _, g := range d.groups {
			g.reconcile(d)
		}
	}

	out := p.prepare(d)
	g := &out.groups[slices.IndexFunc(d.groups, func(g *groupDiff) bool { return g.spec.group.Name == key.Group })]
	existing, missing := g.allocsToSize(d)
	fit.fitting = len(existing) + len(missing)

	noNode := func(spec *groupSpec, index int, n *state.Node, old *state.Alloc) {
		fit.fitting--
		if _, short := out.layout.quota.shortage(spec, index, n, old); short && !fit.stuck {
			fit.obstacle = growthLacksQuota
		}
	}
	for i := range existing {
		rep := &existing[i]
		switch n := p.snap.Node(rep.old.NodeID); {
		case fitsIn(rep.to.resourcesOn(n), allocResources(&rep.old.Resources)):
		case p.growOnNode(&out, g, rep), p.growByReplacing(g, rep):
			fit.reserved = true
		default:
			noNode(rep.to, rep.index, n, rep.old)
			fit.stuck = true
		}
	}
	for _, r := range missing {
		if placed, _ := g.searchFor(r.spec).place([]request{r}, p.salt); len(placed) > 0 {
			fit.reserved = true
		} else {
			noNode(r.spec, r.index, nil, nil)
		}
	}

	if q := out.layout.quota; q != nil && q.extra != nil { // other jobs must not count on it either
		q.usage().Add(q.extra, 1)
	}
	return fit
}

// allocsToSize returns the allocations that will have the group's scaled amounts. A group that is scaled to zero needs
// a place for one.
func (g *groupDiff) allocsToSize(d *jobDiff) (existing []replacement, missing []request) {
	for i := range g.slots {
		s := &g.slots[i]
		current, to := s.stopping, g.targetSpec(d, s)
		if len(s.live) > 0 {
			current = slices.MaxFunc(s.live, func(a, b *state.Alloc) int { return sign(newer(b, a), newer(a, b)) })
		}

		if current == nil {
			missing = append(missing, request{index: s.index, spec: to})
		} else {
			existing = append(existing, replacement{slot: s, old: current, to: to})
		}
		if s.canary != nil {
			existing = append(existing, replacement{slot: s, old: s.canary, to: g.spec})
		}
	}

	if g.system != nil {
		for _, a := range g.system.slotless {
			if d.snap.Holds(a) {
				existing = append(existing, replacement{old: a, to: g.spec})
			}
		}
	} else if len(g.slots) == 0 {
		missing = append(missing, request{spec: g.spec})
	}
	return existing, missing
}

// growOnNode reserves the growth of an allocation that keeps running, and reports whether its node allows that.
func (p *pass) growOnNode(out *outcome, g *groupOutcome, rep *replacement) bool {
	d, a := out.diff, rep.old
	if rep.slot != nil && !d.unreachable[a] {
		return a.IsToRun() && d.resizable(a, rep.to) && p.resize(out, g, rep)
	}

	// Reconcile leaves the allocation alone until its node is available again. It must fit then.
	s := g.searchFor(rep.to)
	pos := s.fleet.position(a.NodeID)
	n := s.candidateAt(pos).without(a).unreserved(rep.to)
	for _, f := range []filter{cpuFilter{}, memoryFilter{}, quotaFilter{}} {
		if f.rejects(rep.to, n) != nil {
			return false
		}
	}

	s.reserveForReplacement(pos, a)
	return true
}

// growByReplacing reserves a place for the replacement of an allocation, and reports whether there is one.
func (p *pass) growByReplacing(g *groupOutcome, rep *replacement) bool {
	s, a := g.searchFor(rep.to), rep.old
	pos := s.fleet.position(a.NodeID)
	if a.IsToRun() {
		s.layout.add(a.TaskGroup, pos, -1)
	}
	if g.fitsInPlaceOf(rep.to, a) {
		return true
	}

	s.stopped, s.replaces = []*state.Alloc{a}, a
	placed, _ := s.place([]request{{index: a.Index, spec: rep.to}}, p.salt)
	s.stopped, s.replaces = nil, nil
	if len(placed) == 0 {
		return false
	}

	s.addFree(pos, allocResources(&a.Resources))
	if q := s.layout.quota; q != nil {
		q.usage().Add(q.usage().AmountOf(&a.Resources), -1)
	}
	return true
}
