package sched

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// Limits of the search for victims. Reaching them can make the choice suboptimal, but never invalid.
const (
	maxVictimTries = 2000 // steps per node before falling back to a greedy choice
	maxVictimTies  = 100  // nodes examined whose lower bound ties with the best set
)

// noPriority is lower than every job priority.
const noPriority = -1

// lowerBound is a cheap estimate for a node: any set of victims has at least this maximum priority and this size.
type lowerBound struct{ pos, maxPriority, count int }

// find returns the least costly victims for a request on any node, or nil if preemption cannot place it.
func (pr *preemptor) find(s *search, r *request) (best *victims) {
	if s.layout.quota.exhausted(s.spec, r.index, s.replaces) {
		return nil
	}
	s.slot = r.index + 1
	bounds := pr.lowerBounds(s, r)
	slices.SortFunc(bounds, func(a, b lowerBound) int {
		return cmp.Or(cmp.Compare(a.maxPriority, b.maxPriority), cmp.Compare(a.count, b.count),
			cmp.Compare(a.pos, b.pos))
	})
	ties := 0
	for _, l := range bounds {
		if best != nil {
			by := cmp.Or(cmp.Compare(l.maxPriority, best.maxPriority), cmp.Compare(l.count, len(best.allocs)))
			if by == 0 {
				ties++
			}
			if by > 0 || ties > maxVictimTies || len(best.allocs) == 0 {
				break
			}
		}
		if got := pr.chooseVictims(s, l); got != nil && got.better(best) && !pr.evictsForReservation(s, got) {
			best = got
		}
	}
	return best
}

// evictsForReservation reports whether a victim is needed only because of the capacity that other slots have reserved.
// The store does not know about reservations, and would reject the eviction as unnecessary.
func (pr *preemptor) evictsForReservation(s *search, v *victims) bool {
	if len(s.candidateAt(v.pos).reserved) == 0 {
		return false
	}

	for i := range v.allocs {
		node := pr.afterEviction(s, v.pos, slices.Concat(v.allocs[:i], v.allocs[i+1:]))
		node.reserved = nil
		if s.spec.fits(node) {
			return true
		}
	}
	return false
}

// lowerBounds returns the bounds of the nodes on which preemption might place a request.
func (pr *preemptor) lowerBounds(s *search, r *request) (out []lowerBound) {
	if e := s.layout.system[s.spec.group.Name]; e != nil {
		if pos, ok := e.positions[r.index]; ok {
			if l, possible := pr.lowerBoundOn(s, pos); possible {
				out = append(out, l)
			}
		}
		return out
	}
	pr.loadAll()
	for pos := range s.free {
		if l, possible := pr.lowerBoundOn(s, pos); possible {
			out = append(out, l)
		}
	}
	return out
}

// lowerBoundOn computes a node's bound from its resources and static ports. It reports false if they rule the node out.
func (pr *preemptor) lowerBoundOn(s *search, pos int) (l lowerBound, possible bool) {
	if !s.eligible(pos) || len(s.tentative[pos]) > 0 {
		return l, false
	}
	allocs := pr.allocsOn(pos)
	short := deficit(s.class(pos).required, plus(s.free[pos].available, allocs.freeing))
	l = lowerBound{pos: pos, maxPriority: noPriority}
	preemptible := pr.preemptible(s.spec, pos)
	for i, o := range allocs.live {
		if len(s.spec.staticPorts) == 0 {
			break
		}
		if o.holdsPort(s.spec.staticPorts) {
			if i >= len(preemptible) {
				return l, false
			}
			short = deficit(short, o.resources)
			l.maxPriority = max(l.maxPriority, o.priority)
			l.count++
		}
	}
	var freed, largest resources
	for _, o := range preemptible {
		if fitsIn(short, freed) && o.priority > l.maxPriority {
			break
		}
		if len(s.spec.staticPorts) == 0 || !o.holdsPort(s.spec.staticPorts) {
			freed = plus(freed, o.resources)
			largest = maxResources(largest, o.resources)
			l.maxPriority = max(l.maxPriority, o.priority)
		}
	}
	l.count += short.minParts(largest)
	return l, fitsIn(short, freed)
}

