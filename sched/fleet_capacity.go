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
	assigned map[int][]assignment // ports, cores and devices assigned in this pass, by position
	spare    [][]scoredNode       // reusable buffers for searches

	reserved     reservationSet
	ownsReserved bool              // reserved is no longer the fleet's
	tentative    map[int][]slotKey // by position, see search.reserve

	ingress func() []state.Port // returns the ingress ports of all nodes; may be nil
}

// assignment holds an allocation's reservations and its static ports.
type assignment struct {
	*reservations
	static []int
}

// reservedOn returns the ports, cores and devices that the pass has assigned on a node.
func (c *capacity) reservedOn(pos int) (out reservations) {
	for _, g := range c.assigned[pos] {
		out.add(*g.reservations)
		out.ports = append(out.ports, g.static...)
	}
	return out
}

func newCapacity(f *fleet, now int64) *capacity {
	return &capacity{fleet: f, free: slices.Clone(f.free), now: now, reserved: f.reserved.reservationSet}
}

// candidateAt returns the current state of a node. The result is valid until the next call.
func (s *search) candidateAt(pos int) *candidateNode {
	s.current = candidateNode{freeNode: freeNode{s.fleet.nodes[pos], s.free[pos]}, pos: pos,
		layout: s.layout,
		slot:   s.slot, stopped: s.stopped, replaces: s.replaces}
	if len(s.reserved.byNode) > 0 {
		s.current.reserved = s.reserved.byNode[s.current.node.ID]
	}
	return &s.current
}

// addFree adds r to a node's free resources.
func (c *capacity) addFree(pos int, r resources) {
	f := &c.free[pos]
	f.available = plus(f.available, r)
	f.powers = powersOf(f.available, &c.fleet.nodes[pos].node.Resources)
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

// allocateAvoiding takes an allocation's resources on a node, and returns the ports, cores and devices assigned to it.
// It treats the given ones as taken.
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

// deallocate undoes allocateAvoiding.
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
	after.vacated = append(slices.Clip(n.vacated), old)
	after.replaces = old
	return &after
}

func portsOf(a *state.Alloc) []int {
	out := make([]int, 0, len(a.Ports))
	for _, p := range a.Ports {
		out = append(out, p.HostPort)
	}
	return out
}
