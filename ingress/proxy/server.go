package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/entrypoint"
)

const (
	// maxConns limits the connections of a port. Further clients wait until others close.
	maxConns = 1 << 16
	// maxConnsPerNamespace limits those of the node's own allocations, each of which is a separate client.
	maxConnsPerNamespace = maxConns / 2
	// maxHeader limits the size of the headers of a request or a response.
	maxHeader = 256 << 10
	// headerTimeout limits the time for a client to send its request headers, and clientIdleTimeout the time between
	// its requests.
	headerTimeout, clientIdleTimeout = 10 * time.Second, 75 * time.Second
	// proxyIdleTimeout replaces clientIdleTimeout for trusted proxies. It exceeds theirs, such as Cloudflare's 15
	// minutes, so that they send no request on a connection that is being closed.
	proxyIdleTimeout = 16 * time.Minute
	// A draining server waits shutdownGrace for newly accepted connections before it counts the open ones, and then up
	// to drainIdleTimeout for those to send a last request.
	shutdownGrace, drainIdleTimeout = 300 * time.Millisecond, 5 * time.Second
	drainPollInterval               = 50 * time.Millisecond
)

// listener serves one port.
type listener struct {
	proxy    *Proxy
	port     int
	handoffs map[connKind]*handoff // pass connections to the HTTP servers
	draining atomic.Bool           // responses tell clients to reconnect
	conns    atomic.Int64          // open HTTP connections, excluding WebSockets
	requests atomic.Int64          // requests in progress, including WebSockets and the connections of TCP routes

	perClient, perNamespace limit.Counter[string]
}

// connKind selects the HTTP server for a connection.
type connKind struct{ secure, trusted bool }

// Serve accepts connections on a socket until ctx is canceled, and then drains the open ones until drainCtx is
// canceled. The socket may be shared with another process, which serves later connections. If entry is state.EntryHTTP
// or state.EntryHTTPS, the socket stands for port 80 or 443. If it is "", the socket's port selects the entry points.
func (p *Proxy) Serve(ctx, drainCtx context.Context, socket net.Listener, entry string) error {
	standard := map[string]int{state.EntryHTTP: entrypoint.HTTPPort, state.EntryHTTPS: entrypoint.HTTPSPort}
	l := &listener{proxy: p, port: cmp.Or(standard[entry], portOf(socket.Addr())), handoffs: map[connKind]*handoff{}}
	var running sync.WaitGroup
	defer panics.Wait(&running)
	servers := l.startServers(socket.Addr(), &running)
	connCtx, closeConns := context.WithCancel(drainCtx)
	defer closeConns()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	err := l.accept(ctx, connCtx, socket, &running)
	if ctx.Err() != nil {
		err = l.drain(drainCtx, servers...)
	}

	for _, s := range servers {
		err = errors.Join(err, s.Close())
	}
	for _, h := range l.handoffs {
		err = errors.Join(err, h.Close())
	}
	return err
}

// startServers starts an HTTP server for each kind of connection.
func (l *listener) startServers(addr net.Addr, running *sync.WaitGroup) (servers []*http.Server) {
	for _, kind := range []connKind{{}, {secure: true}, {trusted: true}, {secure: true, trusted: true}} {
		s, h := l.newServer(), newHandoff(addr)
		if kind.trusted {
			s.IdleTimeout = proxyIdleTimeout
		}
		l.handoffs[kind] = h
		servers = append(servers, s)

		// The servers return when they are closed, since a handoff has no other errors.
		if kind.secure {
			running.Go(func() { _ = s.ServeTLS(h, "", "") })
		} else {
			running.Go(func() { _ = s.Serve(h) })
		}
	}
	return servers
}

func (l *listener) newServer() *http.Server {
	s := l.proxy.newServer(l)
	s.ConnState, s.TLSConfig = l.trackConn, l.withTLSOptions(l.proxy.tlsConfig())
	return s
}

