package node

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// CatalogPorts manages the ports of the agent's Consul-compatible catalog.
type CatalogPorts interface {
	// Describe adds the status of the ports to a node's attributes.
	Describe(attributes map[string]string)
	// HTTPPort returns the port of the HTTP API, or 0 while it is closed.
	HTTPPort() int
	// Reconcile closes the ports for which Client.DisplacesCatalog is true.
	Reconcile(ctx context.Context)
}

// CatalogChanged publishes a change to the status of the catalog's ports.
func (c *Client) CatalogChanged() {
	c.LookAgain()
	if c.edge != nil {
		c.edge.Refresh()
	}
}

// ServiceTable is like NetTable, but sets Unroutable if programs on this node must not get pod addresses.
func (c *Client) ServiceTable() *state.NetTable { return cmp.Or(c.pods.Unroutable(), c.NetTable()) }

// JobAt returns the job of the local allocation with an IP address, or nil if there is none.
func (c *Client) JobAt(addr netip.Addr) *state.Job {
	t := c.NetTable()
	if t == nil || !t.Range.Contains(addr) {
		return nil
	}
	i := slices.IndexFunc(t.Nodes, func(n state.NetNode) bool { return n.ID == c.cfg.NodeID })
	if i < 0 {
		return nil
	}
	for _, a := range c.runner.Assigned() {
		if a.Slot > 0 && state.PodAddr(t.Range, t.Nodes[i].Number, int(a.Slot)) == addr {
			return a.Job
		}
	}
	return nil
}

// DisplacesCatalog reports whether a local allocation takes precedence over the catalog at a port.
func (c *Client) DisplacesCatalog(port int) bool {
	return slices.ContainsFunc(c.runner.Assigned(), func(a runtime.Local) bool { return displaces(a.Alloc, port) })
}

// displaces is limited to the default namespace. Whoever serves the port decides where the node's proxies send their
// requests, and receives their tokens.
func displaces(a *state.Alloc, port int) bool {
	return a.Namespace == state.NamespaceDefault &&
		slices.ContainsFunc(a.Ports, func(p state.AllocPort) bool { return p.HostPort == port })
}

// catalogSteps returns the setup step that makes the catalog release an allocation's ports, if it needs one.
func (c *Client) catalogSteps(a *state.Alloc) []runtime.Step {
	cfg := c.cfg.ConsulCatalog
	if c.cfg.Catalog == nil || !displaces(a, cfg.HTTPPort) && !displaces(a, cfg.DNSPort) {
		return nil
	}
	return []runtime.Step{{Name: "catalog ports", Ensure: func(ctx context.Context) error {
		c.cfg.Catalog.Reconcile(ctx)
		return nil
	}}}
}

// localAgent describes this agent to the DNS server.
func (c *Client) localAgent() edge.Agent {
	addr, err := netip.ParseAddr(c.cfg.HostIP)
	if err != nil || c.cfg.Catalog == nil || c.cfg.Catalog.HTTPPort() == 0 {
		return edge.Agent{}
	}
	return edge.Agent{Addr: addr, APIPort: c.cfg.Ports.HTTP, CatalogPort: c.cfg.Catalog.HTTPPort()}
}
