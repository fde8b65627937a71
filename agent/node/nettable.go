package node

import (
	"path/filepath"
	"time"

	"github.com/drover-io/drover/network"
	"github.com/drover-io/drover/network/netnode"
	"github.com/drover-io/drover/state"
)

// openTable opens the service table from its cache.
func (c *Client) openTable() {
	c.table = netnode.OpenTable(netnode.TableConfig{
		NodeID: c.cfg.NodeID, ClusterID: c.agent.ClusterID, Servers: c.cfg.PollServers, Peers: c.peers,
		Period:  func() time.Duration { return c.Period() }, // c.Link is not set yet
		Members: c.cfg.Members, Dial: c.cfg.Dial, File: c.cfg.tableFile(),
		Set: c.SetTable, Logger: c.log.Named("services"), SitePoolIP: c.cfg.SitePoolIP,
		HostIP: c.cfg.HostIP, NoProbes: c.cfg.Simulated != nil && c.cfg.Proxy == nil,
	})
}

// NetTable returns the node's table of nodes and service endpoints, or nil if there is none yet.
func (c *Client) NetTable() *state.NetTable { return c.table.Now() }

// propagationDelay returns the longest time until every node learns that an allocation has left its services. Servers
// batch changes for longer in larger clusters.
func (c *Client) propagationDelay() time.Duration {
	const minDelay, perNode = 500 * time.Millisecond, 600 * time.Microsecond
	if t := c.NetTable(); t != nil {
		return max(minDelay, time.Duration(len(t.Nodes))*perNode)
	}
	return minDelay
}

// hasPendingConns reports whether an allocation has incoming connections that its tasks have not read from yet.
func (c *Client) hasPendingConns(a *state.Alloc) bool {
	if c.pods == nil {
		return false
	}
	local, found := c.assignedAlloc(a.ID)
	if !found {
		return false
	}

	path := ""
	if a.Slot > 0 {
		path = c.pods.NetNS(a.ID)
	}
	pending, err := network.Called(path, listenPorts(local))
	if err != nil {
		c.log.Debug("cannot check an allocation for pending connections", "alloc", a.ID, "error", err)
	}
	return pending
}

// SetTable applies a new table of nodes and service endpoints.
func (c *Client) SetTable(t *state.NetTable) {
	c.updateRouting(func(r *routing) { r.table = t })
	c.runner.ServicesChanged()
}

// tableFile returns the path at which the table is cached.
func (c Config) tableFile() string { return filepath.Join(c.DataDir, "client", "services.json.z") }
