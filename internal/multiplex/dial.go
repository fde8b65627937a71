package multiplex

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

const (
	// UserTimeout is how long data on a shared connection may remain unacknowledged, see TCP_USER_TIMEOUT in tcp(7).
	// Unlike a ping, it does not expire on an overloaded or frozen server until its receive buffer is full.
	UserTimeout = 3 * time.Second
	// HandshakeTimeout limits the dial of a shared connection, which continues after its requests have timed out.
	HandshakeTimeout = 30 * time.Second
	// IdleTimeout is how long a server keeps a connection without requests. Clients close theirs sooner.
	IdleTimeout = 10 * time.Minute
)

// Dial connects to a peer listener.
type Dial func(ctx context.Context, addr string) (net.Conn, error)

type requestedKey struct{}

// Request returns a context in which a dial or a handshake negotiates HTTP/2.
func Request(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestedKey{}, true)
}

// Requested reports whether ctx derives from Request. A dial then applies UserTimeout and HandshakeTimeout.
func Requested(ctx context.Context) bool { return ctx.Value(requestedKey{}) != nil }

// Protocols returns the ALPN protocol IDs for a handshake, in order of preference.
func Protocols(ctx context.Context) []string {
	if !Requested(ctx) {
		return nil
	}
	return []string{"h2", "http/1.1"}
}

// Negotiated reports whether the TLS handshake of c has selected HTTP/2.
func Negotiated(c net.Conn) bool {
	encrypted, ok := c.(interface{ ConnectionState() tls.ConnectionState })
	return ok && encrypted.ConnectionState().NegotiatedProtocol == "h2"
}
