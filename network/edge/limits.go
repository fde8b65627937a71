package edge

import (
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/net/netutil"

	"github.com/drover-io/drover/internal/limit"
)

const (
	// The limits on DNS connections over TCP. Beyond maxConns, new ones wait; beyond the others, they are closed.
	maxConns             = 4096
	maxConnsPerNamespace = 1024
	maxConnsPerClient    = 256
	// The limits on queries that wait for the node's resolvers. All programs on the host network count as one client.
	maxForwarded             = 4096
	maxForwardedPerNamespace = 1024
	maxForwardedPerClient    = 512
	// writeTimeout is how long a client may take to accept a response over TCP.
	writeTimeout = 5 * time.Second
)

// forwardLimiter counts the queries that wait for the node's resolvers.
type forwardLimiter struct {
	byClient    limit.Counter[netip.Addr]
	byNamespace limit.Counter[string]
	total       limit.Counter[struct{}]
}

// client is the sender of a query.
type client struct {
	addr      netip.Addr
	namespace string // "" for programs on the host network
}

// acquire counts a query until release is called, or returns an error if that exceeds a limit.
func (f *forwardLimiter) acquire(c client) (release func(), err error) {
	if !f.byClient.Acquire(c.addr, maxForwardedPerClient) {
		return nil, fmt.Errorf("%d queries of this client are waiting for the node's resolvers", maxForwardedPerClient)
	}
	if !f.byNamespace.Acquire(c.namespace, maxForwardedPerNamespace) {
		f.byClient.Release(c.addr)
		return nil, fmt.Errorf("%d queries of this namespace are waiting for the node's resolvers",
			maxForwardedPerNamespace)
	}
	if !f.total.Acquire(struct{}{}, maxForwarded) {
		f.byClient.Release(c.addr)
		f.byNamespace.Release(c.namespace)
		return nil, fmt.Errorf("%d queries are waiting for the node's resolvers", maxForwarded)
	}
	return func() {
		f.byClient.Release(c.addr)
		f.byNamespace.Release(c.namespace)
		f.total.Release(struct{}{})
	}, nil
}

// limitListener applies the connection limits to a listener.
func (s *server) limitListener(l net.Listener) net.Listener {
	rejected := func(string) {
		s.rejected.Add(1)
		s.upstream.refusals.Add("DNS connections", "", "a client or a namespace has its share of the DNS connections")
	}
	l = &limit.Listener{Listener: netutil.LimitListener(l, maxConns), Rejected: rejected,
		Limit: func(c net.Conn) (string, int) { return limit.Client(c.RemoteAddr().String()), maxConnsPerClient }}
	return timeoutListener{&limit.Listener{Listener: l, Rejected: rejected, Limit: func(c net.Conn) (string, int) {
		return s.snapshot.Load().pods[addrOf(c.RemoteAddr())], maxConnsPerNamespace
	}}}
}

func addrOf(a net.Addr) netip.Addr {
	if a, ok := a.(interface{ AddrPort() netip.AddrPort }); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// timeoutListener sets a deadline on writes, which dns.Server does only for reads.
type timeoutListener struct{ net.Listener }

// Accept returns the next connection.
func (l timeoutListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return timeoutConn{c}, nil
}

type timeoutConn struct{ net.Conn }

// Write closes the connection if the client does not accept b in time.
func (c timeoutConn) Write(b []byte) (n int, err error) {
	if err = c.SetWriteDeadline(time.Now().Add(writeTimeout)); err == nil {
		n, err = c.Conn.Write(b)
	}
	if err != nil {
		_ = c.Close() // a partial response may have been sent
	}
	return n, err
}
