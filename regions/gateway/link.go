package gateway

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// connectTimeout limits the TCP and TLS handshakes and the first request together.
	connectTimeout = 3 * time.Second
	// A gateway that has been silent for pingInterval is pinged, and counts as dead after pingTimeout more.
	pingInterval, pingTimeout = time.Second, 3 * time.Second
	// downloadWindow allows 200 Mbit/s for each tunnel at a round-trip time of 80 ms.
	downloadWindow = 2 << 20

	minReconnectDelay, maxReconnectDelay = 20 * time.Millisecond, 2 * time.Second
	maxConnsPerLink                      = 2 * maxTunnelsPerRegion / maxTunnelsPerConn
)

var errLost = errors.New("the connection was lost")

type linkKey struct {
	region string
	addr   netip.AddrPort
}

// link holds the connections to one gateway. It connects before a service fails, so that a request never waits for a
// gateway that is known to be dead, and a blocked port is reported in time.
type link struct {
	linkKey
	wakeup  chan struct{}
	refused failures[state.ServicePort]

	// The following fields are guarded by Gateway.mu.
	wanted    bool        // otherwise it stays only until its tunnels have finished
	conns     []*outbound // newest first
	err       error       // why the gateway is considered dead
	refusal   error       // why the last tunnel could not be opened
	refusedAt time.Time
}

// outbound is a connection to a gateway.
type outbound struct {
	*http.ClientConn
	cert  *tls.Certificate // that this node has presented
	close func()
}

func (l *link) wake() {
	select {
	case l.wakeup <- struct{}{}:
	default:
	}
}

// notify wakes the calls of Dial that wait for a link. g.mu must be held.
func (g *Gateway) notify() {
	close(g.changed)
	g.changed = make(chan struct{})
}

// updateLinks starts a link to each gateway that a failover may use. g.mu must be held.
func (g *Gateway) updateLinks(r *state.NetRegions) {
	wanted := map[linkKey]bool{}
	if r != nil && g.ctx.Err() == nil {
		for _, p := range r.Peers {
			uses := func(f state.NetFailover) bool { return slices.Contains(f.Regions, p.Name) }
			if !slices.ContainsFunc(r.Failovers, uses) {
				continue
			}
			for _, addr := range p.Gateways {
				wanted[linkKey{p.Name, addr}] = true
			}
		}
	}

	for key := range wanted {
		if g.links[key] == nil {
			l := &link{linkKey: key, wakeup: make(chan struct{}, 1)}
			g.links[key] = l
			g.running.Go(func() { g.maintain(l) })
		}
	}
	for key, l := range g.links {
		l.wanted = wanted[key]
		l.wake()
	}
	g.notify()
}

// maintain keeps a connection with room for another tunnel open, until the link is removed or the Gateway is closed.
func (g *Gateway) maintain(l *link) {
	backoff := pause.Backoff{Initial: minReconnectDelay, Max: maxReconnectDelay}
	for {
		obsolete, needsConn, removed := g.review(l)
		for _, c := range obsolete {
			c.close()
		}
		if removed {
			return
		}

		if !needsConn {
			select {
			case <-l.wakeup:
			case <-time.After(failureMemory):
			case <-g.ctx.Done():
			}
			continue
		}

		if g.extend(l) == nil {
			backoff.Reset()
		}
		_ = pause.For(g.ctx, backoff.Next()) // review notices the cancellation
	}
}

// review removes the connections of a link that are closed or no longer needed, and decides what it needs.
func (g *Gateway) review(l *link) (obsolete []*outbound, needsConn, removed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()

	var spare *outbound
	l.conns = slices.DeleteFunc(l.conns, func(c *outbound) bool {
		if l.wanted && spare == nil && c.Available() > 0 && g.ctx.Err() == nil {
			spare = c
			return false
		}

		if c.InFlight() > 0 && c.Err() == nil && g.ctx.Err() == nil {
			return false
		}
		obsolete = append(obsolete, c)
		return true
	})

	if len(obsolete) > 0 && len(l.conns) == 0 {
		l.err = errLost
		g.notify()
	}
	if len(l.conns) == 0 && (!l.wanted || g.ctx.Err() != nil) {
		delete(g.links, l.linkKey)
		return obsolete, false, true
	}

	// A connection is replaced with the certificate, so that none depends on a CA that a rotation drops later.
	isCurrent := spare != nil && spare.cert == g.cert.Load()
	if isCurrent {
		l.err = nil
		g.notify() // a tunnel may have finished and made room
	}
	return obsolete, l.wanted && !isCurrent && len(l.conns) < maxConnsPerLink, false
}

