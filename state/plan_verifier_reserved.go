package state

import (
	"fmt"
	"slices"
)

// assignment lists the specific ports, cores and devices that a plan assigns to one allocation.
type assignment struct {
	ports   []int
	cores   []int
	devices []string
}

// columnWidths is the number of entries that one allocation takes in each column of a record.
type columnWidths struct{ ports, cores, devices int }

func columnWidthsOf(g *TaskGroup) columnWidths {
	return columnWidths{ports: len(dynamicPorts(g)), cores: g.CoreCount(), devices: g.DeviceCount()}
}

// check verifies that the lengths of a record's columns match what its group requests.
func (w columnWidths) check(rec *PlanRecord, placed int) string {
	switch {
	case len(rec.Ports) != placed*w.ports:
		return "dynamic ports do not match the group"
	case len(rec.Cores) != placed*w.cores:
		return "cores do not match the group"
	case len(rec.Devices) != placed*w.devices:
		return "devices do not match the group"
	}
	return ""
}

// nextAssignment returns the assignment of the record's next placement.
func (v *planVerifier) nextAssignment(rec *PlanRecord) assignment {
	w, n := columnWidthsOf(v.group), v.verified
	v.verified++
	return assignment{
		ports:   rec.Ports[n*w.ports : (n+1)*w.ports],
		cores:   rec.Cores[n*w.cores : (n+1)*w.cores],
		devices: rec.Devices[n*w.devices : (n+1)*w.devices],
	}
}

// resourcesOn returns the resources that an allocation of the current group will hold on a node.
func (v *planVerifier) resourcesOn(n *Node, g assignment) (request AllocResources, reason string) {
	if n.Resources.MHzPerCore <= 0 && v.group.CountsCores() {
		return request, "cpu: requires cores, but the node does not report their speed"
	}
	if v.scaled && n.Level < 4 {
		return request, "the node's agent is too old for vertical scaling"
	}
	request = v.group.ResourcesOn(&n.Resources)
	if !v.tx.next.MemoryOversubscription(PoolOf(v.job.NodePool)) {
		request.MemoryMaxMB = 0
	}
	if len(g.cores) > 0 {
		request.Cores = slices.Clone(g.cores)
	}
	from := 0
	for _, rq := range v.group.DeviceRequests() {
		ids := g.devices[from : from+rq.Count]
		from += rq.Count
		d, reason := matchDevice(&n.Resources, rq, ids)
		if reason != "" {
			return request, reason
		}
		request.Devices = append(request.Devices, AllocDevice{Vendor: d.Vendor, Type: d.Type, Name: d.Name,
			IDs: slices.Clone(ids)})
	}
	return request, ""
}

// matchDevice returns the node's device that the instances assigned to a request belong to.
func matchDevice(resources *NodeResources, rq RequestedDevice, ids []string) (*NodeDevice, string) {
	var kind *NodeDevice
	for _, id := range ids {
		d, instance := resources.Device(id)
		switch {
		case d == nil:
			return nil, fmt.Sprintf("device %q is not on the node", truncate(id, maxNameBytes))
		case !instance.Healthy:
			return nil, fmt.Sprintf("device %q is not healthy", id)
		case !rq.Matches(d):
			return nil, fmt.Sprintf("device %q is a %s, not a %s", id, d.ID(), rq.Name)
		case kind != nil && kind != d:
			return nil, fmt.Sprintf("device %q is a %s, the allocation has a %s for the same request",
				id, d.ID(), kind.ID())
		}
		kind = d
	}
	if kind == nil {
		return nil, fmt.Sprintf("device %q is requested without a count", rq.Name)
	}
	return kind, ""
}

// checkReserved verifies that an allocation's cores and devices exist on the node and are free.
func (v *planVerifier) checkReserved(n *Node, request *AllocResources, stopping []*Alloc) string {
	if len(request.Cores) == 0 && len(request.Devices) == 0 {
		return ""
	}
	resources, taken := &n.Resources, v.reservedOn(n.ID, stopping)
	for i, core := range request.Cores {
		if _, ok := slices.BinarySearch(resources.Cores, core); !ok {
			return fmt.Sprintf("core %d is not reservable on the node", core)
		}
		if holder, taken := taken.cores[core]; taken {
			return fmt.Sprintf("core %d is held by %s", core, holder)
		}
		if slices.Contains(request.Cores[:i], core) {
			return fmt.Sprintf("core %d is assigned twice", core)
		}
	}
	seen := map[string]bool{}
	for _, d := range request.Devices {
		for _, id := range d.IDs {
			if kind, _ := resources.Device(id); kind.Shared {
				continue
			}
			if holder, taken := taken.devices[id]; taken {
				return fmt.Sprintf("device %q is held by %s", id, holder)
			}
			if seen[id] {
				return fmt.Sprintf("device %q is assigned twice", id)
			}
			seen[id] = true
		}
	}
	return ""
}

// reservations lists the cores and devices in use on a node.
type reservations struct {
	cores   map[int]string    // core → allocation ID
	devices map[string]string // instance → ID of one allocation that uses it
}

func (v *planVerifier) reservedOn(nodeID string, stopping []*Alloc) reservations {
	out := reservations{cores: map[int]string{}, devices: map[string]string{}}
	if v.tx.next.HeldOn(nodeID).Named == 0 {
		return out
	}
	for a := range v.tx.next.AllocsByNode(nodeID) {
		if !v.tx.next.Holds(a) || containsAlloc(stopping, a) {
			continue
		}
		for _, core := range a.Resources.Cores {
			out.cores[core] = a.ID
		}
		for _, d := range a.Resources.Devices {
			for _, id := range d.IDs {
				out.devices[id] = a.ID
			}
		}
	}
	return out
}
