package sched

import (
	"cmp"
	"slices"
	"sort"

	"github.com/drover-io/drover/state"
)

// A new allocation displaces allocations of retained groups if it cannot run alongside them. They stop first, and only
// if the new allocation then fits.

// position identifies a request's slot across groups: by its node's position in a system job, and otherwise by index.
func (g *groupDiff) position(r *request) int {
	if g.system != nil {
		return g.system.positions[r.index]
	}
	return r.index
}

// positionOf is like position for an allocation.
func (d *jobDiff) positionOf(a *state.Alloc) int {
	if state.OnEveryNode(d.job.Type) {
		return d.evacuations.fleet.position(a.NodeID)
	}
	return a.Index
}

// allocsAt returns the allocations of all groups at a position that have not exited.
func (d *jobDiff) allocsAt(position int) []*state.Alloc {
	if d.byPosition != nil {
		return d.byPosition[position]
	}

	d.byPosition = map[int][]*state.Alloc{}
	for a := range d.allocs() {
		if !a.TerminalClient() {
			at := d.positionOf(a)
			d.byPosition[at] = append(d.byPosition[at], a)
		}
	}
	return d.byPosition[position]
}

// retainedServes reports whether a retained group is healthy at a position.
func (d *jobDiff) retainedServes(position int) bool {
	return slices.ContainsFunc(d.allocsAt(position), func(a *state.Alloc) bool {
		return d.job.Group(a.TaskGroup) == nil && d.healthy(a) && !d.isStopping(a)
	})
}

// unavailableFirst returns the requests, starting with those in whose slot no retained group is healthy.
func (g *groupDiff) unavailableFirst(d *jobDiff, reqs []request) []request {
	var first, last []request
	for _, r := range reqs {
		if g.spec.group.Ordered || d.retainedServes(g.position(&r)) {
			last = append(last, r)
		} else {
			first = append(first, r)
		}
	}
	return append(first, last...)
}

// mayDisplaceOn reports whether a predecessor or a removed group of a system job holds resources on a node.
func (d *jobDiff) mayDisplaceOn(pos int) bool {
	return len(d.job.Predecessors()) > 0 && slices.ContainsFunc(d.allocsAt(pos), func(a *state.Alloc) bool {
		return d.job.Group(a.TaskGroup) == nil || d.job.Predecessor(a.TaskGroup) != nil
	})
}

// stopNow adds a stop that was not part of the diff.
func (p *pass) stopNow(d *jobDiff, a *state.Alloc, description stopReason) {
	d.addStop(a, description)
	p.builder.stopOne(d.job, a, description)
}

// displaceable is an allocation that belongs to a retained group or is stopping.
type displaceable struct {
	alloc *state.Alloc
	group *groupDiff // nil if the allocation is already stopping
	slot  *slot
}

// cost ranks allocations by the effect of stopping them.
func (v displaceable) cost(d *jobDiff) int {
	if v.group == nil {
		return -1
	}
	return d.keepRank(v.alloc)
}

// displaceables returns the allocations that a group may displace, cheapest first.
func (d *jobDiff) displaceables(g *groupDiff) (all []displaceable) {
	for _, old := range d.groups {
		if !old.retained {
			continue
		}
		needed := slices.ContainsFunc(old.successors, func(next *groupDiff) bool { return !next.deployed(d) })
		allowed := g.status == state.RolloutRunning && (!needed || slices.Contains(old.successors, g))
		for i := range old.slots {
			for _, a := range old.slots[i].live {
				if allowed && !d.unreachable[a] {
					all = append(all, displaceable{a, old, &old.slots[i]})
				}
			}
		}
	}

	all = append(all, g.abandoned(d)...)
	for a := range d.allocs() {
		if d.runsOnReachableNode(a) && d.isStopping(a) {
			all = append(all, displaceable{alloc: a})
		}
	}
	slices.SortStableFunc(all, func(a, b displaceable) int { return cmp.Compare(a.cost(d), b.cost(d)) })
	return all
}

