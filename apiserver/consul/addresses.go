package consul

import (
	"iter"
	"maps"
	"net"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

// addressMap translates registered addresses into those that this node connects to. It is immutable, and the zero value
// changes nothing.
type addressMap struct {
	table      *state.NetTable
	unroutable bool
	remote     map[hostAddress]string // the pod network addresses of the nodes that need a tunnel
	changes    uint64                 // since the agent started
}

// hostAddress includes the node, because private addresses repeat between sites.
type hostAddress struct{ nodeID, ip string }

// addressCache holds the addressMap of the latest service table.
type addressCache struct {
	mu     sync.Mutex
	latest addressMap
}

// current returns the map for the table that load returns.
func (c *addressCache) current(load func() *state.NetTable) addressMap {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, prev := load(), c.latest
	if t == nil || t == prev.table {
		return prev
	}

	next := addressMap{table: t, unroutable: t.Unroutable, remote: map[hostAddress]string{}, changes: prev.changes}
	for i := range t.Nodes {
		if n := &t.Nodes[i]; t.Tunnels(n.Number) {
			next.remote[hostAddress{n.ID, n.HostIP.String()}] = t.Addr(n.Number, 0).String()
		}
	}
	if next.unroutable != prev.unroutable || !maps.Equal(next.remote, prev.remote) {
		next.changes++
	}

	c.latest = next
	return next
}

// translate returns the address of an instance, or false if that is in the pod network and this node lacks one.
func (m *addressMap) translate(in *api.CatalogInstance) (address string, routable bool) {
	if address, remote := m.remote[hostAddress{in.NodeID, in.Address}]; remote {
		return address, !m.unroutable
	}
	return in.Address, !m.unroutable || netview.CheckRoutable(m.table, net.JoinHostPort(in.Address, "0")) == nil
}

// instances returns the routable instances of a service, with translated addresses.
func (m *addressMap) instances(s *service) iter.Seq[api.CatalogInstance] {
	return func(yield func(api.CatalogInstance) bool) {
		for _, in := range s.Instances {
			routable := true
			if s.Namespace != "" { // nodes do not forward the agents' ports
				in.Address, routable = m.translate(&in)
			}
			if routable && !yield(in) {
				return
			}
		}
	}
}
