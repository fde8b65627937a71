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
	// maxConns bounds the connections of an entry; who comes later waits for others to end.
	maxConns = 1 << 16
	// maxHeader bounds the headers of a request, and of an answer.
	maxHeader = 256 << 10
	// headerWithin bounds how long a client may take to say what it wants, and idleClient how long it may stay after it
	// got that.
	headerWithin, idleClient = 10 * time.Second, 75 * time.Second
	// lastWords is how long a connection that was accepted just now has to ask before a server that stops counts those
	// that are open, and maxIdle how long one may stay open without asking.
	lastWords, maxIdle = 300 * time.Millisecond, 5 * time.Second
	lookEvery          = 50 * time.Millisecond
)

// listener is one entry that is open.
type listener struct {
	proxy   *Proxy
	entry   string
	leaving atomic.Bool  // clients are told to connect anew
	conns   atomic.Int64 // that are open and not a WebSocket's
	visits  atomic.Int64 // requests under way, WebSockets among them
}

// Serve answers at a socket until ctx ends, and then what has begun until life ends. The socket may be another
// process's, too, which answers who connects later.
func (p *Proxy) Serve(ctx, life context.Context, socket net.Listener, entry string) error {
	l := &listener{proxy: p, entry: entry}
	s := &http.Server{
		Handler: p.panics.Handler("ingress", l), HTTP2: &http.HTTP2Config{WriteByteTimeout: stallTimeout},
		ReadHeaderTimeout: headerWithin, IdleTimeout: idleClient, MaxHeaderBytes: maxHeader,
		ErrorLog: p.panics.ServerLog("ingress", io.Discard), ConnState: l.count,
		Protocols: new(http.Protocols), TLSConfig: p.tlsConfig(),
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true) // gRPC without TLS
	socket = p.listen(&limit.Listener{Listener: netutil.LimitListener(socket, maxConns), Limit: p.connLimit,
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
	return l.drain(life, s)
}

// SetMaxConnsPerClient limits the connections that one client may have open at each entry point. 0, the initial value,
// means no limit. Trusted proxies are exempt.
func (p *Proxy) SetMaxConnsPerClient(n int) { p.maxPerClient.Store(int64(n)) }

// RejectedConns returns how many connections were closed because their client had too many.
func (p *Proxy) RejectedConns() uint64 { return p.rejected.Load() }

// Panics returns how many panics the proxy has recovered from, by handler.
func (p *Proxy) Panics() map[string]uint64 { return p.panics.Counts() }

func (p *Proxy) connLimit(c net.Conn) (client string, most int) {
	remote := c.RemoteAddr().String()
	if at, err := netip.ParseAddrPort(remote); err == nil && p.trusted.Load().has(at.Addr()) {
		return "", 0
	}
	return limit.Client(remote), int(p.maxPerClient.Load())
}

// drain ends a server without breaking off what its clients are about.
func (l *listener) drain(life context.Context, s *http.Server) error {
	l.leaving.Store(true)
	err := pause.For(life, lastWords)
	for end := time.Now().Add(maxIdle); err == nil && l.conns.Load() > 0 && time.Now().Before(end); {
		err = pause.For(life, lookEvery)
	}
	if err == nil {
		err = s.Shutdown(life)
	}
	for err == nil && l.visits.Load() > 0 {
		err = pause.For(life, lookEvery)
	}
	if errors.Is(err, life.Err()) {
		err = nil
	}
	return errors.Join(err, s.Close())
}

func (l *listener) count(_ net.Conn, s http.ConnState) {
	switch s {
	case http.StateNew:
		l.conns.Add(1)
	case http.StateClosed, http.StateHijacked:
		l.conns.Add(-1)
	}
}
