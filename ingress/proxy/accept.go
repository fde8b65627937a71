package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state/entrypoint"
)

const (
	// silenceTimeout is how long a client may be silent before it is assumed to wait for a TCP server's greeting.
	silenceTimeout = time.Second
	// tlsHandshakeRecord is the first byte of a TLS connection.
	tlsHandshakeRecord = 0x16
)

// clientConn is an accepted connection whose first bytes can be inspected and then read again.
type clientConn struct {
	net.Conn // socket, or a reader of the PROXY protocol on top of it
	socket   net.Conn
	trusted  bool // from a trusted proxy
	peeked   []byte
	release  func()
}

// Read returns the inspected bytes first.
func (c *clientConn) Read(b []byte) (int, error) {
	if len(c.peeked) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.peeked)
	c.peeked = c.peeked[n:]
	return n, nil
}

// LocalAddr returns the node's address, whatever a PROXY protocol header says.
func (c *clientConn) LocalAddr() net.Addr { return c.socket.LocalAddr() }

// CloseWrite shuts down the sending side of the connection.
func (c *clientConn) CloseWrite() error { return closeWrite(c.socket) }

// Close closes the connection and releases its share of the limits.
func (c *clientConn) Close() error {
	defer c.release()
	return c.socket.Close()
}

// peek reads until it has inspected n bytes, or the deadline has passed.
func (c *clientConn) peek(n int) error {
	if len(c.peeked) >= n {
		return nil
	}
	buf := make([]byte, 512)
	read, err := io.ReadAtLeast(c.Conn, buf, n-len(c.peeked))
	c.peeked = append(c.peeked, buf[:read]...)
	return err
}

// clientHello is the part of a TLS ClientHello that routes depend on.
type clientHello struct {
	serverName string
	protocols  []string
}

// peekHello inspects the TLS ClientHello. It returns nil if there is no valid one.
func (c *clientConn) peekHello() (hello *clientHello) {
	var read bytes.Buffer
	_ = tls.Server(readOnlyConn{c, io.TeeReader(c, &read)}, &tls.Config{ // the handshake always fails
		GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			hello = &clientHello{h.ServerName, slices.Clone(h.SupportedProtos)}
			return nil, errors.ErrUnsupported
		}}).Handshake()
	c.peeked = append(read.Bytes(), c.peeked...)
	return hello
}

// readOnlyConn reads from a reader and sends nothing.
type readOnlyConn struct {
	net.Conn
	reader io.Reader
}

