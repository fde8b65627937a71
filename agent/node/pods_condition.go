package node

import (
	"strconv"
	"strings"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

// describeCondition reports what is wrong with a pod network that is open.
func describeCondition(n *state.Node, c network.Condition) {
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
