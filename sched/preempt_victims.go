package sched

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// Bounds of a search for prey. What they leave out may make a choice worse, never wrong.
const (
	maxPreyTries = 2000 // steps on one node until what is found without choosing is good enough
	maxPreyTies  = 100  // nodes that are looked at for a better one of as many
)

// noPriority is less than any.
const noPriority = -1

// lead is what is plain about a node: what has to end there has at least this top and this count.
type lead struct{ pos, top, count int }

// find chooses the node on which the least is lost for a request, nil when none will do.
func (h *hunt) find(s *search, r *request) (best *prey) {
	if s.presence.quota.exhausted(s.ask, s.replaces) {
		return nil
	}
	s.slot = r.index + 1
	leads := h.leads(s, r)
	slices.SortFunc(leads, func(a, b lead) int {
		return cmp.Or(cmp.Compare(a.top, b.top), cmp.Compare(a.count, b.count), cmp.Compare(a.pos, b.pos))
	})
	ties := 0
	for _, l := range leads {
		if best != nil {
			by := cmp.Or(cmp.Compare(l.top, best.top), cmp.Compare(l.count, len(best.ends)))
			if by == 0 {
				ties++
			}
			if by > 0 || ties > maxPreyTies || len(best.ends) == 0 {
				break
			}
		}
		if got := h.stalk(s, l); got != nil && got.better(best) {
			best = got
		}
	}
	return best
}

// leads are the nodes that a request may go to, if enough ends there.
func (h *hunt) leads(s *search, r *request) (out []lead) {
	if e := s.presence.every[s.ask.group.Name]; e != nil {
		if pos, there := e.at[r.index]; there {
			if l, good := h.lead(s, pos); good {
				out = append(out, l)
			}
		}
		return out
	}
	h.survey()
	for pos := range s.free {
		if l, good := h.lead(s, pos); good {
			out = append(out, l)
		}
	}
	return out
}

// lead looks at a node by its room and the ports asked for by number. It reports false when that rules it out.
func (h *hunt) lead(s *search, pos int) (l lead, good bool) {
	if !s.open(pos) || s.fleet.nodes[pos].node.Level < 3 || s.keeps(pos) {
		return l, false
	}
	t := h.on(pos)
	short := lacking(s.class(pos).want, plus(s.free[pos].room, t.leaves))
	l = lead{pos: pos, top: noPriority}
	may := h.below(s.ask, pos)
	for i, o := range t.live {
		if len(s.ask.static) == 0 {
			break
		}
		if o.holdsPort(s.ask.static) {
			if i >= len(may) {
				return l, false
			}
			short = lacking(short, o.room)
			l.top = max(l.top, o.priority)
			l.count = l.count + 1
		}
	}
	var freed, most room
	for _, o := range may {
		if within(short, freed) && o.priority > l.top {
			break
		}
		if len(s.ask.static) == 0 || !o.holdsPort(s.ask.static) {
			freed = plus(freed, o.room)
			most = larger(most, o.room)
			l.top = max(l.top, o.priority)
		}
	}
	l.count += short.inParts(most)
	return l, within(short, freed)
}

// lacking is what of an amount another one does not have.
func lacking(want, has room) room {
	return room{
		CPU: max(0, want.CPU-has.CPU), MemoryMB: max(0, want.MemoryMB-has.MemoryMB),
		DiskMB: max(0, want.DiskMB-has.DiskMB),
	}
}

func larger(a, b room) room {
	return room{CPU: max(a.CPU, b.CPU), MemoryMB: max(a.MemoryMB, b.MemoryMB), DiskMB: max(a.DiskMB, b.DiskMB)}
}

// inParts is how many of a size it takes at least to make an amount of everything.
func (r room) inParts(size room) int {
	return max(parts(r.CPU, size.CPU), parts(r.MemoryMB, size.MemoryMB), parts(r.DiskMB, size.DiskMB))
}

// parts is how many of a size it takes at least to make an amount.
func parts(amount, size int) int {
	if amount <= 0 || size <= 0 {
		return 0
	}
	return (amount + size - 1) / size
}

func (t *tenant) holdsPort(of []int) bool {
	return slices.ContainsFunc(t.alloc.Ports, func(p state.AllocPort) bool { return slices.Contains(of, p.HostPort) })
}

// stalk chooses what has to end on a node, nil when nothing would do.
func (h *hunt) stalk(s *search, l lead) *prey {
	may := h.below(s.ask, l.pos)
	for n := 0; ; n++ {
		for n < len(may) && (may[n].priority <= l.top || n > 0 && may[n].priority == may[n-1].priority) {
			n++
		}
		if h.suffices(s, l.pos, may[:n]) {
			return h.choose(s, l, may[:n])
		}
		if n == len(may) {
			return nil
		}
	}
}

// suffices reports whether a request fits on a node once some of its allocations have ended.
func (h *hunt) suffices(s *search, pos int, ends []tenant) bool {
	return s.ask.fits(h.cleared(s, pos, allocsOf(ends)))
}

func allocsOf(some []tenant) []*state.Alloc {
	out := make([]*state.Alloc, 0, len(some))
	for _, o := range some {
		out = append(out, o.alloc)
	}
	return out
}

