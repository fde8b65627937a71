package state

import (
	"fmt"
	"net/netip"
	"slices"
)

// Modes of a Network.
const (
	NetworkHost   = "host"   // tasks share the node's network
	NetworkBridge = "bridge" // the group's tasks share a private IP address
	NetworkNone   = "none"   // the tasks share only a loopback interface
)

// AttrNoPods is the node attribute that explains why the pod network is unavailable on the node.
const AttrNoPods = "network.pods.problem"

// AttrNoNames is the node attribute that explains why DNS resolution fails on the node.
const AttrNoNames = "network.names.problem"

// AttrNoIngress is the node attribute that explains why the node cannot serve some or all ingress traffic.
const AttrNoIngress = "network.ingress.problem"

// IsBridgeAddress reports whether addr is the default address of Docker's or Nomad's bridge, at which their containers
// reach the node.
func IsBridgeAddress(addr string) bool { return addr == "172.17.0.1" || addr == "172.26.64.1" }

// IsConsulDNSAddress reports whether containers conventionally reach Consul's DNS server on their node at addr: a
// bridge address, or the link-local address of a dummy interface.
func IsConsulDNSAddress(addr string) bool { return IsBridgeAddress(addr) || addr == "169.254.1.1" }

// PodRange returns the address range of allocations and services. It is fixed when the cluster reaches level 3, and is
// the zero value before that.
func (s *Snapshot) PodRange() netip.Prefix {
	if s.meta.Level < 3 {
		return netip.Prefix{}
	}
	if s.meta.PodRange == "" {
		return netip.MustParsePrefix(DefaultPodRange)
	}
	p, _ := netip.ParsePrefix(s.meta.PodRange) // validated by apply
	return p
}

// network returns the group's network block, or else a zero value, which means host networking without ports.
func (g *TaskGroup) network() *Network {
	if len(g.Networks) == 0 {
		return &Network{}
	}
	return &g.Networks[0]
}

// HasAddress reports whether allocations of the group get their own IP address.
func (g *TaskGroup) HasAddress() bool {
	switch g.network().Mode {
	case NetworkBridge:
		return true
	case NetworkNone:
		return false
	}
	return slices.ContainsFunc(g.Tasks, func(t Task) bool { return g.mapsPorts(&t) })
}

// Shares reports whether a task runs in its allocation's network namespace instead of the node's.
func (g *TaskGroup) Shares(t *Task) bool {
	switch g.network().Mode {
	case NetworkBridge, NetworkNone:
		return t.Config["network_mode"] != NetworkHost
	}
	return g.mapsPorts(t)
}

// mapsPorts reports whether a container in a host-mode group expects Docker-style networking: it sets network_mode to
// bridge, or publishes a port under a different number.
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
	return slices.Contains(list, any(label)) || portMapHas(t.Config["port_map"], label)
}

// portMapHas reports whether a legacy port_map, which may be a list of maps, contains the label.
func portMapHas(portMap any, label string) bool {
	if list, ok := portMap.([]any); ok {
		return slices.ContainsFunc(list, func(m any) bool { return portMapHas(m, label) })
	}
	m, _ := portMap.(map[string]any)
	_, has := m[label]
	return has
}

func (g *TaskGroup) ports() []Port {
	return slices.Concat(g.network().ReservedPorts, g.network().DynamicPorts)
}

// forwardsPort reports whether the host port with the given label is forwarded to the allocation's own IP address.
func (g *TaskGroup) forwardsPort(label string) bool {
	return g.network().Mode == NetworkBridge || slices.ContainsFunc(g.Tasks,
		func(t Task) bool { return g.mapsPorts(&t) && t.Publishes(label) })
}

// AddressIn returns the node's IP address in the named host network, or "" if it has none. The name may contain node
// variables.
func (n *Node) AddressIn(network string) string {
	if isInterpolated(network) {
		network = interpolate(network, n.Variable)
	}
	if network == "" || network == "default" {
		return n.HostIP
	}
	return n.HostNetworks[network]
}

// HostNetworks returns the non-default host networks that the group's ports are bound to.
func (g *TaskGroup) HostNetworks() []string {
	var out []string
	for _, p := range g.ports() {
		if p.HostNetwork != "" && p.HostNetwork != "default" && !slices.Contains(out, p.HostNetwork) {
			out = append(out, p.HostNetwork)
		}
	}
	return out
}

// AddressOf returns an allocation's own IP address, or "" if it has none.
func (s *Snapshot) AddressOf(a *Alloc) string {
	n := s.Node(a.NodeID)
	if a.Slot == 0 || n == nil || n.Number == 0 {
		return ""
	}
	return PodAddr(s.PodRange(), n.Number, int(a.Slot)).String()
}

// HasPods reports whether allocations on the node can have their own IP addresses.
func (n *Node) HasPods() bool { return n.Number > 0 && n.MTU > 0 }

// nextSlot returns the address slot for a new allocation on a node, or 0 if all are taken. It picks the first free slot
// after the most recently assigned one, which delays the reuse of addresses.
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

// assignNetwork assigns ports and, if needed, an address slot to an allocation of the group on a node.
func (v *planVerifier) assignNetwork(at *planNode, dynamic []int) (slot int, ports []AllocPort, reason string) {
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

// FreeAddresses returns the number of unused allocation IP addresses on a node.
func (h Held) FreeAddresses() int { return MaxSlot - h.Slots.TakenBetween(1, MaxSlot) }

// numberNode assigns a node its subnet of the pod network. It prefers a number above all assigned ones, which delays
// the reuse of subnets.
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

// numberNodes assigns subnets to all nodes when the pod network is enabled. No node has one yet at that point.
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
