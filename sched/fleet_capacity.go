package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// capacity is what is free on the nodes of a fleet while a pass plans. The fleet itself stays as it is: the plan may be
// dropped.
type capacity struct {
	fleet *fleet
	free  []free // on each node of the fleet
	now   int64
	kept  []kept
	given map[int][]given // by place: what has a name and was given away by the pass
	spare [][]candidate   // memory for searches

	ingress func() []state.Port // ports that lead to services on every node; may be nil
}

// given is what an allocation has to itself, with the ports that it asked for by number.
type given struct {
	*names
	static []int
}

// promised is what the pass has given away on a node, or keeps there.
func (c *capacity) promised(pos int) (out names) {
	for _, g := range c.given[pos] {
		out.add(*g.names)
		out.ports = append(out.ports, g.static...)
	}
	for _, k := range c.kept {
		if k.pos == pos {
			out.add(names{k.ports, k.pieces})
		}
	}
	return out
}

func newCapacity(f *fleet, now int64) *capacity {
	return &capacity{fleet: f, free: slices.Clone(f.free), now: now}
}

// site is a node as it is now. It is valid until the next call.
func (s *search) site(pos int) *site {
	s.at = site{vacancy: vacancy{s.fleet.nodes[pos], s.free[pos]}, pos: pos, now: s.now, presence: s.presence,
		slot: s.slot, ends: s.ends, replaces: s.replaces}
	return &s.at
}

// change adds to what is free on a node.
func (c *capacity) change(pos int, r room) {
	f := &c.free[pos]
	f.room = plus(f.room, r)
	f.powers = powersOf(f.room, &c.fleet.nodes[pos].node.Resources)
}

// take gives an allocation its room on a node, and returns the ports, cores and devices that it gets there.
func (c *capacity) take(a *ask, pos int, salt uint64) *names {
	return c.grant(a, pos, c.free[pos].ports, c.free[pos].claims, salt)
}

// pickPorts picks dynamic ports, and avoids ingress ports as long as there are others.
func (c *capacity) pickPorts(taken *state.PortSet, lo, hi int, a *ask, salt uint64) []int {
	static := a.group.Networks[0].ReservedPorts
	if a.dynamic > 0 && c.ingress != nil && len(c.ingress()) > 0 {
		if ports := taken.Pick(lo, hi, a.dynamic, salt, slices.Concat(static, c.ingress())); ports != nil {
			return ports
		}
	}
	return taken.Pick(lo, hi, a.dynamic, salt, static)
}

// grant is take where other ports, cores and devices count as taken than those that are now.
func (c *capacity) grant(a *ask, pos int, ports *state.PortSet, taken *claims, salt uint64) *names {
	n, f := c.fleet.nodes[pos].node, &c.free[pos]
	c.change(pos, minus(room{}, a.on(n)))
	f.addrs -= a.addresses()
	if a.dynamic+len(a.static)+a.cores+len(a.devices) == 0 {
		return nil
	}
	got := &names{}
	if a.dynamic+len(a.static) > 0 {
		lo, hi := dynamicRange(n)
		got.ports = c.pickPorts(ports, lo, hi, a, salt)
		f.ports = f.ports.With(append(slices.Clone(a.static), got.ports...)...)
	}
	got.pieces, _ = choosePieces(a, n, taken)
	f.claims = f.claims.with(&n.Resources, got.pieces)
	if c.given == nil {
		c.given = map[int][]given{}
	}
	c.given[pos] = append(c.given[pos], given{got, a.static})
	return got
}

// giveBack undoes take.
func (c *capacity) giveBack(a *ask, pos int, had *names) {
	f := &c.free[pos]
	c.change(pos, a.on(c.fleet.nodes[pos].node))
	f.addrs += a.addresses()
	if had != nil {
		c.given[pos] = slices.DeleteFunc(c.given[pos], func(g given) bool { return g.names == had })
		f.ports = f.ports.Without(a.static...).Without(had.ports...)
		f.claims = f.claims.without(had.pieces)
	}
}

// choosePieces picks the lowest free cores for an allocation, and the first free devices of the kind that it prefers.
func choosePieces(a *ask, n *state.Node, taken *claims) (p pieces, ok bool) {
	if a.cores > 0 {
		free := taken.freeCores(&n.Resources)
		if len(free) < a.cores {
			return p, false
		}
		p.cores = slices.Clone(free[:a.cores])
	}
	if len(a.devices) > 0 {
		p.devices, _, ok = findDevices(a.devices, &n.Resources, taken)
		return p, ok
	}
	return p, true
}

// without is the node once an allocation on it has ended.
func (n *site) without(gone *state.Alloc) *site {
	after := *n
	after.room = plus(n.room, heldBy(&gone.Resources))
	after.ports = n.ports.Without(portsOf(gone)...)
	after.claims = n.claims.without(piecesOf(&gone.Resources))
	after.addrs += addressesOf(gone)
	after.slot = gone.Index + 1
	after.ends = append(slices.Clip(n.ends), gone)
	after.replaces = gone
	return &after
}

// exchange keeps the place of an allocation that is ending for the one that replaces it there: no other one of the job
// may count on it. Other jobs see what is free now, see release.
func (s *search) exchange(pos int, gone *state.Alloc) {
	f := &s.free[pos]
	a := s.ask
	n := s.fleet.nodes[pos].node
	more := minus(a.on(n), heldBy(&gone.Resources))
	k := kept{
		pos: pos, addrs: max(0, a.addresses()-addressesOf(gone)),
		ports: slices.DeleteFunc(slices.Clone(a.static), f.ports.Has),
		room:  room{CPU: max(0, more.CPU), MemoryMB: max(0, more.MemoryMB), DiskMB: max(0, more.DiskMB)},
	}
	next, _ := choosePieces(a, n, f.claims.without(piecesOf(&gone.Resources)))
	k.pieces.cores = slices.DeleteFunc(next.cores, f.claims.hasCore)
	k.pieces.devices = slices.DeleteFunc(next.devices, f.claims.hasDevice)
	s.change(pos, minus(room{}, k.room))
	f.ports, f.claims = f.ports.With(k.ports...), f.claims.with(&n.Resources, k.pieces)
	f.addrs -= k.addrs
	s.kept = append(s.kept, k)
	s.presence.quota.keep(a, n, gone)
}

// keeps reports whether room on a node is kept for one that comes when another has ended.
func (c *capacity) keeps(pos int) bool {
	return slices.ContainsFunc(c.kept, func(k kept) bool { return k.pos == pos })
}

// kept is what a new allocation needs beyond what the one that it replaces holds.
type kept struct {
	pos    int
	room   room
	ports  []int
	pieces pieces
	addrs  int32
}

// release ends all exchanges.
func (c *capacity) release() {
	for _, k := range c.kept {
		f := &c.free[k.pos]
		c.change(k.pos, k.room)
		f.ports, f.claims = f.ports.Without(k.ports...), f.claims.without(k.pieces)
		f.addrs += k.addrs
	}
	c.kept = nil
}

func portsOf(a *state.Alloc) []int {
	out := make([]int, 0, len(a.Ports))
	for _, p := range a.Ports {
		out = append(out, p.HostPort)
	}
	return out
}
