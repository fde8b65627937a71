package server

import (
	"net"
	"sync"

	"github.com/drover-io/drover/internal/limit"
)

// limitUsers limits the connections of each client address.
func (s *Server) limitUsers(l net.Listener) net.Listener {
	return &limit.Listener{Listener: l, Rejected: func(client string) { s.b.Rejected("http", client) },
		Limit: func(c net.Conn) (string, int) {
			return limit.Client(c.RemoteAddr().String()), s.b.Limits.MaxConnsPerClient
		}}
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
}

// Accept returns the next connection within the limit.
func (l *boundedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if l.gate.enter(l.limit) {
			return &boundedConn{Conn: c, leave: sync.OnceFunc(l.gate.leave)}, nil
		}
		_ = c.Close() // over the limit
	}
}

type boundedConn struct {
	net.Conn
	leave func()
}

// Close closes the connection and releases its slot.
func (c *boundedConn) Close() error {
	defer c.leave()
	return c.Conn.Close()
}
