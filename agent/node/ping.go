package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// PingNode pings another node's address in the pod network until it replies or ctx is done. The node's kernel replies
// even while its agent is down. An error means that this node cannot send the pings. It is safe for concurrent use.
func (c *Client) PingNode(ctx context.Context, nodeID string) (replied bool, err error) {
	peer := netNode(c.NetTable(), nodeID)
	if peer == nil || peer.MTU == 0 || nodeID == c.cfg.NodeID {
		return false, fmt.Errorf("ping node %s: it is not a peer in the pod network", nodeID)
	}

	if c.pods == nil {
		for !c.pingSimulated(ctx, peer, pathInterval) {
			if pause.For(ctx, 250*time.Millisecond) != nil {
				return false, nil
			}
		}
		return true, nil
	}

	n, err := c.pods.Network()
	if err != nil {
		return false, err
	}
	return n.Ping(ctx, peer.Number)
}

// netNode returns the node with an ID, or nil. t may be nil.
func netNode(t *state.NetTable, id string) *state.NetNode {
	if t == nil {
		return nil
	}
	if i := slices.IndexFunc(t.Nodes, func(n state.NetNode) bool { return n.ID == id }); i >= 0 {
		return &t.Nodes[i]
	}
	return nil
}
