package state

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// WithAddressesOf returns the allocation with each port at the node's current address in the port's host network. It
// returns a itself if nothing differs. A port keeps its address while the node has none in that network, because any
// other address could expose it.
func (a *Alloc) WithAddressesOf(n *Node, g *TaskGroup) *Alloc {
	if len(a.Ports) == 0 || g == nil {
		return a
	}

	ports := slices.Clone(a.Ports)
	for _, declared := range g.ports() {
		i := slices.IndexFunc(ports, func(p AllocPort) bool { return p.Label == declared.Label })
		if i < 0 {
			continue
		}

		// Like a constraint, a variable selects a network only at placement. New metadata must not expose the port.
		stays := isInterpolated(declared.HostNetwork) && n.hasAddress(ports[i].HostIP)
		if ip := n.AddressIn(declared.HostNetwork); ip != "" && !stays {
			ports[i].HostIP = ip
		}
	}
	if slices.Equal(ports, a.Ports) {
		return a
	}

	moved := *a
	moved.Ports = ports
	return &moved
}

func (n *Node) hasAddress(ip string) bool {
	return ip == n.HostIP || slices.Contains(slices.Collect(maps.Values(n.HostNetworks)), ip)
}

// movePorts updates the ports of a node's live allocations. The node derives the same addresses, so it gets no new
// order. An older agent does not, and applies the rows only when it starts its tasks after a reboot.
func (t *tx) movePorts(n *Node, rebooted bool) {
	follows := n.Level >= feature.MovingPorts || rebooted
	if t.next.meta.Level < feature.MovingPorts || !follows {
		return
	}

	var changed []*Alloc
	for a := range t.next.AllocsByNode(n.ID) {
		if len(a.Ports) == 0 || a.TerminalClient() {
			continue
		}
		if j := t.next.JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil {
			if moved := a.WithAddressesOf(n, j.Group(a.TaskGroup)); moved != a {
				changed = append(changed, moved)
			}
		}
	}

	for _, a := range changed {
		t.putAlloc(a)
	}
}
