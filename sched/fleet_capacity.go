package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// capacity tracks the free resources of a fleet during a pass. The fleet itself is not modified, because the plan may
// be discarded.
type capacity struct {
	fleet    *fleet
	free     []freeResources // by node position
	now      int64
	reserves []reserve
	assigned map[int][]assignment // ports, cores and devices assigned in this pass, by position
	spare    [][]scoredNode       // reusable buffers for searches

	ingress func() []state.Port // returns the ingress ports of all nodes; may be nil
}

// assignment holds an allocation's reservations and its static ports.
type assignment struct {
	*reservations
	static []int
}

// reservedOn returns the ports, cores and devices that the pass has assigned or set aside on a node.
func (c *capacity) reservedOn(pos int) (out reservations) {
	for _, g := range c.assigned[pos] {
		out.add(*g.reservations)
		out.ports = append(out.ports, g.static...)
	}
	for _, k := range c.reserves {
		if k.pos == pos {
			out.add(reservations{k.ports, k.hardware})
		}
	}
	return out
}

func newCapacity(f *fleet, now int64) *capacity {
	return &capacity{fleet: f, free: slices.Clone(f.free), now: now}
}

// candidateAt returns the current state of a node. The result is valid until the next call.
func (s *search) candidateAt(pos int) *candidateNode {
	s.current = candidateNode{freeNode: freeNode{s.fleet.nodes[pos], s.free[pos]}, pos: pos,
		layout: s.layout,
		slot:   s.slot, stopped: s.stopped, replaces: s.replaces}
	return &s.current
}

// addFree adds r to a node's free resources.
func (c *capacity) addFree(pos int, r resources) {
	f := &c.free[pos]
	f.available = plus(f.available, r)
	f.powers = powersOf(f.available, &c.fleet.nodes[pos].node.Resources)
}

// allocate reserves an allocation's resources on a node and returns the ports, cores and devices assigned to it.
func (c *capacity) allocate(spec *groupSpec, pos int, salt uint64) *reservations {
	return c.allocateAvoiding(spec, pos, c.free[pos].ports, c.free[pos].claims, salt)
}

// pickPorts picks dynamic ports, and avoids ingress ports as long as there are others.
func (c *capacity) pickPorts(taken *state.PortSet, lo, hi int, spec *groupSpec, salt uint64) []int {
	static := spec.group.Networks[0].ReservedPorts
	if spec.dynamicPorts > 0 && c.ingress != nil && len(c.ingress()) > 0 {
		if ports := taken.Pick(lo, hi, spec.dynamicPorts, salt, slices.Concat(static, c.ingress())); ports != nil {
			return ports
		}
	}
	return taken.Pick(lo, hi, spec.dynamicPorts, salt, static)
}

// allocateAvoiding is like allocate, but treats the given ports, cores and devices as taken instead of the current
// ones.
func (c *capacity) allocateAvoiding(spec *groupSpec, pos int, ports *state.PortSet, taken *claims,
	salt uint64) *reservations {
	n, f := c.fleet.nodes[pos].node, &c.free[pos]
	c.addFree(pos, minus(resources{}, spec.resourcesOn(n)))
	f.addrs -= spec.addresses()
	if spec.dynamicPorts+len(spec.staticPorts)+spec.cores+len(spec.devices) == 0 {
		return nil
	}
	got := &reservations{}
	if spec.dynamicPorts+len(spec.staticPorts) > 0 {
		lo, hi := dynamicRange(n)
		got.ports = c.pickPorts(ports, lo, hi, spec, salt)
		f.ports = f.ports.With(append(slices.Clone(spec.staticPorts), got.ports...)...)
	}
	got.hardware, _ = chooseCoresAndDevices(spec, n, taken)
	f.claims = f.claims.with(&n.Resources, got.hardware)
	if c.assigned == nil {
		c.assigned = map[int][]assignment{}
	}
	c.assigned[pos] = append(c.assigned[pos], assignment{got, spec.staticPorts})
	return got
}

