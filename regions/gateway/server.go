package gateway

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

const (
	// The limits on connections that have not yet sent an authenticated request.
	maxHandshakes, maxHandshakeBytes, handshakeTimeout = 512, 8 << 20, 5 * time.Second

	maxConnsPerRegion, maxTunnelsPerRegion = 4096, 8192
	maxTunnelsPerConn                      = 100
	// uploadWindow allows 100 Mbit/s for each tunnel at a round-trip time of 80 ms.
	uploadWindow = 1 << 20
	// clientTimeout is how long a client may be silent before it is pinged, and how long it may then take to respond.
	clientTimeout = 10 * time.Second
)

var errNotExported = errors.New("the port is not exported to the region")

// Serve accepts tunnels from other regions until ctx is canceled. The open ones then have DrainTimeout to finish.
func (g *Gateway) Serve(ctx context.Context, socket net.Listener) error {
	s := &http.Server{
		Handler:  g.panics.Handler(handlerName, http.HandlerFunc(g.serveTunnel)),
		ErrorLog: g.panics.ServerLog(handlerName, io.Discard), MaxHeaderBytes: maxHeaderBytes,
		Protocols: new(http.Protocols),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxTunnelsPerConn, MaxReadFrameSize: maxFrame,
			// Stalled tunnels must not use up the window of their connection.
			MaxReceiveBufferPerStream: uploadWindow, MaxReceiveBufferPerConnection: maxTunnelsPerConn * uploadWindow,
			SendPingTimeout: clientTimeout, PingTimeout: clientTimeout, WriteByteTimeout: 2 * clientTimeout,
		},
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, inboundKey{}, c.(*tls.Conn).NetConn())
		},
	}
	s.Protocols.SetHTTP2(true)
	defer s.Close()

	handshakes := &limit.Unverified{MaxConns: maxHandshakes, MaxBytes: maxHandshakeBytes, MaxAge: handshakeTimeout}
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	err := s.Serve(tls.NewListener(inboundListener{socket, handshakes}, g.serverTLS()))
	if ctx.Err() == nil {
		return err
	}

	drainCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), DrainTimeout)
	defer cancel()
	_ = s.Shutdown(drainCtx) // Close ends the rest
	return nil
}

func (g *Gateway) serverTLS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return g.Certificate() },

		ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			id, _ := regions.Claim(s.PeerCertificates) // no peer has the empty name
			return isGatewayOf(id.Region, s.PeerCertificates)(g.table.Load().Regions)
		},
	}
}

type inboundListener struct {
	net.Listener
	handshakes *limit.Unverified
}

// Accept returns the next connection as an *inbound.
func (l inboundListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}

	in := &inbound{UnverifiedConn: l.handshakes.Add(c)}
	in.open, in.closed = context.WithCancel(context.Background())
	return in, nil
}

type inboundKey struct{}

// inbound is a connection from another region, below TLS.
type inbound struct {
	*limit.UnverifiedConn
	open   context.Context
	closed context.CancelFunc

	admission sync.Once
	region    string // "" unless the connection was admitted
}

// Close closes the connection and releases its share of the limits.
func (in *inbound) Close() error {
	in.closed()
	return in.UnverifiedConn.Close()
}

// admit counts a connection toward its region's limit, and closes it when that region is no longer trusted. This cannot
// be part of the handshake, which verifies a certificate before the client has proved that it has the key.
func (g *Gateway) admit(in *inbound, chain []*x509.Certificate) {
	id, _ := regions.Claim(chain)
	release, err := g.allow(isGatewayOf(id.Region, chain), func() { _ = in.Close() })
	if err != nil {
		return
	}
	context.AfterFunc(in.open, release)

	if !g.connsByRegion.Acquire(id.Region, maxConnsPerRegion) {
		g.refusals.Add("gateway connections", "", "region %s has its share of %d connections to the gateway",
			id.Region, maxConnsPerRegion)
		return
	}
	context.AfterFunc(in.open, func() { g.connsByRegion.Release(id.Region) })

	in.region = id.Region
	in.Verified()
}

