package node

import (
	"context"
	"net/netip"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/netnode"
	"github.com/drover-io/drover/state"
)

// floatingIP returns the configured floating IP, which is invalid if there is none. state.Snapshot.Holders determines
// which node holds it.
func (c *Client) floatingIP() netip.Addr {
	a, _ := netip.ParseAddr(c.agent.Config().Ingress.Address) // checked by Validate
	return a
}

// HeldFloatingIP returns the floating IP if this machine has it, and otherwise "".
func (c *Client) HeldFloatingIP() string {
	if addr := c.floatingIP(); addr.IsValid() && network.Holds(addr) {
		return addr.String()
	}
	return ""
}

// describeFloatingIP records in the node's attributes which floating IP it may hold, and whether it holds it.
func (c *Client) describeFloatingIP(n *state.Node) {
	if addr := c.floatingIP(); addr.IsValid() && n.MTU > 0 && n.Attributes[state.AttrNoPods] == "" {
		n.Attributes[state.AttrShared] = addr.String()
		if network.Holds(addr) {
			n.Attributes[state.AttrHolder] = "true"
		}
	}
}

// floatingIPLoop holds the floating IP while it is assigned to this node, until ctx is canceled.
func (c *Client) floatingIPLoop(ctx context.Context) error {
	return c.floatingIPHolder.Run(ctx, netnode.FloatingIPConfig{
		Addr: c.floatingIP(), NodeID: c.cfg.NodeID, HostIP: c.cfg.HostIP, Table: c.table, Pods: c.pods,
		Site:    func() string { return c.current().Site },
		Members: c.cfg.Members, Peers: c.peers, Changed: c.LookAgain, Logger: c.log,
	})
}