func (p *Proxy) newServer(h http.Handler) *http.Server {
	s := &http.Server{
		Handler: p.panics.Handler("ingress", h), HTTP2: &http.HTTP2Config{WriteByteTimeout: stallTimeout},
		ReadHeaderTimeout: headerTimeout, IdleTimeout: clientIdleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: p.panics.ServerLog("ingress", io.Discard), Protocols: new(http.Protocols),
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true) // gRPC without TLS
	return s
}

// SetMaxConnsPerClient limits the connections that one client may have open at each port. 0, the initial value,
// means no limit. Trusted proxies are exempt.
func (p *Proxy) SetMaxConnsPerClient(n int) { p.maxPerClient.Store(int64(n)) }

// RejectedConns returns how many connections were closed because their client had too many.
func (p *Proxy) RejectedConns() uint64 { return p.rejected.Load() }

// SetPods sets the namespaces of the node's allocations, by address. The caller must not modify the map afterwards.
func (p *Proxy) SetPods(namespaces map[netip.Addr]string) { p.pods.Store(&namespaces) }

// LimitsReached describes the limits that have refused traffic in the last minute, by resource.
func (p *Proxy) LimitsReached() map[string]string {
	all := p.refusals.Recent()
	maps.Copy(all, p.spools.refusals.Recent())
	return all
}

// admit counts a connection until release is called. It returns nil if the client or its namespace has too many.
func (l *listener) admit(c net.Conn) (release func()) {
	const resource = "ingress connections"
	client, maxOpen := l.proxy.connLimit(c)
	namespace := (*l.proxy.pods.Load())[ipOf(c.RemoteAddr())]
	if !l.perClient.Acquire(client, maxOpen) {
		l.proxy.refusals.Add(resource, namespace, "client %s has its share of %d connections to port %d", client,
			maxOpen, l.port)
		return nil
	}
	if namespace == "" || maxOpen == 0 {
		return func() { l.perClient.Release(client) }
	}

	if share := max(maxOpen, maxConnsPerNamespace); !l.perNamespace.Acquire(namespace, share) {
		l.perClient.Release(client)
		l.proxy.refusals.Add(resource, namespace, "a namespace has its share of %d connections to port %d",
			share, l.port)
		return nil
	}
	return func() {
		l.perClient.Release(client)
		l.perNamespace.Release(namespace)
	}
}

// Panics returns how many panics the proxy has recovered from, by handler.
func (p *Proxy) Panics() map[string]uint64 { return p.panics.Counts() }

func (p *Proxy) connLimit(c net.Conn) (client string, maxOpen int) {
	remote := c.RemoteAddr().String()
	if at, err := netip.ParseAddrPort(remote); err == nil && p.trusted.Load().contains(at.Addr()) {
		return "", 0
	}
	return limit.Client(remote), int(p.maxPerClient.Load())
}

// drain shuts the servers down without interrupting requests in progress.
func (l *listener) drain(ctx context.Context, servers ...*http.Server) error {
	l.draining.Store(true)
	err := pause.For(ctx, shutdownGrace)
	for deadline := time.Now().Add(drainIdleTimeout); err == nil && l.conns.Load() > 0 && time.Now().Before(deadline); {
		err = pause.For(ctx, drainPollInterval)
	}
	if err == nil {
		var shutdowns errgroup.Group
		for _, s := range servers {
			shutdowns.Go(func() error { return s.Shutdown(ctx) })
		}
		err = shutdowns.Wait()
	}
	for err == nil && l.requests.Load() > 0 {
		err = pause.For(ctx, drainPollInterval)
	}
	if errors.Is(err, ctx.Err()) {
		err = nil
	}
	return err
}

func (l *listener) trackConn(_ net.Conn, s http.ConnState) {
	switch s {
	case http.StateNew:
		l.conns.Add(1)
	case http.StateClosed, http.StateHijacked:
		l.conns.Add(-1)
	}
}
