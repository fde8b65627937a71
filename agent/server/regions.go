package server

import (
	"context"
	"crypto/x509"
	"net"
	"slices"

	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/regions/regionleader"
	"github.com/drover-io/drover/state"
)

func (s *Server) newPeering() *regionleader.Service {
	return regionleader.New(regionleader.Config{
		NodeID: s.cfg.NodeID, Store: s.store, Table: s.net.Current, Servers: s.serverAddresses,
		Current: func() bool { return s.checkLeaderContact() == nil && s.hasCurrentState(false) },
		Dial:    s.cfg.DialRegion, Logger: s.log.Named("peering"),
	})
}

// serverAddresses returns the sorted peer addresses of the servers in the Raft configuration.
func (s *Server) serverAddresses() (addrs []string) {
	for _, p := range s.raft.Peers() {
		addrs = append(addrs, p.Addr)
	}

	slices.Sort(addrs)
	return addrs[:min(len(addrs), regions.MaxServers)]
}

// Regions returns the server's connections to other regions.
func (s *Server) Regions() apiserver.Regions { return s.peering }

// TrustsRegion reports whether a certificate chain is that of the leader of a paired region.
func (s *Server) TrustsRegion(chain []*x509.Certificate) bool { return s.peering.Trusts(chain) }

// KnowsRegions reports whether this server's state is recent enough to show that a region is not paired.
func (s *Server) KnowsRegions() bool { return s.checkLeaderContact() == nil && s.hasCurrentState(true) }

// ServeRegions answers the leaders of paired regions until ctx is canceled. The listener's connections must have a
// method PeerCertificates, which returns a chain that TrustsRegion has accepted.
func (s *Server) ServeRegions(ctx context.Context, l net.Listener) error {
	return s.peering.Serve(ctx, l)
}

// followPeers keeps the rows of the paired regions up to date until ctx is canceled.
func (t *term) followPeers(ctx context.Context) error {
	return t.s.peering.Follow(ctx, func(ctx context.Context, cmd state.UpdatePeer) {
		cmd.Term, cmd.Time = t.number, t.clock.Now()
		_, _, err := t.s.commit(ctx, cmd)
		t.observe(ctx, "record the exports of another region", err)
	})
}
