package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/netnode"
)

// PingNode pings another node's address in the pod network until it replies or ctx is done. The node's kernel replies
// even while its agent is down. An error means that this node cannot send the pings. It is safe for concurrent use.
func (c *Client) PingNode(ctx context.Context, nodeID string) (replied bool, err error) {
	peer := netnode.FindNode(c.NetTable(), nodeID)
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

// reconnectTime limits how long an idle WireGuard peer takes to contact a machine that has rebooted. Its session
// expires after 180 s, and its next keepalive starts a handshake.
const reconnectTime = 200 * time.Second

var errNoHandshake = errors.New("it has not sent a WireGuard handshake yet")

// FindNode is like PingNode, but returns an error whenever this node's own state may explain a missing reply.
func (c *Client) FindNode(ctx context.Context, nodeID string) (replied bool, err error) {
	uptime, endpointErr := c.checkEndpoint(nodeID)
	if replied, err = c.PingNode(ctx, nodeID); replied {
		return true, nil
	}

	peer := netnode.FindNode(c.NetTable(), nodeID)
	return false, inconclusive(cmp.Or(err, endpointErr), peer != nil && peer.Key != "", uptime)
}

// inconclusive returns err, which prevented a ping, unless the peer is the cause: it has no WireGuard, or has had time
// to reconnect.
func inconclusive(err error, peerHasKey bool, uptime time.Duration) error {
	noRoute := errors.Is(err, syscall.EHOSTUNREACH) && !peerHasKey
	silent := errors.Is(err, errNoHandshake) && uptime >= reconnectTime
	if noRoute || silent {
		return nil
	}
	return err
}

// checkEndpoint returns an error if WireGuard does not know where to send the packets for a node, and then also
// how long the link has been up.
func (c *Client) checkEndpoint(nodeID string) (uptime time.Duration, err error) {
	peer := netnode.FindNode(c.NetTable(), nodeID)
	if c.pods == nil || peer == nil {
		return 0, nil
	}
	n, err := c.pods.Network()
	if err != nil {
		return 0, err
	}

	lacks, err := n.LacksEndpoint(peer.Number)
	if lacks {
		return n.WireGuardUptime(), fmt.Errorf("node %s: %w", peer.Name, errNoHandshake)
	}
	return 0, err
}
