package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/network/sites/sitelink"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// spliceAttemptTimeout is how long one server may take to connect a splice before the next is tried.
const spliceAttemptTimeout = 3 * time.Second

// route is how this agent reaches a peer address.
type route struct {
	addr     string // the address to dial, or the peer address for a callback
	nodeID   string // the node that must respond; "" for any
	callback bool
}

// routeTo chooses the path to a peer address.
func (a *Agent) routeTo(peer string) route {
	if target, ok := site.ParseAddress(peer); ok {
		if target.Site == a.cfg.Site {
			return route{addr: target.Local.String(), nodeID: target.NodeID}
		}
		return route{addr: peer, nodeID: target.NodeID, callback: true}
	}

	r := a.directRoute(peer)
	if a.cfg.Site != "" && r.addr == peer {
		r.nodeID = a.defaultSiteNode(peer)
		r.callback = r.nodeID != ""
	}
	return r
}

// directRoute returns the path to a node that needs no callback, such as a server.
func (a *Agent) directRoute(peer string) route {
	if peer == a.addrs.peer {
		return route{addr: a.addrs.local}
	}
	if local, ok := a.members.siteView().localAddrs[peer]; ok {
		return route{addr: local}
	}
	return route{addr: peer}
}

// defaultSiteNode returns the ID of the outbound-only node of the default site that has a peer address, or "". Such
// nodes advertise their own address, as in a cluster without sites.
func (a *Agent) defaultSiteNode(peer string) (id string) {
	if !a.opened.Load() {
		return ""
	}

	if a.server != nil {
		for n := range a.server.Store().Snapshot().Nodes() {
			replaces := id == "" || n.Status == state.NodeStatusReady
			if n.PeerAddr == peer && n.Location().IsZero() && replaces {
				id = n.ID
			}
		}
	} else if table := a.NetTable(); table != nil {
		addr, _ := netip.ParseAddrPort(peer) // the zero address matches no node
		for _, n := range table.Nodes {
			replaces := id == "" || table.Impaired[n.Number] == ""
			if n.HostIP == addr.Addr() && n.Site == "" && !n.Public.IsValid() && replaces {
				id = n.ID
			}
		}
	}
	return id
}

// dialUnverified connects to a peer address without TLS.
func (a *Agent) dialUnverified(ctx context.Context, peer string) (net.Conn, error) {
	return a.dialRoute(ctx, a.routeTo(peer))
}

// dialFromNode is like dialUnverified, but also takes the addresses of tasks. A node of the default site may have the
// same IP address as those.
func (a *Agent) dialFromNode(ctx context.Context, addr string) (net.Conn, error) {
	if target, ok := site.ParseAddress(addr); ok && target.Site == a.cfg.Site {
		return a.network.Dial(ctx, target.Local.String())
	}
	return a.dialRoute(ctx, a.directRoute(addr))
}

// dialVerified connects over a route, and authenticates the other end in a secure cluster.
func (a *Agent) dialVerified(ctx context.Context, r route, server bool) (net.Conn, error) {
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return a.dialRoute(ctx, r) }
	c, err := a.peerTLS.dial(ctx, dial, r.addr, server)
	if err != nil || r.nodeID == "" {
		return c, err
	}

	if proven, ok := c.(*trust.Conn); !ok || proven.Peer.NodeID != r.nodeID {
		closeQuietly(c)
		return nil, fmt.Errorf("the agent at %s is not node %s", site.Describe(r.addr), r.nodeID)
	}
	return c, nil
}

func (a *Agent) dialRoute(ctx context.Context, r route) (c net.Conn, err error) {
	switch {
	case !r.callback:
		return a.network.Dial(ctx, r.addr)
	case a.cfg.Server.Enabled:
		c, err = a.sites.hub.Dial(ctx, sitelink.Target{NodeID: r.nodeID, PeerAddr: r.addr})
	default:
		c, err = a.dialSplice(ctx, r.nodeID)
	}

	if err != nil { // tells callers that nothing was sent
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return c, nil
}

// dialSplice connects to a node through the first server that reaches it.
func (a *Agent) dialSplice(ctx context.Context, nodeID string) (net.Conn, error) {
	last := errors.New("no server is known")
	for _, server := range a.pollAddrs() {
		c, err := a.spliceThrough(ctx, server, nodeID)
		if err == nil {
			return c, nil
		}

		// The error is not wrapped, because a server that refuses a connection says nothing about the node.
		last = fmt.Errorf("connect through the server at %s: %s", server, err)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, last
}

func (a *Agent) spliceThrough(ctx context.Context, server, nodeID string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, spliceAttemptTimeout)
	defer cancel()
	c, err := a.dialServer(ctx, server)
	if err != nil {
		return nil, err
	}

	if err := sitelink.Splice(ctx, c, nodeID); err != nil {
		closeQuietly(c)
		return nil, err
	}
	return c, nil
}
