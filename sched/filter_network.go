package sched

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// noPods is the free address count of a node without a pod network. It is so low that no plan can make it positive.
const noPods = math.MinInt32 / 2

// freeAddresses returns the number of free allocation IP addresses on a node. If the cluster has no pod network,
// containers use the node's address and the number is unlimited.
func freeAddresses(snap *state.Snapshot, n *state.Node, held *state.Held) int32 {
	switch {
	case !snap.PodRange().IsValid():
		return math.MaxInt32 / 2
	case !n.PodsWork():
		return noPods
	}
	return int32(held.FreeAddresses())
}

// addresses returns the number of IP addresses that an allocation needs.
func (spec *groupSpec) addresses() int32 {
	if spec.needsAddress {
		return 1
	}
	return 0
}

func addressesOf(a *state.Alloc) int32 { return min(int32(a.Slot), 1) }

type addressFilter struct{}

func (addressFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	switch {
	case !spec.needsAddress || n.addrs > 0:
		return nil
	case n.addrs < noPods/2:
		return []reason{noPodNetwork{}}
	}
	return []reason{noAddress{}}
}

type noPodNetwork struct{}

func (noPodNetwork) filter() string { return filterNetwork }
func (noPodNetwork) text(*groupSpec) string {
	return "node has no pod network"
}
func (r noPodNetwork) textOn(spec *groupSpec, n *candidateNode) string {
	why := cmp.Or(n.node.Attributes[state.AttrNoPods], "the node did not report a reason")
	return withFilterName(r, spec) + ": " + why
}
func (noPodNetwork) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("fix the pod network on the nodes (see `drover node status`), or set network { mode = "+
		"\"host\" } in group %s and remove \"to\" from its ports", spec.group.Name), len(nodes)
}

type noAddress struct{}

func (noAddress) filter() string { return filterNetwork }
func (noAddress) text(*groupSpec) string {
	return fmt.Sprintf("all %d allocation IP addresses are in use", state.MaxSlot)
}
func (noAddress) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return "add nodes: each node has a limited number of allocation IP addresses", len(nodes)
}

// hostNetworkFilter requires the host networks that the group's ports use.
type hostNetworkFilter struct{}

func (hostNetworkFilter) rejects(spec *groupSpec, n *candidateNode) (out []reason) {
	for _, name := range spec.networks {
		if n.node.AddressIn(name) == "" {
			out = append(out, noHostNetwork{name})
		}
	}
	for i, p := range spec.repeatedPorts {
		addr := n.node.AddressIn(p.HostNetwork)
		collides := func(q state.Port) bool {
			sameProtocol := p.Protocol == "" || q.Protocol == "" || p.Protocol == q.Protocol
			return q.Value == p.Value && sameProtocol && n.node.AddressIn(q.HostNetwork) == addr
		}
		if addr != "" && slices.ContainsFunc(spec.repeatedPorts[:i], collides) {
			out = append(out, sameAddress{p.Value})
		}
	}
	return out
}

// sameAddress rejects a node on which two host networks with the same static port have the same address.
type sameAddress struct{ port int }

func (sameAddress) filter() string { return filterNetwork }
func (r sameAddress) text(*groupSpec) string {
	return fmt.Sprintf("the host networks that use port %d have the same address on the node", r.port)
}
func (r sameAddress) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("give the host networks different addresses, or use port %d only once in group %s", r.port,
		spec.group.Name), len(nodes)
}

// IsAddress reports whether the name of a host network is an address, which a node has without any configuration.
func IsAddress(hostNetwork string) bool {
	_, err := netip.ParseAddr(hostNetwork)
	return err == nil
}

type noHostNetwork struct{ name string }

func (noHostNetwork) filter() string { return filterNetwork }
func (r noHostNetwork) text(*groupSpec) string {
	if IsAddress(r.name) {
		return "node does not have the address " + r.name
	}
	return fmt.Sprintf("node has no address in host network %q", r.name)
}
func (r noHostNetwork) textOn(spec *groupSpec, n *candidateNode) string {
	isOtherKind := func(name string) bool { return IsAddress(name) != IsAddress(r.name) }
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(n.node.HostNetworks)), isOtherKind)

	has := "the node has no host networks"
	if len(names) > 0 {
		has = "available: " + strings.Join(names, ", ")
	} else if IsAddress(r.name) {
		has = "its agent is too old to report its addresses"
	}
	return withFilterName(r, spec) + "; " + has
}
func (r noHostNetwork) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	if IsAddress(r.name) {
		return fmt.Sprintf("bring up the interface with %s, or publish the port at an address of a node", r.name), 1
	}
	return fmt.Sprintf("add client { host_network %q { … } } to the agent configuration", r.name), len(nodes)
}

type portFilter struct{}

func (portFilter) rejects(spec *groupSpec, n *candidateNode) (out []reason) {
	for _, p := range spec.staticPorts {
		if n.ports.Has(p) {
			out = append(out, portInUse{p})
		}
	}
	if spec.dynamicPorts > 0 && freeDynamicPorts(spec, n.node, n.ports) < spec.dynamicPorts {
		out = append(out, insufficientPorts{})
	}
	return out
}

// freeDynamicPorts returns the number of free ports in a node's dynamic range, excluding the group's static ports.
func freeDynamicPorts(spec *groupSpec, n *state.Node, ports *state.PortSet) int {
	lo, hi := dynamicRange(n)
	free := max(0, hi-lo+1-ports.TakenBetween(lo, hi))
	for _, p := range spec.staticPorts {
		if p >= lo && p <= hi && !ports.Has(p) {
			free--
		}
	}
	return free
}

func dynamicRange(n *state.Node) (lo, hi int) {
	return max(1, n.Resources.MinDynamicPort), min(65535, n.Resources.MaxDynamicPort)
}

type portInUse struct{ port int }

func (portInUse) filter() string           { return filterPort }
func (r portInUse) text(*groupSpec) string { return fmt.Sprintf("port %d is in use", r.port) }
func (r portInUse) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("free port %d on the nodes, or use a dynamic port in group %s", r.port,
		spec.group.Name), len(nodes)
}

type insufficientPorts struct{}

func (insufficientPorts) filter() string { return filterPort }
func (insufficientPorts) text(spec *groupSpec) string {
	return fmt.Sprintf("needs %d dynamic ports, more than are free", spec.dynamicPorts)
}
func (insufficientPorts) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	change := "use fewer dynamic ports in group %s, or widen the nodes' dynamic port range"
	return fmt.Sprintf(change, spec.group.Name), len(nodes)
}
