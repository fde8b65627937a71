package state

import (
	"fmt"
	"net/netip"
	"slices"
)

// Modes of a Network.
const (
	NetworkHost   = "host"   // tasks share the node's network
	NetworkBridge = "bridge" // the group's tasks share an address of their own
	NetworkNone   = "none"   // they share a loopback interface, and nothing else
)

// AttrNoPods is the attribute of a node that says why allocations cannot have addresses of their own there.
const AttrNoPods = "network.pods.problem"

// AttrNoNames is the attribute of a node that says why names of services, or others, do not resolve there.
const AttrNoNames = "network.names.problem"

// AttrNoIngress is the attribute of a node that says why requests from outside are not answered there, or not all.
const AttrNoIngress = "network.ingress.problem"

// PodRange is where the addresses of allocations and services are from, fixed when the cluster reached level 3; the
// zero value before.
func (s *Snapshot) PodRange() netip.Prefix {
	if s.meta.Level < 3 {
		return netip.Prefix{}
	}
	if s.meta.PodRange == "" {
		return netip.MustParsePrefix(DefaultPodRange)
	}
	p, _ := netip.ParsePrefix(s.meta.PodRange) // apply has read it
	return p
}

// network is what the group asks of the network; the zero value is the node's own, without ports.
func (g *TaskGroup) network() *Network {
	if len(g.Networks) == 0 {
		return &Network{}
	}
	return &g.Networks[0]
}

// HasAddress reports whether allocations of the group get an address of their own.
func (g *TaskGroup) HasAddress() bool {
	return g.network().Mode == NetworkBridge || g.network().Mode != NetworkNone && slices.ContainsFunc(g.Tasks,
		func(t Task) bool { return g.mapsPorts(&t) })
}

// Shares reports whether a task runs in the network of its allocation, instead of the node's.
func (g *TaskGroup) Shares(t *Task) bool {
	switch g.network().Mode {
	case NetworkBridge, NetworkNone:
		return t.Config["network_mode"] != NetworkHost
	}
	return g.mapsPorts(t)
}

// mapsPorts reports whether a container in the node's network is one as Docker's users write it: it names a port that
// has another number inside than on the node, or Docker's own network.
func (g *TaskGroup) mapsPorts(t *Task) bool {
	if t.Config["network_mode"] == NetworkBridge && DriverOf(t) == "containerd" {
		return true
	}
	return slices.ContainsFunc(g.ports(),
		func(p Port) bool { return p.To > 0 && p.To != p.Value && t.Publishes(p.Label) })
}

// Publishes reports whether a container publishes a port of its group.
func (t *Task) Publishes(label string) bool {
	mode, _ := t.Config["network_mode"].(string)
	if DriverOf(t) != "containerd" || mode != "" && mode != NetworkBridge {
		return false
	}
	list, _ := t.Config["ports"].([]any)
	return slices.Contains(list, any(label)) || mapsTo(t.Config["port_map"], label)
}

// mapsTo reports whether a port_map, the older form, has a port. It may be a list of maps.
func mapsTo(portMap any, label string) bool {
	if list, ok := portMap.([]any); ok {
		return slices.ContainsFunc(list, func(m any) bool { return mapsTo(m, label) })
	}
	m, _ := portMap.(map[string]any)
	_, has := m[label]
	return has
}

func (g *TaskGroup) ports() []Port {
	return slices.Concat(g.network().ReservedPorts, g.network().DynamicPorts)
}

// leadsInside reports whether a port of the node leads to the allocation's own address.
func (g *TaskGroup) leadsInside(label string) bool {
	return g.network().Mode == NetworkBridge || slices.ContainsFunc(g.Tasks,
		func(t Task) bool { return g.mapsPorts(&t) && t.Publishes(label) })
}

// AddressIn is the node's address in a network that ports may be opened on, "" where it has none.
func (n *Node) AddressIn(network string) string {
	if network == "" || network == "default" {
		return n.HostIP
	}
	return n.HostNetworks[network]
}

// HostNetworks are the networks of a node that the group's ports are opened on, beside its own.
func (g *TaskGroup) HostNetworks() []string {
	var out []string
	for _, p := range g.ports() {
		if p.HostNetwork != "" && p.HostNetwork != "default" && !slices.Contains(out, p.HostNetwork) {
			out = append(out, p.HostNetwork)
		}
	}
	return out
}

// AddressOf is an allocation's own address, "" when it has none.
func (s *Snapshot) AddressOf(a *Alloc) string {
	n := s.Node(a.NodeID)
	if a.Slot == 0 || n == nil || n.Number == 0 {
		return ""
	}
	return PodAddr(s.PodRange(), n.Number, int(a.Slot)).String()
}

// HasPods reports whether allocations on the node can have addresses of their own.
func (n *Node) HasPods() bool { return n.Number > 0 && n.MTU > 0 }

// nextSlot is which address of its node a new allocation gets: the first free one after that given last, so that none
// is soon another's. 0 means that all are taken.
func (s *Snapshot) nextSlot(at *allocIndex[nodeAllocStats]) int {
	last := 0
	for a := range s.allocs.backward(at.serials.list) {
		if a.Slot > 0 {
			last = int(a.Slot)
			break
		}
	}
	for i := range MaxSlot {
		if slot := (last+i)%MaxSlot + 1; !at.stats.held.Slots.Has(slot) {
			return slot
		}
	}
	return 0
}

// connect picks the address that an allocation of the group gets on a node, if it needs one, and gives it its ports.
func (v *planVerifier) connect(at *planNode, dynamic []int) (slot int, ports []AllocPort, reason string) {
	for _, name := range v.group.HostNetworks() {
		if at.row.AddressIn(name) == "" {
			return 0, nil, fmt.Sprintf("node has no address in host network %q", name)
		}
	}
	pods := v.tx.next.PodRange()
	if !pods.IsValid() || !v.group.HasAddress() {
		return 0, assignPorts(v.group, at.row, dynamic, ""), ""
	}
	if !at.row.HasPods() {
		return 0, nil, "node has no pod network"
	}
	if slot = v.tx.next.nextSlot(at.allocs); slot == 0 {
		return 0, nil, fmt.Sprintf("all %d addresses of the node are in use", MaxSlot)
	}
	return slot, assignPorts(v.group, at.row, dynamic, PodAddr(pods, at.row.Number, slot).String()), ""
}

// FreeAddresses is how many more allocations of a node can have addresses of their own.
func (h Held) FreeAddresses() int { return MaxSlot - h.Slots.TakenBetween(1, MaxSlot) }

// numberNode gives a node its part of the pod network: a number above all others where there is one, so that none is
// soon another's.
func (t *tx) numberNode(n *Node) {
	if t.next.meta.Level < 3 || n.Number > 0 {
		return
	}
	limit := MaxNodeNumber(t.next.PodRange())
	taken, last := make([]bool, limit+1), 0
	for other := range t.next.Nodes() {
		if other.Number > 0 {
			taken[other.Number], last = true, max(last, other.Number)
		}
	}
	for i := range limit {
		if number := (last+i)%limit + 1; !taken[number] {
			n.Number = number
			return
		}
	}
}

// numberNodes gives the nodes of a cluster that had no pod network their parts of it: none has one yet.
func (t *tx) numberNodes() {
	limit := MaxNodeNumber(t.next.PodRange())
	for i, old := range slices.Collect(t.next.Nodes()) {
		if i == limit {
			return
		}
		n := *old
		n.Number = i + 1
		t.putNode(&n)
	}
}
