package state

import (
	"slices"
	"strconv"
	"strings"
)

// Attributes by which a node reports that a part of its network should work and does not. AttrNoPods and AttrNoNames
// alone may describe a deliberate configuration, such as an agent that is not root.
const (
	// AttrPodsFault is what is wrong with the pod network. Without AttrNoPods, the network is still in service.
	AttrPodsFault = "network.pods.fault"
	// AttrPodsUnreachable lists, separated by commas, the slots of allocations whose links cannot be repaired.
	AttrPodsUnreachable = "network.pods.unreachable"
	// AttrNamesFault is why the node's DNS server does not resolve service names.
	AttrNamesFault = "network.names.fault"
)

// PodsWork reports whether the node has a pod network that is in service. Apply must use HasPods instead, because
// servers of level 3 do.
func (n *Node) PodsWork() bool { return n.HasPods() && n.Attributes[AttrNoPods] == "" }

// Reaches reports whether traffic can reach an allocation on the node, as far as the node knows.
func (n *Node) Reaches(a *Alloc) bool {
	if a.Slot == 0 {
		return true
	}
	slots := n.Attributes[AttrPodsUnreachable]
	return n.PodsWork() && (slots == "" || !slices.Contains(strings.Split(slots, ","), strconv.Itoa(int(a.Slot))))
}