// Read reads from the reader.
func (c readOnlyConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

// Write fails.
func (readOnlyConn) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// looksLikeHTTP reports whether the first bytes of a connection are the start of an HTTP request.
func looksLikeHTTP(first []byte) bool {
	for _, start := range []string{"GET /", "HEAD /", "POST /", "PUT /", "DELETE /", "OPTIONS ", "PATCH /", "PRI * ",
		"PROPFIND /", "PROPPATCH /", "REPORT /", "MKCOL /", "COPY /", "MOVE /", "LOCK /", "UNLOCK /"} {
		if bytes.HasPrefix(first, []byte(start)) {
			return true
		}
	}
	return false
}

// handoff is a net.Listener that yields the connections that are sent to it.
type handoff struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newHandoff(addr net.Addr) *handoff {
	return &handoff{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept returns the next connection.
func (h *handoff) Accept() (net.Conn, error) {
	select {
	case c := <-h.conns:
		return c, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

// Close makes Accept fail.
func (h *handoff) Close() error {
	h.once.Do(func() { close(h.closed) })
	return nil
}

// Addr returns the address of the socket.
func (h *handoff) Addr() net.Addr { return h.addr }

func (h *handoff) send(c net.Conn) {
	select {
	case h.conns <- c:
	case <-h.closed:
		_ = c.Close()
	}
}

// accept starts a goroutine in handlers for each connection within the limits, until ctx is canceled or the socket
// fails. The goroutines close their connections when connCtx is canceled.
func (l *listener) accept(ctx, connCtx context.Context, socket net.Listener, handlers *sync.WaitGroup) error {
	slots := make(chan struct{}, maxConns)
	backoff := pause.Backoff{Initial: 5 * time.Millisecond, Max: time.Second}
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		conn, err := socket.Accept()
		if err != nil {
			<-slots
			if errno := new(syscall.Errno); !errors.As(err, errno) || pause.For(ctx, backoff.Next()) != nil {
				return err
			}
			continue // for example, no file descriptor is free
		}
		backoff.Reset()
		release := l.admit(conn)
		if release == nil {
			l.proxy.rejected.Add(1)
			_ = conn.Close() // nothing was sent on it
			<-slots
			continue
		}
		c := &clientConn{Conn: conn, socket: conn, release: sync.OnceFunc(func() {
			release()
			<-slots
		})}
		l.requests.Add(1)
		handlers.Go(func() {
			defer l.requests.Add(-1)
			var next *handoff
			defer func() {
				if next == nil {
					_ = c.Close()
				} else {
					next.send(c)
				}
			}()
			defer l.proxy.panics.Recover("ingress")
			defer context.AfterFunc(connCtx, func() { _ = conn.Close() })()
			next = l.dispatch(connCtx, c)
		})
	}
}

// dispatch serves a connection that a TCP route matches. For any other, it returns the HTTP server that is responsible,
// or nil if the connection must be closed.
func (l *listener) dispatch(ctx context.Context, c *clientConn) *handoff {
	t := l.proxy.table.Load()
	offer := t.offerAt(l.port, ipOf(c.LocalAddr()))
	timeout := headerTimeout
	if offer.tcp {
		timeout = silenceTimeout
	}
	l.proxy.acceptProxyProtocol(c, timeout)
	web := entrypoint.IsWebPort(l.port)
	if web && !offer.tcp && !offer.tls {
		return l.httpServer(c, false)
	}
	s := t.stream(l.port, ipOf(c.LocalAddr()), ipOf(c.RemoteAddr()))
	if len(s.entries) == 0 && !web && !c.trusted {
		return nil
	}
	offer.http = offer.http || web
	to, isTLS := s.choose(c, offer)
	if c.SetReadDeadline(time.Time{}) != nil {
		return nil
	}
	if to != nil {
		l.proxy.forwardStream(ctx, c, s, t.shared.balance(to))
		return nil
	}
	if !offer.http || len(c.peeked) == 0 || s.startTLS {
		return nil
	}
	return l.httpServer(c, isTLS)
}

// httpServer returns the server for a connection. Port 80 never uses TLS, and port 443 always does.
func (l *listener) httpServer(c *clientConn, isTLS bool) *handoff {
	secure := l.port == entrypoint.HTTPSPort || (isTLS && l.port != entrypoint.HTTPPort)
	return l.handoffs[connKind{secure: secure, trusted: c.trusted}]
}

// choose inspects a connection as far as necessary, and returns its TCP route, or nil.
func (s *stream) choose(c *clientConn, offer offer) (to *route, isTLS bool) {
	plain := s.findPlain()
	if plain != nil && !offer.http && !offer.tls {
		return plain, false
	}
	timeout := headerTimeout
	if plain != nil {
		timeout = silenceTimeout
	}
	_ = c.SetReadDeadline(time.Now().Add(timeout)) // if this fails, so does the read
	if err := c.peek(1); errors.Is(err, os.ErrDeadlineExceeded) {
		return plain, false
	} else if err != nil {
		return nil, false
	}
	_ = c.SetReadDeadline(time.Now().Add(headerTimeout))
	if plain == nil && offer.tls {
		s.startTLS = acceptStartTLS(c)
	}
	switch {
	case len(c.peeked) == 0:
		return nil, false
	case c.peeked[0] == tlsHandshakeRecord:
		if plain != nil || offer.tls {
			to = s.findTLS(c.peekHello(), plain)
		}
		return to, true
	case offer.http && looksLikeHTTP(c.peeked):
		return nil, false
	}
	return plain, false
}
