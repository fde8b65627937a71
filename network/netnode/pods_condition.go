package netnode

import (
	"strconv"
	"strings"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/portcheck"
	"github.com/drover-io/drover/state"
)

// describeCondition adds the problems of an open pod network to the node's attributes.
func describeCondition(n *state.Node, c network.Condition, deniedPorts []string) {
	if len(deniedPorts) > 0 {
		n.Attributes[state.AttrDeniedPorts] = strings.Join(deniedPorts, ",")
	}
	if c.Fault != "" {
		n.Attributes[state.AttrPodsFault] = c.Fault
	}
	if c.Down {
		n.Attributes[state.AttrNoPods] = c.Fault
	}
	var slots []string
	for _, slot := range c.Unreachable {
		slots = append(slots, strconv.Itoa(slot))
	}
	if len(slots) > 0 {
		n.Attributes[state.AttrPodsUnreachable] = strings.Join(slots, ",")
	}
}

// describeTransport adds the state of the links to other nodes to the node's attributes. An isolated node is treated as
// having no pod network, so it gets no allocations that need one, and its allocations leave their services.
func describeTransport(n *state.Node, t network.Transport, routed bool) {
	n.NetKey = t.Key
	if routed {
		n.Attributes[state.AttrRouted] = "true"
	}
	if t.Unencrypted != "" {
		n.Attributes[state.AttrUnencrypted] = t.Unencrypted
	}
	if t.Isolated {
		n.Attributes[state.AttrNoPods] = "other nodes accept only encrypted traffic from this node, but " +
			t.Unencrypted
	}
	if t.Port.Unreached != "" {
		n.Attributes[portcheck.AttrUnreached] = t.Port.Unreached
	} else if t.Port.Done {
		n.Attributes[portcheck.AttrOpen] = "true"
	}
	if t.PathMTU > 0 {
		n.Attributes[state.AttrPathMTU] = strconv.Itoa(t.PathMTU)
		n.Attributes[state.AttrPathPeer] = t.PathPeer
	}
}
