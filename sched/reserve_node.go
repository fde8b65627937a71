package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// footprint is what allocations occupy on a node.
type footprint struct {
	resources
	addrs    int32
	ports    []int
	hardware coresAndDevices
}

func footprintOf(a *state.Alloc) footprint {
	return footprint{allocResources(&a.Resources), addressesOf(a), portsOf(a), coresAndDevicesOf(&a.Resources)}
}

func (f footprint) empty() bool {
	return f.resources == resources{} && f.addrs == 0 && len(f.ports) == 0 && f.hardware.empty()
}

func (f footprint) plus(o footprint) footprint {
	return footprint{
		plus(f.resources, o.resources), f.addrs + o.addrs, slices.Concat(f.ports, o.ports),
		coresAndDevices{
			slices.Concat(f.hardware.cores, o.hardware.cores), slices.Concat(f.hardware.devices, o.hardware.devices),
		},
	}
}

// beyond returns the part of f that o does not cover.
func (f footprint) beyond(o footprint) footprint {
	return footprint{
		deficit(f.resources, o.resources), max(0, f.addrs-o.addrs), difference(f.ports, o.ports),
		coresAndDevices{
			difference(f.hardware.cores, o.hardware.cores), difference(f.hardware.devices, o.hardware.devices),
		},
	}
}

// lacks returns what a version needs on a node in addition to f. It reports false if too many of the node's cores or
// devices are taken.
func (f footprint) lacks(spec *groupSpec, n *state.Node, taken *claims) (more footprint, ok bool) {
	more = footprint{resources: spec.resourcesOn(n), addrs: spec.addresses(), ports: spec.staticPorts}.beyond(f)
	ok = true

	if missing := spec.cores - len(f.hardware.cores); missing > 0 {
		free := difference(taken.freeCores(&n.Resources), f.hardware.cores)
		more.hardware.cores, ok = free[:min(missing, len(free))], missing <= len(free)
	}

	if len(spec.devices) > 0 && !f.hasDevicesFor(spec, n) {
		ids, _, found := findDevices(spec.devices, &n.Resources, taken.without(f.hardware))
		more.hardware.devices, ok = difference(ids, f.hardware.devices), ok && found
	}
	return more, ok
}

// hasDevicesFor reports whether the devices of f satisfy a version.
func (f footprint) hasDevicesFor(spec *groupSpec, n *state.Node) bool {
	var others coresAndDevices
	for _, d := range n.Resources.Devices {
		for _, instance := range d.Instances {
			if !slices.Contains(f.hardware.devices, instance.ID) {
				others.devices = append(others.devices, instance.ID)
			}
		}
	}

	_, _, found := findDevices(spec.devices, &n.Resources, (*claims)(nil).with(&n.Resources, others))
	return found
}

// usedBy returns the part of f that any of the versions would use again.
func (f footprint) usedBy(versions []*groupSpec, n *state.Node) (used footprint) {
	var most resources
	for _, spec := range versions {
		most = maxResources(most, spec.resourcesOn(n))
		used.addrs = max(used.addrs, min(f.addrs, spec.addresses()))
		used.ports = append(used.ports, difference(spec.staticPorts, difference(spec.staticPorts, f.ports))...)
		if cores := min(spec.cores, len(f.hardware.cores)); cores > len(used.hardware.cores) {
			used.hardware.cores = f.hardware.cores[:cores]
		}
		if len(spec.devices) > 0 {
			used.hardware.devices = f.hardware.devices
		}
	}

	used.resources = minus(most, deficit(most, f.resources))
	return used
}

// has reports whether the CPU, memory, ports, cores and devices of f are free.
func (v *freeNode) has(f footprint) bool {
	return f.CPU <= max(0, v.available.CPU) && f.MemoryMB <= max(0, v.available.MemoryMB) &&
		!slices.ContainsFunc(f.ports, v.ports.Has) && !slices.ContainsFunc(f.hardware.cores, v.claims.hasCore) &&
		!slices.ContainsFunc(f.hardware.devices, v.claims.hasDevice)
}

