package agent

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/apiserver/consul"
	"github.com/drover-io/drover/apiserver/consul/consulports"
	"github.com/drover-io/drover/state"
)

// tokenTimeout is how long one server has to check the token of a catalog client.
const tokenTimeout = 2 * time.Second

// openCatalog prepares the Consul-compatible catalog. Its ports are opened by Run.
func (a *Agent) openCatalog() {
	cfg, log := a.cfg.ConsulCatalog, a.log.Named("consul")
	a.catalog = consul.New(consul.Config{
		Self: api.CatalogNode{ID: a.self.id.NodeID, Name: a.cfg.Name, Datacenter: a.cfg.Datacenter,
			Address: a.addrs.hostIP, Server: a.cfg.Server.Enabled},
		Port: cfg.HTTPPort, Version: a.opts.Version, Poll: a.pollCatalog, ResolveToken: a.resolveCatalogToken,
		JobAt: a.jobAt,
		ServiceTable: func() *state.NetTable {
			if a.client == nil {
				return nil
			}
			return a.client.ServiceTable()
		},
		AllowedSources: func() []netip.Prefix { return a.Config().ConsulCatalog.Allowed() },
		Leader: func() string {
			_, addr, _ := a.Leader()
			return addr
		},
		Used: func() { a.catalogPorts.MarkUsed() }, Panics: a.panics, Logger: log,
	})
	ports := consulports.Config{
		Addresses: a.catalogAddresses(), Expected: a.cfg.ExpectsCatalogPort, Handler: a.catalog,
		MaxConnsPerClient: a.cfg.Limits.HTTPMaxConnsPerClient, Listen: a.network.Listen, NamespaceAt: a.namespaceAt,
		Assigned: func(port int) bool { return a.client != nil && a.client.DisplacesCatalog(port) },
		Changed: func() {
			if a.client != nil {
				a.client.CatalogChanged()
			}
		},
		Rejected: func(client string) { a.rejections.add("http", client) }, Panics: a.panics, Logger: log,
	}
	if cfg.Enabled {
		ports.HTTPPort, ports.DNSPort = cfg.HTTPPort, cfg.DNSPort
	}
	if _, onHost := a.network.(hostNetwork); onHost {
		ports.ListenPacket = new(net.ListenConfig).ListenPacket
	}
	a.catalogPorts = consulports.New(ports)
}

func (a *Agent) jobAt(addr netip.Addr) *state.Job {
	if a.client == nil {
		return nil
	}
	return a.client.JobAt(addr)
}

func (a *Agent) namespaceAt(addr netip.Addr) string {
	if j := a.jobAt(addr); j != nil {
		return j.Namespace
	}
	return ""
}

// catalogAddresses returns the IP addresses that the catalog listens on.
func (a *Agent) catalogAddresses() []string {
	configured := a.cfg.ConsulCatalog.Address
	addr := cmp.Or(configured, a.cfg.Addresses.HTTP, a.cfg.BindAddr)
	_, onHost := a.network.(hostNetwork) // a simulated host has a single address
	if ip := net.ParseIP(addr); configured != "" || !onHost || ip.IsLoopback() || ip.IsUnspecified() {
		return []string{addr}
	}
	return []string{addr, "127.0.0.1"}
}

// leaderFirst returns the servers in polling order, preceded by the leader if it is known.
func (a *Agent) leaderFirst() []string {
	if _, leader, known := a.Leader(); known {
		return peers.LeaderFirst(leader, a.pollAddrs())
	}
	return a.pollAddrs()
}

func (a *Agent) pollCatalog(ctx context.Context, req *api.CatalogRequest) (u *api.CatalogUpdate, err error) {
	req.NodeID, req.ClusterID = a.self.id.NodeID, a.self.ClusterID()
	servers := a.pollAddrs
	if req.Index == 0 { // the agent cannot tell yet whether a follower is behind
		servers = a.leaderFirst
	}
	err = a.peers.EachOf(ctx, servers(), req.Wait+peers.TryFor, func(ctx context.Context, c *api.Client) (err error) {
		u, err = c.NodeCatalog(ctx, req)
		return err
	})
	return u, err
}

// resolveCatalogToken prefers the leader, which knows a token as soon as it has been created or revoked.
func (a *Agent) resolveCatalogToken(ctx context.Context, token string) (g *api.CatalogGrant, err error) {
	req := &api.CatalogTokenRequest{NodeID: a.self.id.NodeID, Token: token}
	err = a.peers.EachOf(ctx, a.leaderFirst(), tokenTimeout, func(ctx context.Context, c *api.Client) (err error) {
		g, err = c.NodeCatalogToken(ctx, req)
		return err
	})
	return g, err
}
