package sched

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// noPods stands for the free addresses of a node that has no pod network. It is far below what plans take and give.
const noPods = math.MinInt32 / 2

// freeAddresses is how many allocations more can have addresses of their own on a node. While the cluster has no pod
// network, nothing needs one: containers then listen at the node's.
func freeAddresses(snap *state.Snapshot, n *state.Node, held *state.Held) int32 {
	switch {
	case !snap.PodRange().IsValid():
		return math.MaxInt32 / 2
	case !n.PodsWork():
		return noPods
	}
	return int32(held.FreeAddresses())
}

// addresses is how many addresses an allocation takes.
func (a *ask) addresses() int32 {
	if a.address {
		return 1
	}
	return 0
}

func addressesOf(a *state.Alloc) int32 { return min(int32(a.Slot), 1) }

type addressFilter struct{}

func (addressFilter) rejects(a *ask, n *site) []reason {
	switch {
	case !a.address || n.addrs > 0:
		return nil
	case n.addrs < noPods/2:
		return []reason{noPodNetwork{}}
	}
	return []reason{noAddress{}}
}

type noPodNetwork struct{}

func (noPodNetwork) filter() string { return filterNetwork }
func (noPodNetwork) text(*ask) string {
	return "node cannot give allocations addresses of their own"
}
func (r noPodNetwork) here(a *ask, n *site) string {
	return withName(r, a) + ": " + cmp.Or(n.node.Attributes[state.AttrNoPods], "its agent is too old")
}
func (noPodNetwork) remedy(a *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("repair the pod network of nodes (drover node status says what is wrong), or let group %s use "+
		"the node's: network { mode = \"host\" }, without to in its ports", a.group.Name), len(nodes)
}

type noAddress struct{}

func (noAddress) filter() string { return filterNetwork }
func (noAddress) text(*ask) string {
	return fmt.Sprintf("all %d addresses for allocations are in use", state.MaxSlot)
}
func (noAddress) remedy(_ *ask, nodes []*site) (string, int) {
	return "add nodes: each has a limited number of addresses for allocations", len(nodes)
}

// hostNetworkFilter wants the networks that ports are opened on.
type hostNetworkFilter struct{}

func (hostNetworkFilter) rejects(a *ask, n *site) (out []reason) {
	for _, name := range a.networks {
		if n.node.AddressIn(name) == "" {
			out = append(out, noHostNetwork{name})
		}
	}
	return out
}

type noHostNetwork struct{ name string }

func (noHostNetwork) filter() string { return filterNetwork }
func (r noHostNetwork) text(*ask) string {
	return fmt.Sprintf("node has no address in host network %q", r.name)
}
func (r noHostNetwork) here(a *ask, n *site) string {
	has := "it has none"
	if len(n.node.HostNetworks) > 0 {
		var names []string
		for name := range n.node.HostNetworks {
			names = append(names, name)
		}
		slices.Sort(names)
		has = "it has " + strings.Join(names, ", ")
	}
	return withName(r, a) + "; " + has
}
func (r noHostNetwork) remedy(_ *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("add client { host_network %q { … } } to the configuration of nodes", r.name), len(nodes)
}
