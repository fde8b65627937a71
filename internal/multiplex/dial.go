package multiplex

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

const (
	// UserTimeout is how long data on a shared connection may remain unacknowledged, see TCP_USER_TIMEOUT in tcp(7).
	// Unlike a ping, it does not expire because the server is overloaded or frozen.
	UserTimeout = 3 * time.Second
	// HandshakeTimeout limits the dial of a shared connection, which continues after its requests have timed out.
	HandshakeTimeout = 30 * time.Second
	// IdleTimeout is how long a server keeps a connection without requests. Clients close theirs sooner.
	IdleTimeout = 10 * time.Minute
)

// Dial connects to a peer listener.
type Dial func(ctx context.Context, addr string) (net.Conn, error)

type requestedKey struct{}

// Requested reports whether ctx belongs to the dial of a shared connection. Such a dial offers Protocols, and applies
// UserTimeout and HandshakeTimeout.
func Requested(ctx context.Context) bool { return ctx.Value(requestedKey{}) != nil }

// Protocols returns the ALPN protocol IDs in order of preference.
func Protocols() []string { return []string{"h2", "http/1.1"} }

func negotiatedHTTP2(c net.Conn) bool {
	encrypted, ok := c.(interface{ ConnectionState() tls.ConnectionState })
	return ok && encrypted.ConnectionState().NegotiatedProtocol == "h2"
}
