package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// maxConns limits the connections of an entry point. Further clients wait until others close.
	maxConns = 1 << 16
	// maxHeader limits the size of the headers of a request or a response.
	maxHeader = 256 << 10
	// headerTimeout limits the time for a client to send its request headers, and clientIdleTimeout the time between
	// its requests.
	headerTimeout, clientIdleTimeout = 10 * time.Second, 75 * time.Second
	// A draining server waits shutdownGrace for newly accepted connections before it counts the open ones, and then up
	// to drainIdleTimeout for those to send a last request.
	shutdownGrace, drainIdleTimeout = 300 * time.Millisecond, 5 * time.Second
	drainPollInterval               = 50 * time.Millisecond
)

// listener serves one entry point.
type listener struct {
	proxy    *Proxy
	entry    string
	draining atomic.Bool  // responses tell clients to reconnect
	conns    atomic.Int64 // open connections, excluding WebSockets
	requests atomic.Int64 // requests in progress, including WebSockets
}

// Serve accepts connections on a socket until ctx is canceled, and then drains the open ones until drainCtx is
// canceled. The socket may be shared with another process, which serves later connections.
func (p *Proxy) Serve(ctx, drainCtx context.Context, socket net.Listener, entry string) error {
	l := &listener{proxy: p, entry: entry}
	s := &http.Server{
		Handler: p.panics.Handler("ingress", l), HTTP2: &http.HTTP2Config{WriteByteTimeout: stallTimeout},
		ReadHeaderTimeout: headerTimeout, IdleTimeout: clientIdleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: p.panics.ServerLog("ingress", io.Discard), ConnState: l.trackConn,
		Protocols: new(http.Protocols), TLSConfig: p.tlsConfig(),
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true) // gRPC without TLS
	socket = p.withProxyProtocol(&limit.Listener{Listener: netutil.LimitListener(socket, maxConns), Limit: p.connLimit,
		Rejected: func(string) { p.rejected.Add(1) }})
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	var err error
	if entry == state.EntryHTTPS {
		err = s.ServeTLS(socket, "", "")
	} else {
		err = s.Serve(socket)
	}
	if ctx.Err() == nil {
		return err
	}
	return l.drain(drainCtx, s)
}

// SetMaxConnsPerClient limits the connections that one client may have open at each entry point. 0, the initial value,
// means no limit. Trusted proxies are exempt.
func (p *Proxy) SetMaxConnsPerClient(n int) { p.maxPerClient.Store(int64(n)) }

// RejectedConns returns how many connections were closed because their client had too many.
func (p *Proxy) RejectedConns() uint64 { return p.rejected.Load() }

// Panics returns how many panics the proxy has recovered from, by handler.
func (p *Proxy) Panics() map[string]uint64 { return p.panics.Counts() }

func (p *Proxy) connLimit(c net.Conn) (client string, maxOpen int) {
	remote := c.RemoteAddr().String()
	if at, err := netip.ParseAddrPort(remote); err == nil && p.trusted.Load().contains(at.Addr()) {
		return "", 0
	}
	return limit.Client(remote), int(p.maxPerClient.Load())
}

// drain shuts a server down without interrupting requests in progress.
func (l *listener) drain(ctx context.Context, s *http.Server) error {
	l.draining.Store(true)
	err := pause.For(ctx, shutdownGrace)
	for deadline := time.Now().Add(drainIdleTimeout); err == nil && l.conns.Load() > 0 && time.Now().Before(deadline); {
		err = pause.For(ctx, drainPollInterval)
	}
	if err == nil {
		err = s.Shutdown(ctx)
	}
	for err == nil && l.requests.Load() > 0 {
		err = pause.For(ctx, drainPollInterval)
	}
	if errors.Is(err, ctx.Err()) {
		err = nil
	}
	return errors.Join(err, s.Close())
}

func (l *listener) trackConn(_ net.Conn, s http.ConnState) {
	switch s {
	case http.StateNew:
		l.conns.Add(1)
	case http.StateClosed, http.StateHijacked:
		l.conns.Add(-1)
	}
}