// abandoned returns the unready allocations of an added group's earlier versions while it waits for its canaries. They
// occupy resources that a predecessor has already given up.
func (g *groupDiff) abandoned(d *jobDiff) (all []displaceable) {
	if !g.added || g.system != nil || g.status != state.RolloutRunning || !g.rollout.Canarying() {
		return nil
	}

	for i := range g.slots {
		for _, a := range g.slots[i].live {
			if !a.Serves() && !d.unreachable[a] && !d.runsVersion(a, d.job) {
				all = append(all, displaceable{a, g, &g.slots[i]})
			}
		}
	}
	return all
}

func (d *jobDiff) isStopping(a *state.Alloc) bool {
	return a.TerminalDesired() || slices.ContainsFunc(d.stops, func(s stop) bool { return s.alloc == a })
}

// nodeWithout returns the position of a node that could take a request once the victims have stopped, or -1. It
// tries the preferred positions first.
func (g *groupOutcome) nodeWithout(r *request, victims []displaceable, preferred ...int) int {
	s := g.searchFor(r.spec)
	if r.kind != requestMissing { // the slot's own allocation can stop first too
		victims = append(slices.Clip(victims), displaceable{alloc: r.replaced(), group: g.groupDiff})
	}

	count := func(delta int) {
		for _, v := range victims {
			if v.group != nil {
				s.layout.add(v.alloc.TaskGroup, s.fleet.position(v.alloc.NodeID), delta)
			}
			if q := s.layout.quota; q != nil {
				q.usage().Add(q.usage().AmountOf(&v.alloc.Resources), delta)
			}
		}
	}
	count(-1)
	defer count(1)

	var stopped []*state.Alloc
	byNode := map[string][]*state.Alloc{}
	for _, v := range victims {
		stopped = append(stopped, v.alloc)
		byNode[v.alloc.NodeID] = append(byNode[v.alloc.NodeID], v.alloc)
	}

	fits := func(pos int) bool {
		if pos < 0 || g.system != nil && pos != g.position(r) || !s.eligible(pos) {
			return false
		}
		n := new(*s.candidateAt(pos))
		for _, a := range byNode[n.node.ID] {
			n = n.without(a)
		}
		n.slot, n.stopped, n.replaces = r.index+1, stopped, nil
		return r.spec.fits(n)
	}
	if i := slices.IndexFunc(preferred, fits); i >= 0 {
		return preferred[i]
	}
	for pos := range s.free {
		if fits(pos) {
			return pos
		}
	}
	return -1
}

// victimsOf returns a minimal set of allocations whose stop lets a request be placed, or nil if there is none.
func (g *groupOutcome) victimsOf(d *jobDiff, r *request) []displaceable {
	if g.retained || len(d.job.Predecessors()) == 0 {
		return nil
	}

	var victims, others []displaceable
	conflicts := g.conflicts(d, r)
	_, strictSurge := r.spec.group.Surge()
	mayStopFirst := !strictSurge && !r.canary || g.search.layout.quota.exhausted(r.spec, r.index, nil)
	for _, v := range d.displaceables(g.groupDiff) {
		if slices.Contains(conflicts, v.alloc) {
			victims = append(victims, v)
		} else if mayStopFirst || v.group == nil {
			others = append(others, v)
		}
	}

	// The last element of the shortest sufficient prefix is necessary.
	for {
		n := sort.Search(len(others)+1, func(n int) bool {
			return g.nodeWithout(r, slices.Concat(victims, others[:n])) >= 0
		})
		switch {
		case n == 0:
			return victims
		case n > len(others):
			return nil
		}
		victims, others = append(victims, others[n-1]), others[:n-1]
	}
}

