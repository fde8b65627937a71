package apiserver

import (
	"context"
	"net"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/multiplex"
)

const (
	// connInterval is the time between new connections on each core of an overloaded server. A TLS handshake takes
	// about a tenth of that.
	connInterval = 10 * time.Millisecond
	// Twice maxConnDelay is shorter than the usual timeouts of clients.
	maxConnDelay      = 3 * time.Second
	readHeaderTimeout = 5 * time.Second
)

// limitUsers limits the connections of each client address.
func (s *Server) limitUsers(l net.Listener) net.Listener {
	return &limit.Listener{Listener: l, Rejected: func(client string) { s.b.Rejected("http", client) },
		Limit: func(c net.Conn) (string, int) {
			return limit.Client(c.RemoteAddr().String()), s.b.Limits.MaxConnsPerClient
		}}
}

// admitUser waits for the turn of a user's new connection.
func (s *Server) admitUser(c net.Conn) {
	interval := connInterval / time.Duration(runtime.GOMAXPROCS(0))
	s.gate.AdmitConnection(s.shutdownCtx, limit.Client(c.RemoteAddr().String()), interval, maxConnDelay)
	_ = c.SetReadDeadline(time.Now().Add(readHeaderTimeout)) // the read reports a closed connection
}

// limitLocal limits the total connections of non-root users, so that root can always connect.
func (s *Server) limitLocal(l net.Listener) net.Listener {
	return &limit.Listener{Listener: l, Rejected: func(client string) { s.b.Rejected("http", client) },
		Limit: func(c net.Conn) (string, int) {
			if local, ok := c.(Local); ok && local.Rooted() {
				return "root", 0
			}
			return "local users", s.b.Limits.MaxConnsPerClient
		}}
}

// limitTasks limits the connections of each task, and those of a namespace to a quarter of the listener's.
func (s *Server) limitTasks(l net.Listener) net.Listener {
	rejected := func(client string) { s.b.Rejected("http", client) }
	l = &limit.Listener{Listener: l, Rejected: rejected, Limit: func(c net.Conn) (string, int) {
		if task, ok := c.(interface{ Namespace() string }); ok {
			return "the tasks of namespace " + task.Namespace(), s.b.Limits.MaxConns / 4
		}
		return "", 0
	}}
	return &limit.Listener{Listener: l, Rejected: rejected,
		Limit: func(c net.Conn) (string, int) { return c.RemoteAddr().String(), s.b.Limits.MaxConnsPerClient }}
}

// limitPeers limits the connections of each non-member address and of each worker. A worker needs one connection for
// every blocking query that it forwards. An open cluster has no such limit.
func (s *Server) limitPeers(l net.Listener) net.Listener {
	return &limit.Listener{Listener: l, Rejected: func(client string) { s.b.Rejected("rpc", client) },
		Limit: func(c net.Conn) (string, int) {
			peer, secure := c.(Identified)
			if !secure {
				return "", 0
			}
			switch id, server := peer.Who(); {
			case server:
				return "", 0
			case id != "":
				return "node " + id, s.b.Limits.MaxConns / 2
			}
			return limit.Client(c.RemoteAddr().String()), s.b.Limits.MaxPeerConnsPerClient
		}}
}

// boundedListener closes connections beyond its limit, so that they cannot exhaust the agent's file descriptors.
type boundedListener struct {
	net.Listener
	gate  *gate
	limit int
	admit func(net.Conn) // if not nil, precedes the first read of each connection
}

// Accept returns the next connection within the limit.
func (l *boundedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.gate.enter(l.limit) {
			return &boundedConn{Conn: c, admit: l.admit, leave: sync.OnceFunc(l.gate.leave)}, nil
		}
		_ = c.Close() // over the limit
	}
}

type boundedConn struct {
	net.Conn
	admit    func(net.Conn)
	admitted sync.Once
	leave    func()
}

// Read implements net.Conn.
func (c *boundedConn) Read(p []byte) (int, error) {
	if c.admit != nil {
		c.admitted.Do(func() { c.admit(c) })
	}
	return c.Conn.Read(p)
}

// Close closes the connection and releases its slot.
func (c *boundedConn) Close() error {
	defer c.leave()
	return c.Conn.Close()
}

// closeUnusedOnShutdown closes the connections that have not sent a request when hs shuts down. A client keeps such a
// connection if another became idle while it dialed, and Shutdown would wait five seconds for it.
func closeUnusedOnShutdown(hs *http.Server) {
	var unused sync.Map // keyed by net.Conn
	next := hs.ConnState
	hs.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateNew {
			unused.Store(c, true)
		} else {
			unused.Delete(c)
		}
		if next != nil {
			next(c, state)
		}
	}

	hs.RegisterOnShutdown(func() {
		for c := range unused.Range {
			_ = c.(net.Conn).Close() // no response is in progress
		}
	})
}

const (
	// maxStrangerTime is how long a non-member may keep a connection.
	maxStrangerTime = time.Minute
	// maxPeerFrame is the size of an HTTP/2 frame, and so of the buffer that each connection retains.
	maxPeerFrame = 16 << 10
)

// enableHTTP2 lets members keep one connection for all their requests. The listener has already terminated TLS.
func enableHTTP2(hs *http.Server) {
	hs.Protocols = new(http.Protocols)
	hs.Protocols.SetHTTP1(true)
	hs.Protocols.SetUnencryptedHTTP2(true)
	hs.HTTP2 = &http.HTTP2Config{MaxReadFrameSize: maxPeerFrame}
	hs.IdleTimeout = multiplex.IdleTimeout

	var strangers sync.Map // *time.Timer by net.Conn
	hs.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		ctx = withPeerIdentity(ctx, c)
		if peer, secure := ctx.Value(identityKey{}).(peerInfo); secure && peer.nodeID == "" {
			strangers.Store(c, time.AfterFunc(maxStrangerTime, func() { _ = c.Close() }))
		}
		return ctx
	}
	hs.ConnState = func(c net.Conn, state http.ConnState) {
		if state != http.StateClosed {
			return
		}
		if timer, ok := strangers.LoadAndDelete(c); ok {
			timer.(*time.Timer).Stop()
		}
	}
}
