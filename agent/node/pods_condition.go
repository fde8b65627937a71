package node

import (
	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

// describeCondition reports what is wrong with a pod network that is open.
func describeCondition(n *state.Node, c network.Condition) {
	if c.Fault != "" {
		n.Attributes[state.AttrPodsFault] = c.Fault
	}
}