// mayDisplace reports whether the update strategy of g allows stopping a victim for a request now.
func (o *outcome) mayDisplace(g *groupOutcome, r *request, v displaceable, victims int) bool {
	if v.group == nil || !o.diff.needsBudget(v.alloc) {
		return true
	}
	if r.canary {
		return len(v.group.slots)-v.group.unavailable > victims
	}

	onCanaryNode := g.system != nil && g.rollout.Canarying() && r.spec == g.spec
	starting := 0
	for i := range o.groups {
		next := &o.groups[i]
		if next != g && !slices.Contains(v.group.successors, next.groupDiff) {
			continue
		}
		if next.rollout.Canarying() && !onCanaryNode {
			return false
		}
		starting += next.starting(o.diff)
	}
	if r.reschedules() { // its own slot is in flight
		starting--
	}
	return starting < g.spec.group.Update.MaxParallel
}

// starting returns the number of a group's slots that have been given resources but are not healthy yet.
func (g *groupOutcome) starting(d *jobDiff) int {
	n := len(g.placed) + g.waits.count(imminent)
	if g.displaced {
		n++
	}

	for i := range g.slots {
		if s := &g.slots[i]; g.isInFlight(d, s) || len(s.live) > 0 && !slices.ContainsFunc(s.live, d.healthy) {
			n++
		}
	}
	return n
}

// displace makes room for one request of a group that cannot run alongside the retained groups, preferably in a slot
// that is unavailable anyway. The other requests wait for their turn.
func (p *pass) displace(out *outcome, g *groupOutcome) {
	d := out.diff
	conflicting := g.waits.take(waitForDisplacement)
	waiting := slices.Concat(conflicting, g.waits.requests(waitForCapacity))
	if len(waiting) == 0 {
		return
	}

	r := &g.unavailableFirst(d, waiting)[0]
	victims := g.victimsOf(d, r)
	refused := slices.ContainsFunc(victims, func(v displaceable) bool {
		return !out.mayDisplace(g, r, v, len(victims))
	})

	// No stop would help, or a canary would need the last available allocations. Each request reports its own obstacle.
	if len(victims) == 0 || (refused && r.canary) {
		for _, r := range conflicting {
			if g.nodeWithout(&r, nil) < 0 {
				g.waits.delay(waitForCapacity, "", r)
			} else {
				g.waits.delay(waitForDisplacement, waitsForStopOf(g.conflicts(d, &r)[0]), r)
			}
		}
		return
	}

	g.waits[waitForCapacity] = nil
	g.waits.delay(waitForDisplacement, waitsForStopOf(victims[0].alloc), waiting...)
	if refused || !p.preparedToDisplace(d, g, r, victims) {
		return
	}

	g.displaced = true
	for _, v := range victims {
		if old := v.group; old != nil {
			old.disrupt(d, v.slot, v.alloc)
			old.replacements = slices.DeleteFunc(old.replacements, func(m replacement) bool { return m.old == v.alloc })
			old.requests = slices.DeleteFunc(old.requests, func(r request) bool { return r.stop == v.alloc })
			v.slot.live = slices.DeleteFunc(v.slot.live, func(a *state.Alloc) bool { return a == v.alloc })
			out.layout.add(v.alloc.TaskGroup, p.capacity.fleet.position(v.alloc.NodeID), -1)
			p.stopNow(d, v.alloc, replacedBy(d.job))
		}
	}
}

// placeGroups places the job's own groups, makes room for them, and then places the retained groups. It reports whether
// all changes fit into the plan.
func (p *pass) placeGroups(out *outcome) bool {
	own := min(len(out.groups), len(out.diff.job.TaskGroups))
	for i := range own {
		if !p.placeGroup(out, &out.groups[i]) {
			return false
		}
	}

	for i := 0; i < own && len(out.diff.job.Predecessors()) > 0; i++ {
		p.displace(out, &out.groups[i])
	}

	for i := own; i < len(out.groups); i++ {
		if !p.placeGroup(out, &out.groups[i]) {
			return false
		}
		out.groups[i].discountReplaced(out.diff)
	}

	for i := range out.groups { // not earlier, because preemption must not place them
		g := &out.groups[i]
		g.waits.delay(waitForCapacity, "", g.waits.take(waitForRename)...)
	}
	return true
}