// choice is the search for the smallest set of a node's allocations that suffices.
type choice struct {
	hunt   *hunt
	search *search
	pos    int
	from   []tenant
	short  room
	alike  bool // allocations differ in nothing but their room and priority
	tries  int
	chosen []tenant
	best   *prey
}

// choose finds the best of the smallest sets, given that all together suffice.
func (h *hunt) choose(s *search, l lead, from []tenant) *prey {
	a := s.ask
	c := &choice{
		hunt: h, search: s, pos: l.pos, from: from,
		short: lacking(s.class(l.pos).want, plus(s.free[l.pos].room, h.on(l.pos).leaves)),
		alike: len(a.static)+a.dynamic+a.cores+len(a.devices)+len(a.volumes) == 0,
	}
	var most room
	for _, o := range from {
		most = larger(most, o.room)
	}
	for size := c.short.inParts(most); size <= len(from) && c.best == nil && c.tries < maxPreyTries; size++ {
		c.pick(0, size, room{})
	}
	if c.best == nil {
		c.spare()
	}
	return c.best
}

// pick tries all sets that add so many allocations to those chosen.
func (c *choice) pick(first, more int, freed room) {
	if more == 0 {
		if got := c.prey(freed); within(c.short, freed) && got.better(c.best) &&
			c.hunt.suffices(c.search, c.pos, c.chosen) {
			c.best = got
		}
		return
	}
	for i := first; i <= len(c.from)-more && c.tries < maxPreyTries; i++ {
		o := c.from[i]
		if c.alike && i > first && o.room == c.from[i-1].room && o.priority == c.from[i-1].priority {
			continue
		}
		c.tries++
		c.chosen = append(c.chosen, o)
		c.pick(i+1, more-1, plus(freed, o.room))
		c.chosen = c.chosen[:len(c.chosen)-1]
	}
}

// spare takes all there is and leaves out what need not end, the most important first.
func (c *choice) spare() {
	c.chosen = slices.Clone(c.from)
	for i := len(c.chosen) - 1; i >= 0; i-- {
		if fewer := slices.Delete(slices.Clone(c.chosen), i, i+1); c.hunt.suffices(c.search, c.pos, fewer) {
			c.chosen = fewer
		}
	}
	var freed room
	for _, o := range c.chosen {
		freed = plus(freed, o.room)
	}
	c.best = c.prey(freed)
}

// prey is what is chosen now.
func (c *choice) prey(freed room) *prey {
	out := &prey{pos: c.pos, top: noPriority, ends: allocsOf(c.chosen)}
	for _, o := range c.chosen {
		out.top = max(out.top, o.priority)
		out.sum = out.sum + o.priority
	}
	over := lacking(freed, c.short)
	of := &c.search.fleet.nodes[c.pos].node.Resources
	out.excess = share(over.CPU, of.CPU) + share(over.MemoryMB, of.MemoryMB) + share(over.DiskMB, of.DiskMB)
	return out
}

// touched are the places of nodes on which others may make way now who could not before: something has changed there,
// or a job that runs there has another priority.
func (c Cursor) touched(snap *state.Snapshot, met bool, f *fleet) map[int]bool {
	out := map[int]bool{}
	note := func(id string) {
		if pos := f.position(id); pos >= 0 {
			out[pos] = true
		}
	}
	nodes := snap.NodesDirtySince(c.index)
	if met {
		nodes = snap.NodesNewsSince(c.index)
	}
	for id := range nodes {
		note(id)
	}
	for k := range snap.JobsDirtySince(c.index) {
		if j := snap.Job(k.Namespace, k.ID); j == nil || j.JobModifyIndex > c.index {
			for a := range snap.AllocsByJob(k.Namespace, k.ID) {
				note(a.NodeID)
			}
		}
	}
	return out
}

// eachHunter calls yield with the jobs that may preempt and would find room on one of some nodes.
func (a agenda) eachHunter(h *hunt, places map[int]bool, now int64, yield func(state.JobKey)) {
	nodes := slices.Sorted(maps.Keys(places))
	a.hunters.Scan(func(k state.JobKey) bool {
		m := a.get(k)
		for _, w := range m.unplaced {
			if slices.ContainsFunc(nodes, func(pos int) bool {
				home := !m.every || slices.Contains(w.homes, h.fleet.nodes[pos].node.ID)
				return home && h.wouldFit(w.ask, pos, now)
			}) {
				yield(k)
				return true
			}
		}
		return true
	})
}

// wouldFit reports whether a node could take an allocation if all that may make way for it did.
func (h *hunt) wouldFit(a *ask, pos int, now int64) bool {
	n := site{vacancy: h.fleet.vacancy(pos), pos: pos, now: now}
	if !n.ready() || n.node.Level < 3 {
		return false
	}
	t := h.on(pos)
	room, may := plus(n.room, t.leaves), h.below(a, pos)
	for _, o := range may {
		room = plus(room, o.room)
	}
	return within(a.on(n.node), room) && a.suits(&n) && a.fits(h.clear(n, a, allocsOf(may), names{}))
}