// deficit returns the amount by which want exceeds has in each resource.
func deficit(want, has resources) resources {
	return resources{
		CPU: max(0, want.CPU-has.CPU), MemoryMB: max(0, want.MemoryMB-has.MemoryMB),
		DiskMB: max(0, want.DiskMB-has.DiskMB),
	}
}

func maxResources(a, b resources) resources {
	return resources{CPU: max(a.CPU, b.CPU), MemoryMB: max(a.MemoryMB, b.MemoryMB), DiskMB: max(a.DiskMB, b.DiskMB)}
}

// minParts returns the minimum number of parts of the given size that cover r in every resource.
func (r resources) minParts(size resources) int {
	return max(ceilDiv(r.CPU, size.CPU), ceilDiv(r.MemoryMB, size.MemoryMB), ceilDiv(r.DiskMB, size.DiskMB))
}

// ceilDiv returns amount divided by size and rounded up, or 0 if either is not positive.
func ceilDiv(amount, size int) int {
	if amount <= 0 || size <= 0 {
		return 0
	}
	return (amount + size - 1) / size
}

func (a *nodeAlloc) holdsPort(ports []int) bool {
	return slices.ContainsFunc(a.alloc.Ports, func(p state.AllocPort) bool {
		return slices.Contains(ports, p.HostPort)
	})
}

// chooseVictims returns the best victims on one node, or nil if no set suffices.
func (pr *preemptor) chooseVictims(s *search, l lowerBound) *victims {
	preemptible := pr.preemptible(s.spec, l.pos)
	sameRound := func(i int) bool {
		priority := preemptible[i].priority
		return priority <= l.maxPriority || i > 0 && priority == preemptible[i-1].priority
	}
	for n := 0; ; n++ {
		// Consider one more priority level in each round.
		for n < len(preemptible) && sameRound(n) {
			n++
		}
		if pr.suffices(s, l.pos, preemptible[:n]) {
			return pr.smallestSet(s, l, preemptible[:n])
		}
		if n == len(preemptible) {
			return nil
		}
	}
}

// suffices reports whether a request fits on a node once the given allocations have stopped.
func (pr *preemptor) suffices(s *search, pos int, evicted []nodeAlloc) bool {
	return s.spec.fits(pr.afterEviction(s, pos, allocsOf(evicted)))
}

func allocsOf(allocs []nodeAlloc) []*state.Alloc {
	out := make([]*state.Alloc, 0, len(allocs))
	for _, o := range allocs {
		out = append(out, o.alloc)
	}
	return out
}

// victimSearch searches for the smallest sufficient set of a node's allocations.
type victimSearch struct {
	preemptor       *preemptor
	search          *search
	pos             int
	from            []nodeAlloc
	deficit         resources
	interchangeable bool // only resources and priority distinguish allocations
	tries           int
	chosen          []nodeAlloc
	best            *victims
}

// smallestSet returns the best of the smallest sufficient subsets of from, which must suffice as a whole.
func (pr *preemptor) smallestSet(s *search, l lowerBound, from []nodeAlloc) *victims {
	spec := s.spec
	vs := &victimSearch{
		preemptor: pr, search: s, pos: l.pos, from: from,
		deficit:         deficit(s.class(l.pos).required, plus(s.free[l.pos].available, pr.allocsOn(l.pos).freeing)),
		interchangeable: len(spec.staticPorts)+spec.dynamicPorts+spec.cores+len(spec.devices)+len(spec.volumes) == 0,
	}
	var largest resources
	for _, o := range from {
		largest = maxResources(largest, o.resources)
	}
	for size := vs.deficit.minParts(largest); size <= len(from) && vs.best == nil && vs.tries < maxVictimTries; size++ {
		vs.pick(0, size, resources{})
	}
	if vs.best == nil {
		vs.greedy()
	}
	return vs.best
}