// serveTunnel serves one request. A refusal has only a status, which does not reveal whether a service exists.
func (g *Gateway) serveTunnel(w http.ResponseWriter, req *http.Request) {
	in := req.Context().Value(inboundKey{}).(*inbound)
	in.admission.Do(func() { g.admit(in, req.TLS.PeerCertificates) })
	if in.region == "" {
		_ = in.Close()
		return
	}

	port, ok := parseTarget(req.Header)
	if req.Method != http.MethodConnect || !ok {
		w.WriteHeader(http.StatusBadRequest)
		return
	}

	caller := state.PortBackend{Blocks: req.Header.Get(headerBlocks), Routes: req.Header.Get(headerRoutes)}
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	release, err := g.allow(func(r *state.NetRegions) error {
		if !r.ExportsTo(in.region, port, caller) {
			return errNotExported
		}
		return nil
	}, cancel)
	if err != nil {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	defer release()

	if !g.tunnelsByRegion.Acquire(in.region, maxTunnelsPerRegion) {
		g.refusals.Add("gateway tunnels", port.Namespace, "region %s has its share of %d tunnels", in.region,
			maxTunnelsPerRegion)
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	defer g.tunnelsByRegion.Release(in.region)

	t := state.Tunnel{ServicePort: port, Region: in.region, Caller: caller, Route: parseRoute(req.Header)}
	connect, err := g.accept(ctx, t)
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}

	w.WriteHeader(http.StatusOK)
	if http.NewResponseController(w).Flush() != nil {
		cancel()
	}
	endpoint, err := connect()
	if err != nil {
		return // without the empty frame, so the caller sees an abort
	}
	defer endpoint.Close()
	g.relay(ctx, w, req.Body, endpoint)
}

// accept is like Proxy.AcceptTunnel, for any tunnel.
func (g *Gateway) accept(ctx context.Context, t state.Tunnel) (connect func() (net.Conn, error), err error) {
	table := g.table.Load()
	needsProxy := t.Route.Protocol != "" || table.Regions.MayWake(t.Region, t.ServicePort)
	if needsProxy && g.Proxy != nil {
		return g.Proxy.AcceptTunnel(ctx, t)
	}

	allowed := map[state.Endpoint]bool{}
	endpoints := regions.WithoutPreviews(table.Regions, table.Service(t.Key()), t)
	for _, e := range endpoints {
		allowed[e] = true
	}
	selects := func(e *state.Endpoint) bool { return allowed[*e] }

	if !table.Reaches(endpoints, selects) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, regions.LastResortTimeout)
		defer cancel()
	}
	c, err := g.dialEndpoint(ctx, table, t.Key(), selects)
	return func() (net.Conn, error) { return c, nil }, err
}

// relay copies between a tunnel and an endpoint, until both directions have ended or ctx is canceled.
func (g *Gateway) relay(ctx context.Context, w http.ResponseWriter, body io.ReadCloser, endpoint net.Conn) {
	response := http.NewResponseController(w)

	// The response must not be used after the handler has returned, so relay waits for these goroutines.
	var running sync.WaitGroup
	defer running.Wait()
	results := make(chan error, 2)
	start := func(direction func() error) {
		running.Go(func() { results <- g.panics.Do(handlerName, direction) })
	}

	start(func() error { return writeFrames(w, response.Flush, endpoint) })
	start(func() error {
		// After an error, either ctx is canceled or the endpoint has closed, and its last data must still be sent.
		if _, err := io.Copy(endpoint, body); err == nil {
			_ = closeWrite(endpoint)
		}
		return nil
	})

	for range 2 {
		select {
		case err := <-results:
			if err == nil {
				continue
			}
		case <-ctx.Done():
		}

		reset(endpoint)
		_ = response.SetWriteDeadline(time.Unix(1, 0)) // resets the stream, which ends its reads and writes
		return
	}
}
