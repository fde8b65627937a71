package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

const (
	// DrainTimeout is how long tunnels may stay open in a process that gets no more tables, and would therefore miss
	// an unpairing.
	DrainTimeout = 5 * time.Second

	// handlerName is the name under which panics are counted.
	handlerName = "gateway"
	// protocol is the ALPN name of HTTP/2.
	protocol = "h2"
	// maxFrame limits HTTP/2 frames and the frames of a tunnel. Each tunnel has buffers of this size.
	maxFrame       = 16 << 10
	maxHeaderBytes = 4 << 10
)

var errNoCertificate = errors.New("the node has no gateway certificate; check its connection to the servers")

// Proxy is the node's ingress.
type Proxy interface {
	// AcceptTunnel returns a function that connects a tunnel, or an error to refuse it. ctx ends with the tunnel.
	AcceptTunnel(ctx context.Context, t state.Tunnel) (connect func() (net.Conn, error), err error)
}

// Gateway is a node's end of the tunnels from and to other regions.
type Gateway struct {
	// Proxy must be set before Serve. If it is nil, all tunnels lead directly to endpoints.
	Proxy Proxy

	table    atomic.Pointer[state.NetTable]
	cert     atomic.Pointer[tls.Certificate]
	panics   *panics.Recorder
	refusals limit.Refusals

	tunnelsByRegion limit.Counter[string]
	connsByRegion   limit.Counter[string]
	cooldowns       failures[netip.AddrPort] // endpoints that have not accepted a connection

	ctx     context.Context // of the links; canceled by Close
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	grants  map[*grant]bool
	links   map[linkKey]*link
	changed chan struct{} // closed and replaced when a link has changed
}

// grant is a connection or a tunnel that stays open only as long as the table allows it.
type grant struct {
	allowed func(*state.NetRegions) error
	revoke  func() // must not block
}

// New returns a Gateway without a table or a certificate. recorder may be nil.
func New(recorder *panics.Recorder) *Gateway {
	g := &Gateway{
		panics: recorder, grants: map[*grant]bool{}, links: map[linkKey]*link{}, changed: make(chan struct{}),
	}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.table.Store(&state.NetTable{})
	return g
}

// Close closes the tunnels to other regions. It may be called more than once.
func (g *Gateway) Close() {
	g.mu.Lock()
	g.cancel()
	g.notify()
	g.mu.Unlock()

	g.running.Wait()
}

// Set applies a table, which the caller must not modify afterwards. It closes what the table no longer allows.
func (g *Gateway) Set(t *state.NetTable) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if previous := g.table.Swap(t); previous.Regions == t.Regions {
		return
	}

	for gr := range g.grants {
		if err := gr.allowed(t.Regions); err != nil {
			slog.Info("closing a connection between regions", "reason", err)
			gr.revoke()
			delete(g.grants, gr)
		}
	}
	g.updateLinks(t.Regions)
}

// SetCredentials sets the node's certificate. Open tunnels are not affected.
func (g *Gateway) SetCredentials(c *regions.Credentials) error {
	if len(c.Chain) == 0 {
		return errNoCertificate
	}

	cert, err := c.TLS()
	if err != nil {
		return err
	}
	if cert.Leaf, err = x509.ParseCertificate(c.Chain[0]); err != nil {
		return fmt.Errorf("parse the gateway certificate: %w", err)
	}

	if previous := g.cert.Load(); previous != nil && previous.Leaf.Equal(cert.Leaf) {
		return nil
	}
	g.cert.Store(cert)

	g.mu.Lock()
	defer g.mu.Unlock()
	for _, l := range g.links {
		l.wake()
	}
	return nil
}

// Certificate returns the node's certificate, or an error if it has no valid one.
func (g *Gateway) Certificate() (*tls.Certificate, error) {
	cert := g.cert.Load()
	if cert == nil {
		return nil, errNoCertificate
	}
	if time.Now().After(cert.Leaf.NotAfter) {
		return nil, errors.New("the node's gateway certificate has expired; check its clock and its connection to " +
			"the servers")
	}
	return cert, nil
}

// LimitsReached describes the limits that have refused traffic in the last minute, by resource.
func (g *Gateway) LimitsReached() map[string]string { return g.refusals.Recent() }

// allow checks a permission against the current table, and against each later one until release is called.
func (g *Gateway) allow(allowed func(*state.NetRegions) error, revoke func()) (release func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if err := allowed(g.table.Load().Regions); err != nil {
		return nil, err
	}

	gr := &grant{allowed, revoke}
	g.grants[gr] = true
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.grants, gr)
	}, nil
}

// isGatewayOf returns the check that a chain belongs to a node of a paired region. Expiry is judged at the time of the
// call, so that it does not end a connection.
func isGatewayOf(region string, chain []*x509.Certificate) func(*state.NetRegions) error {
	now := time.Now()
	var accepted *state.NetPeer // saves the signature checks when only exports or failovers have changed

	return func(r *state.NetRegions) error {
		p := r.Peer(region)
		if p == nil {
			return fmt.Errorf("region %.64q is not paired", region)
		}
		if accepted != nil && sameTrust(accepted, p) {
			return nil
		}

		peer := regions.Peer{Name: p.Name, Authorities: p.Authorities, Revoked: p.Revoked}
		if err := peer.Verify(chain, regions.Gateway, now); err != nil {
			return err
		}
		accepted = p
		return nil
	}
}

func sameTrust(a, b *state.NetPeer) bool {
	return slices.EqualFunc(a.Authorities, b.Authorities, bytes.Equal) && slices.Equal(a.Revoked, b.Revoked)
}

// failures remembers what has failed recently. The zero value is ready to use.
type failures[K comparable] struct {
	mu   sync.Mutex
	last map[K]time.Time
}

// failureMemory is how long something that has failed is tried only after all alternatives.
const failureMemory = 5 * time.Second

func (f *failures[K]) record(key K, failed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if !failed {
		delete(f.last, key)
		return
	}

	if f.last == nil {
		f.last = map[K]time.Time{}
	}
	maps.DeleteFunc(f.last, func(_ K, at time.Time) bool { return time.Since(at) > failureMemory })
	f.last[key] = time.Now()
}

func (f *failures[K]) recent(key K) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.last[key]) <= failureMemory
}