// pick tries every set that extends the chosen allocations by remaining more, starting at first.
func (vs *victimSearch) pick(first, remaining int, freed resources) {
	if remaining == 0 {
		if got := vs.current(freed); fitsIn(vs.deficit, freed) && got.better(vs.best) &&
			vs.preemptor.suffices(vs.search, vs.pos, vs.chosen) {
			vs.best = got
		}
		return
	}
	for i := first; i <= len(vs.from)-remaining && vs.tries < maxVictimTries; i++ {
		o := vs.from[i]
		if vs.interchangeable && i > first && o.resources == vs.from[i-1].resources &&
			o.priority == vs.from[i-1].priority {
			continue
		}
		vs.tries++
		vs.chosen = append(vs.chosen, o)
		vs.pick(i+1, remaining-1, plus(freed, o.resources))
		vs.chosen = vs.chosen[:len(vs.chosen)-1]
	}
}

// greedy starts with all allocations and spares those that need not be evicted, highest priority first.
func (vs *victimSearch) greedy() {
	vs.chosen = slices.Clone(vs.from)
	for i := len(vs.chosen) - 1; i >= 0; i-- {
		if fewer := slices.Delete(slices.Clone(vs.chosen), i, i+1); vs.preemptor.suffices(vs.search, vs.pos, fewer) {
			vs.chosen = fewer
		}
	}
	var freed resources
	for _, o := range vs.chosen {
		freed = plus(freed, o.resources)
	}
	vs.best = vs.current(freed)
}

// current returns the chosen allocations as victims.
func (vs *victimSearch) current(freed resources) *victims {
	out := &victims{pos: vs.pos, maxPriority: noPriority, allocs: allocsOf(vs.chosen)}
	for _, o := range vs.chosen {
		out.maxPriority = max(out.maxPriority, o.priority)
		out.prioritySum += o.priority
	}
	excess := deficit(freed, vs.deficit)
	total := &vs.search.fleet.nodes[vs.pos].node.Resources
	out.excess = fraction(excess.CPU, total.CPU) + fraction(excess.MemoryMB, total.MemoryMB) +
		fraction(excess.DiskMB, total.DiskMB)
	return out
}

// changedNodes returns the positions of the nodes on which preemption may have become possible, because the node or the
// priority of a job on it has changed.
func (c Cursor) changedNodes(snap *state.Snapshot, applied bool, f *fleet) map[int]bool {
	out := map[int]bool{}
	add := func(id string) {
		if pos := f.position(id); pos >= 0 {
			out[pos] = true
		}
	}
	nodes := snap.NodesDirtySince(c.index)
	if applied {
		nodes = snap.NodesNewsSince(c.index)
	}
	for id := range nodes {
		add(id)
	}
	for k := range snap.JobsDirtySince(c.index) {
		if j := snap.Job(k.Namespace, k.ID); j == nil || j.JobModifyIndex > c.index {
			for a := range snap.AllocsByJob(k.Namespace, k.ID) {
				add(a.NodeID)
			}
		}
	}
	return out
}

// eachPreempting calls yield with each waiting job that could be placed on one of the nodes by preemption.
func (q requeueSet) eachPreempting(pr *preemptor, positions map[int]bool, yield func(state.JobKey)) {
	nodes := slices.Sorted(maps.Keys(positions))
	q.preempting.Scan(func(k state.JobKey) bool {
		entry := q.get(k)
		for _, blocked := range entry.unplaced {
			if slices.ContainsFunc(nodes, func(pos int) bool {
				allowed := !entry.system || slices.Contains(blocked.nodes, pr.fleet.nodes[pos].node.ID)
				return allowed && pr.wouldFit(blocked.spec, pos)
			}) {
				yield(k)
				return true
			}
		}
		return true
	})
}

// wouldFit reports whether an allocation would fit on a node if all preemptible allocations were evicted.
func (pr *preemptor) wouldFit(spec *groupSpec, pos int) bool {
	n := candidateNode{freeNode: pr.fleet.nodeAt(pos), pos: pos}
	if !n.ready() {
		return false
	}
	allocs := pr.allocsOn(pos)
	available, preemptible := plus(n.available, allocs.freeing), pr.preemptible(spec, pos)
	for _, o := range preemptible {
		available = plus(available, o.resources)
	}
	return fitsIn(spec.resourcesOn(n.node), available) && spec.matchesClass(&n) &&
		spec.fits(pr.simulateEviction(n, spec, allocsOf(preemptible), reservations{}))
}
