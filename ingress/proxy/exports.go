package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

const (
	// headerUnsent marks the response to another region's request that no backend has received. Its value is the
	// name of this region if its other gateways would fail too, and otherwise empty.
	headerUnsent = "Drover-Unsent"
	// acceptTimeout is less than the time for which a caller waits for a tunnel.
	acceptTimeout = 4 * time.Second
	// With HTTP/2, a tunnel carries the requests of many clients. Each gets its own window, so none can stall the rest.
	maxTunnelStreams, tunnelStreamWindow = 100, 1 << 20
)

// AcceptTunnel takes a tunnel from another region, or returns an error if no backend can serve it. The caller must call
// connect, which may wait for a sleeping service, and relay the tunnel to its result. It must cancel ctx when the
// tunnel has ended.
func (p *Proxy) AcceptTunnel(ctx context.Context, t state.Tunnel) (connect func() (net.Conn, error), err error) {
	table := p.table.Load()
	if table.source == nil {
		return nil, errNoBackend
	}

	x := &export{Tunnel: t, proxy: p}
	r := x.route(table)
	if !x.isHTTP() {
		return x.acceptStream(ctx, table, r)
	}

	// Unlike a failed request, a refused tunnel makes the caller try its other gateways and regions.
	inDoubt := t.Route.Retry || !r.backends.Load().usable()
	if inDoubt && !table.onDemand(r) {
		c, _, err := r.dialForTunnel(ctx)
		if err != nil {
			return nil, err
		}
		_ = c.Close() // nothing was sent
	}
	return func() (net.Conn, error) { return x.startServer(ctx) }, nil
}

// acceptStream implements AcceptTunnel for a connection that is passed on unchanged.
func (x *export) acceptStream(ctx context.Context, t *table, r *route) (func() (net.Conn, error), error) {
	context.AfterFunc(ctx, r.trackStream())
	track := func(c net.Conn, b *backend, err error) (net.Conn, error) {
		if err == nil {
			b.open.Add(1)
			context.AfterFunc(ctx, func() { b.open.Add(-1) })
		}
		return c, err
	}

	if t.onDemand(r) {
		return func() (net.Conn, error) { return track(x.proxy.connect(ctx, &stream{table: t}, r)) }, nil
	}
	c, err := track(r.dialForTunnel(ctx))
	return func() (net.Conn, error) { return c, nil }, err
}

// dialForTunnel connects to a backend while the caller waits for its tunnel.
func (r *route) dialForTunnel(ctx context.Context) (net.Conn, *backend, error) {
	timeout := acceptTimeout
	if r.backends.Load().unreachable {
		timeout = regions.LastResortTimeout
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return r.dial(ctx, "tcp", new(http.Request))
}

// startServer returns a connection to an HTTP server for the tunnel, which runs until ctx is canceled. The caller
// speaks to it as to a backend, because the gateways of older regions connect it to one.
func (x *export) startServer(ctx context.Context) (net.Conn, error) {
	near, far, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("connect a tunnel to the proxy: %w", err)
	}

	s, l := x.proxy.newServer(x), newHandoff(far.LocalAddr())
	s.BaseContext = func(net.Listener) context.Context { return ctx }
	s.HTTP2.MaxConcurrentStreams, s.HTTP2.MaxReceiveBufferPerStream = maxTunnelStreams, tunnelStreamWindow
	s.HTTP2.MaxReceiveBufferPerConnection = maxTunnelStreams * tunnelStreamWindow

	context.AfterFunc(ctx, func() { _, _ = l.Close(), far.Close() })
	go func() { // ends when l is closed, since a handoff has no other errors
		if x.Route.Protocol == "https" {
			s.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: x.certificate}
			_ = s.ServeTLS(l, "", "")
		} else {
			_ = s.Serve(l)
		}
	}()

	l.send(far)
	return near, nil
}

// certificate returns a self-signed certificate. Those of the ingress are not exported, and callers verify none.
func (x *export) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c, err := x.proxy.tunnelCert()
	return &c, err
}

// socketPair is like net.Pipe, but supports half-close.
func socketPair() (net.Conn, net.Conn, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	first, second := os.NewFile(uintptr(fds[0]), "tunnel"), os.NewFile(uintptr(fds[1]), "tunnel")
	defer first.Close()
	defer second.Close()

	a, err := net.FileConn(first)
	if err != nil {
		return nil, nil, err
	}
	b, err := net.FileConn(second)
	if err != nil {
		return nil, nil, errors.Join(err, a.Close())
	}
	return a, b, nil
}

// ServeHTTP forwards a request that has passed the other region's middlewares.
func (x *export) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	paced := pace(w, req)
	defer paced.finish()
	if err := checkRequest(req); err != nil {
		writeStatus(paced, http.StatusBadRequest, err.Error())
		return
	}

	req.RemoteAddr = x.Region
	if client, err := netip.ParseAddr(req.Header.Get("X-Real-Ip")); err == nil {
		req.RemoteAddr = netip.AddrPortFrom(client, 0).String()
	}

	t := x.proxy.table.Load()
	r := &request{ResponseWriter: paced, proxy: x.proxy, route: x.route(t), table: t, paced: paced, start: time.Now(),
		secure: req.Header.Get("X-Forwarded-Proto") == state.EntryHTTPS}
	defer r.finish(req)
	r.forward(r, req)
}

// markUnsent sets headerUnsent if an error allows the caller to repeat its request.
func (x *export) markUnsent(h http.Header, err error) {
	switch peers := x.proxy.source.Load().Regions; {
	case errors.As(err, new(wakeError)) && peers != nil:
		h.Set(headerUnsent, peers.Self)
	case unsent(err):
		h.Set(headerUnsent, "")
	default:
		return
	}
	h.Set("Connection", "close")
}

// keepForwarding restores the forwarding headers that the other region has set.
func keepForwarding(p *httputil.ProxyRequest) {
	for _, name := range [...]string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port",
		"X-Forwarded-Proto", "X-Real-Ip"} {
		p.Out.Header[name] = p.In.Header[name]
	}
}