// extend adds a connection to a link, and records the result.
func (g *Gateway) extend(l *link) error {
	var c *outbound
	err := g.panics.Do(handlerName, func() (err error) {
		c, err = g.connect(l)
		return err
	})

	g.mu.Lock()
	defer g.mu.Unlock()
	l.err = err
	if err == nil {
		l.conns = slices.Insert(l.conns, 0, c)
	}
	g.notify()
	return err
}

// connect opens a connection to a gateway that has accepted this node's certificate.
func (g *Gateway) connect(l *link) (*outbound, error) {
	cert, err := g.Certificate()
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(g.ctx, connectTimeout)
	defer cancel()
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", l.addr.String())
	if err != nil {
		return nil, err
	}
	closeRaw := func() { _ = raw.Close() } // unlike a close of TLS, it does not wait for a dead gateway

	var chain []*x509.Certificate
	conn, err := newTransport(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*cert},
		InsecureSkipVerify: true, // the certificate names a region instead of a host
		VerifyConnection: func(s tls.ConnectionState) error {
			chain = s.PeerCertificates
			return isGatewayOf(l.region, chain)(g.table.Load().Regions)
		},
	}).NewClientConn(ctx, "https", l.addr.String())
	if err == nil {
		err = greet(ctx, conn)
	}

	var release func()
	if err == nil {
		release, err = g.allow(isGatewayOf(l.region, chain), closeRaw)
	}
	if err != nil {
		closeRaw()
		return nil, err
	}

	conn.SetStateHook(func(conn *http.ClientConn) {
		if conn.Err() != nil {
			l.wake()
		}
	})
	return &outbound{conn, cert, func() {
		release()
		closeRaw()
	}}, nil
}

func newTransport(raw net.Conn, config *tls.Config) *http.Transport {
	t := &http.Transport{
		DialContext:     func(context.Context, string, string) (net.Conn, error) { return raw, nil },
		TLSClientConfig: config, Protocols: new(http.Protocols),
		DisableCompression: true, MaxResponseHeaderBytes: maxHeaderBytes,
		HTTP2: &http.HTTP2Config{
			MaxReadFrameSize: maxFrame, MaxReceiveBufferPerStream: downloadWindow,
			SendPingTimeout: pingInterval, PingTimeout: pingTimeout, WriteByteTimeout: pingInterval + pingTimeout,
		},
	}
	t.Protocols.SetHTTP2(true)
	return t
}

// greet sends a request without a target. In TLS 1.3, only a response shows that the server has accepted the client.
func greet(ctx context.Context, conn *http.ClientConn) error {
	resp, err := conn.RoundTrip(connectRequest(ctx, http.Header{}, nil))
	if err != nil {
		return fmt.Errorf("the gateway has not accepted this node; check that both regions are paired: %w", err)
	}
	return resp.Body.Close()
}

// Problems returns why no gateway of a region can be used, for each such region that a failover needs.
func (g *Gateway) Problems() map[string]string {
	g.mu.Lock()
	defer g.mu.Unlock()

	first, works := map[string]*link{}, map[string]bool{}
	for _, l := range g.links {
		switch known := first[l.region]; {
		case !l.wanted:
		case l.problem() == nil:
			works[l.region] = true
		case known == nil || l.addr.Compare(known.addr) < 0:
			first[l.region] = l
		}
	}

	problems := map[string]string{}
	for region, l := range first {
		if !works[region] {
			problems[region] = fmt.Sprintf("gateway %s of region %s: %.300s", l.addr, region, l.problem())
		}
	}
	return problems
}

// problem returns why the link is failing, or nil. Gateway.mu must be held.
func (l *link) problem() error {
	if l.err == nil && time.Since(l.refusedAt) < 2*failureMemory {
		return l.refusal
	}
	return l.err
}