// take subtracts f from the free resources, and returns what it has subtracted. It takes no more disk space and
// addresses than are left: a slot may inherit the former, and a node may have none of the latter.
func (v *freeNode) take(f footprint) footprint {
	f.DiskMB, f.addrs = min(f.DiskMB, max(0, v.available.DiskMB)), min(f.addrs, max(0, v.addrs))
	v.available, v.addrs = minus(v.available, f.resources), v.addrs-f.addrs
	v.ports, v.claims = v.ports.With(f.ports...), v.claims.with(&v.node.Resources, f.hardware)
	return f
}

// grant is the part of a node's free resources that a reservation gets.
type grant struct {
	*slotReservation
	versions []*groupSpec
	held     footprint // by its holders
	footprint
	owed footprint // what its slot had before and is not free now
}

// grants divides the free resources of a node among its reservations, as the allocations of spec see them. Each slot
// first gets what it had, and then what a larger version needs if all of that is free. The grants therefore always fit
// together, and no reservation can keep another from being used.
func (n *candidateNode) grants(spec *groupSpec) []grant {
	left, vacated := n.freeNode, n.vacated
	all := make([]grant, len(n.reserved))
	for i, r := range n.reserved {
		all[i] = grant{slotReservation: r, versions: r.versionsAgainst(spec)}
		for _, h := range r.holders {
			if slices.Contains(n.vacated, h.alloc) {
				vacated = difference(vacated, []*state.Alloc{h.alloc})
			} else {
				all[i].held = all[i].held.plus(h.footprint)
			}
		}
	}
	for _, a := range vacated { // it would stop for spec, and not to let other slots grow
		left.take(footprintOf(a))
	}

	for i := range all {
		g := &all[i]
		if had := g.previous.usedBy(g.versions, n.node).beyond(g.held); left.has(had) {
			g.footprint = left.take(had)
		} else {
			g.owed = had
		}
	}

	for i := range all {
		all[i].grow(&left)
	}
	return all
}

// keepsFallbackFrom reports whether the allocations of spec must leave room for the fallback. A rollback also frees
// what the job's own groups have taken, and they may need that to complete the deployment. It does not free what they
// take for the fallback itself, with which an empty slot is healed first.
func (r *slotReservation) keepsFallbackFrom(spec *groupSpec) bool {
	if r.fallback == nil {
		return false
	}

	isOwn := spec != nil && keyOf(spec.job) == r.slot.job
	return !isOwn || (r.next != nil && spec.job.Version == r.fallback.job.Version)
}

// versionsAgainst returns the versions whose needs the allocations of spec must respect.
func (r *slotReservation) versionsAgainst(spec *groupSpec) (versions []*groupSpec) {
	if r.keepsFallbackFrom(spec) {
		versions = append(versions, r.fallback)
	}
	if r.next != nil {
		versions = append(versions, r.next)
	}
	return versions
}

// grow extends a grant to each of its versions that fits. If none does, only a slot that is tied to the node keeps it.
func (g *grant) grow(left *freeNode) {
	useful := g.tied
	for _, spec := range g.versions {
		if more, ok := g.held.plus(g.footprint).lacks(spec, left.node, left.claims); ok && left.has(more) {
			g.footprint, g.owed, useful = g.footprint.plus(left.take(more)), footprint{}, true
		}
	}

	if !useful {
		g.footprint, g.owed = footprint{}, footprint{}
	}
}

// withheld returns the grants that the allocation being placed may not use.
func (n *candidateNode) withheld(spec *groupSpec) []grant {
	all := n.grants(spec)
	others := slices.DeleteFunc(all, func(g grant) bool { return g.isFor(spec, n.slot-1) })

	// Whatever becomes free goes first to the slots that have lost capacity. Between those, the grants decide.
	if len(others) == len(all) {
		for i := range others {
			others[i].footprint = others[i].footprint.plus(others[i].owed)
		}
	}
	return others
}

// unreserved returns the node without the capacity that is reserved for other slots. spec may be nil.
func (n *candidateNode) unreserved(spec *groupSpec) *candidateNode {
	if len(n.reserved) == 0 {
		return n
	}

	rest := *n
	rest.reserved = nil
	for _, g := range n.withheld(spec) {
		rest.take(g.footprint)
	}

	// Only a node that has shrunk has less than nothing.
	rest.available = maxResources(rest.available, minus(resources{}, deficit(resources{}, n.available)))
	return &rest
}
