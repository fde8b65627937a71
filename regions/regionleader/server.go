package regionleader

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

// maxConnsPerPeer leaves room for a former leader, and for connections that were lost without being closed.
const maxConnsPerPeer = 8

// Conn is a TLS connection from the leader of another region.
type Conn interface {
	net.Conn
	PeerCertificates() []*x509.Certificate
}

// Trusts reports whether a certificate chain is that of a peer's leader.
func (s *Service) Trusts(chain []*x509.Certificate) bool {
	return reader(s.cfg.Store.Snapshot(), chain) != nil
}

// reader returns the peer whose leader has the certificate chain, or nil.
func reader(snap *state.Snapshot, chain []*x509.Certificate) *state.Peer {
	id, _ := regions.Claim(chain) // no peer has the empty name
	p := snap.Peer(id.Region)
	if p == nil || len(p.Accepted()) == 0 || trustOf(p).Verify(chain, regions.Reader, time.Now()) != nil {
		return nil
	}
	return p
}

type chainKey struct{}

// Serve answers the requests of peers until ctx is canceled. The listener must return connections of type Conn.
func (s *Service) Serve(ctx context.Context, l net.Listener) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+exportsPath, s.serveExports)

	server := &http.Server{
		Handler: mux, MaxHeaderBytes: maxHeaderBytes,
		ReadHeaderTimeout: connectTimeout, ReadTimeout: pollWait + 2*connectTimeout,
		WriteTimeout: pollWait + 2*connectTimeout,
		ErrorLog:     s.cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),

		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, chainKey{}, c.(Conn).PeerCertificates())
		},
		ConnState: func(c net.Conn, st http.ConnState) {
			if st == http.StateClosed {
				s.conns.Release(regionOf(c))
			}
		},
	}
	server.SetKeepAlivesEnabled(false)
	defer server.Close()

	defer context.AfterFunc(ctx, func() { _ = l.Close() })() // Serve reports the result
	err := server.Serve(limitedListener{l, s})
	if ctx.Err() == nil {
		return fmt.Errorf("serve other regions: %w", err)
	}

	drainCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pollInterval)
	defer cancel()
	_ = server.Shutdown(drainCtx) // lets waiting polls respond; Close ends the rest
	return ctx.Err()
}

func regionOf(c net.Conn) string {
	id, _ := regions.Claim(c.(Conn).PeerCertificates()) // it has been verified
	return id.Region
}

// limitedListener closes the connections of a peer that has too many.
type limitedListener struct {
	net.Listener
	s *Service
}

func (l limitedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil || l.s.conns.Acquire(regionOf(c), maxConnsPerPeer) {
			return c, err
		}
		_ = c.Close() // the peer retries
	}
}

// serveExports responds when the exports differ from those that If-None-Match names, or after pollWait.
func (s *Service) serveExports(w http.ResponseWriter, r *http.Request) {
	chain := r.Context().Value(chainKey{}).([]*x509.Certificate)
	timeout := time.NewTimer(pollWait)
	defer timeout.Stop()

	for waiting := true; ; {
		table, changed := s.cfg.Table()
		snap := s.cfg.Store.Snapshot()

		peer := reader(snap, chain)
		if peer == nil {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		if !s.cfg.Current() || table.Regions.Peer(peer.Name) == nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}

		body, _ := json.Marshal(exportsTo(peer.Name, snap, table, s.cfg.Servers())) // never fails
		tag := fmt.Sprintf(`"%x"`, xxhash.Sum64(body))
		if tag != r.Header.Get("If-None-Match") {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("ETag", tag)
			_, _ = w.Write(body) // the peer retries
			return
		}
		if !waiting {
			w.WriteHeader(http.StatusNotModified)
			return
		}

		select {
		case <-changed:
		case <-timeout.C:
			waiting = false
		case <-r.Context().Done():
			// The peer counts failureDelay from its last response, so an error would leave no time for a restart.
			w.WriteHeader(http.StatusNotModified)
			return
		}
	}
}

// exportsTo returns what a paired cluster tells one of its peers.
func exportsTo(peer string, snap *state.Snapshot, table *state.NetTable, servers []string) *exports {
	ring := snap.Keyring()
	out := &exports{Region: snap.RegionName(), Servers: servers, Authority: ring.Certificate, Links: ring.Links}

	// Cluster time may be behind, which only keeps a node listed for longer.
	for n := range snap.RemovedNodes() {
		if snap.LatestTime()-n.Time < int64(regions.CertLifetime+regions.RenewAfter) {
			out.Revoked = append(out.Revoked, regions.NodeHash(n.NodeID))
		}
	}
	slices.Sort(out.Revoked)

	exportsAny := false
	for _, e := range table.Regions.Exports {
		if !slices.Contains(e.Regions, peer) {
			continue
		}
		exportsAny = true
		if regions.HasEndpoint(table, e.ServicePort, peer) || wakesFor(peer, snap, table, e.ServicePort) {
			out.Ready = append(out.Ready, state.ReadyPort{ServicePort: e.ServicePort, Backend: e.Backend,
				Doubtful: regions.IsDoubtful(table, e.ServicePort, peer)})
		}
	}

	if exportsAny {
		out.Gateways = regions.Gateways(snap)
	}
	return out
}

// wakesFor reports whether a peer's request to a port would be held until an allocation has started.
func wakesFor(peer string, snap *state.Snapshot, table *state.NetTable, port state.ServicePort) bool {
	s := table.Service(port.Key())
	if s == nil || len(s.Routes) == 0 || !table.Regions.MayWake(peer, port) {
		return false
	}

	_, refusal := autoscale.Wake(snap, port.Key(), snap.LatestTime())
	return refusal == ""
}