// deallocate undoes allocate.
func (c *capacity) deallocate(spec *groupSpec, pos int, had *reservations) {
	f := &c.free[pos]
	c.addFree(pos, spec.resourcesOn(c.fleet.nodes[pos].node))
	f.addrs += spec.addresses()
	if had != nil {
		c.assigned[pos] = slices.DeleteFunc(c.assigned[pos], func(g assignment) bool { return g.reservations == had })
		f.ports = f.ports.Without(spec.staticPorts...).Without(had.ports...)
		f.claims = f.claims.without(had.hardware)
	}
}

// chooseCoresAndDevices picks the lowest free cores and the first free instances of the preferred devices.
func chooseCoresAndDevices(spec *groupSpec, n *state.Node, taken *claims) (p coresAndDevices, ok bool) {
	if spec.cores > 0 {
		free := taken.freeCores(&n.Resources)
		if len(free) < spec.cores {
			return p, false
		}
		p.cores = slices.Clone(free[:spec.cores])
	}
	if len(spec.devices) > 0 {
		p.devices, _, ok = findDevices(spec.devices, &n.Resources, taken)
		return p, ok
	}
	return p, true
}

// without returns the node as it will be after an allocation has stopped.
func (n *candidateNode) without(old *state.Alloc) *candidateNode {
	after := *n
	after.available = plus(n.available, allocResources(&old.Resources))
	after.ports = n.ports.Without(portsOf(old)...)
	after.claims = n.claims.without(coresAndDevicesOf(&old.Resources))
	after.addrs += addressesOf(old)
	after.slot = old.Index + 1
	after.stopped = append(slices.Clip(n.stopped), old)
	after.replaces = old
	return &after
}

// reserveForReplacement sets aside the resources of a stopping allocation for its replacement on the same node, so that
// no other allocation of the job relies on them. Other jobs see what is actually free, see releaseReserves.
func (s *search) reserveForReplacement(pos int, old *state.Alloc) {
	f := &s.free[pos]
	spec := s.spec
	n := s.fleet.nodes[pos].node
	k := reserve{
		pos: pos, addrs: max(0, spec.addresses()-addressesOf(old)),
		ports:     slices.DeleteFunc(slices.Clone(spec.staticPorts), f.ports.Has),
		resources: deficit(spec.resourcesOn(n), allocResources(&old.Resources)),
	}
	next, _ := chooseCoresAndDevices(spec, n, f.claims.without(coresAndDevicesOf(&old.Resources)))
	k.hardware.cores = slices.DeleteFunc(next.cores, f.claims.hasCore)
	k.hardware.devices = slices.DeleteFunc(next.devices, f.claims.hasDevice)
	s.addFree(pos, minus(resources{}, k.resources))
	f.ports, f.claims = f.ports.With(k.ports...), f.claims.with(&n.Resources, k.hardware)
	f.addrs -= k.addrs
	s.reserves = append(s.reserves, k)
	s.layout.quota.reserve(spec, n, old)
}

// hasReserve reports whether resources on a node are set aside for a replacement.
func (c *capacity) hasReserve(pos int) bool {
	return slices.ContainsFunc(c.reserves, func(k reserve) bool { return k.pos == pos })
}

// reserve is what a replacement needs in addition to the resources of its predecessor.
type reserve struct {
	pos       int
	resources resources
	ports     []int
	hardware  coresAndDevices
	addrs     int32
}

// releaseReserves undoes all calls of reserveForReplacement.
func (c *capacity) releaseReserves() {
	for _, k := range c.reserves {
		f := &c.free[k.pos]
		c.addFree(k.pos, k.resources)
		f.ports, f.claims = f.ports.Without(k.ports...), f.claims.without(k.hardware)
		f.addrs += k.addrs
	}
	c.reserves = nil
}

func portsOf(a *state.Alloc) []int {
	out := make([]int, 0, len(a.Ports))
	for _, p := range a.Ports {
		out = append(out, p.HostPort)
	}
	return out
}
