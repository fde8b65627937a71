package multiplex

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
)

const (
	minRedialDelay, maxRedialDelay = 50 * time.Millisecond, time.Second
	// maxAttempts limits how often a request finds that a new connection is already unusable.
	maxAttempts = 3
)

// errUseHTTP2 ends the dial of an HTTP/1.1 connection if there is an HTTP/2 connection instead. A caller sees it only
// after maxAttempts.
var errUseHTTP2 = errors.New("the server closed the connection")

// Transport is an http.RoundTripper for short requests and long polls. Requests with a body must set GetBody.
type Transport struct {
	dial         Dial
	http1, http2 *http.Transport

	mu      sync.Mutex
	servers map[string]*server
	open    []*http.ClientConn // includes those that only finish their requests
}

// server is the state of one address.
type server struct {
	conn      *http.ClientConn
	full      []*http.ClientConn // replaced because they had no stream left
	http1Only bool               // as of the last dial
	dialing   *pendingDial       // nil if none is in progress

	backoff pause.Backoff
	retryAt time.Time
	failure error // returned until retryAt
}

type pendingDial struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

type connKey struct{}

// New returns a transport. The DialContext of http1 is not used.
func New(dial Dial, http1 *http.Transport) *Transport {
	t := &Transport{dial: dial, http1: http1.Clone(), http2: http1.Clone(), servers: map[string]*server{}}
	t.http1.DialContext = t.dialHTTP1

	t.http2.Protocols = new(http.Protocols)
	t.http2.Protocols.SetUnencryptedHTTP2(true)
	t.http2.IdleConnTimeout = IdleTimeout - time.Minute
	t.http2.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return ctx.Value(connKey{}).(net.Conn), nil
	}
	return t
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	for attempt := 0; ; attempt++ {
		if conn := t.reserve(req.URL.Host); conn != nil {
			return conn.RoundTrip(req)
		}

		res, err := t.http1.RoundTrip(req)
		if !errors.Is(err, errUseHTTP2) || attempt == maxAttempts {
			return res, err
		}

		if req.GetBody != nil {
			req = req.Clone(req.Context())
			if req.Body, err = req.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

// reserve returns an HTTP/2 connection with a reserved stream, or nil. If no connection has a stream left, the request
// opens another, so that long polls cannot delay a lease.
func (t *Transport) reserve(addr string) *http.ClientConn {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.servers[addr]
	if s == nil {
		return nil
	}

	if s.conn != nil {
		if s.conn.Reserve() == nil {
			return s.conn
		}
		s.conn, s.full = nil, append(s.full, s.conn)
	}

	s.full = slices.DeleteFunc(s.full, func(c *http.ClientConn) bool { return c.Err() != nil })
	for _, c := range s.full {
		if c.Reserve() == nil {
			return c
		}
	}
	return nil
}

// dialHTTP1 returns an HTTP/1.1 connection or errUseHTTP2. Unless the server is known to need a connection for each
// request, it dials once at a time. net/http does not cancel ctx when the request times out.
func (t *Transport) dialHTTP1(ctx context.Context, _, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(Request(ctx), HandshakeTimeout)
	defer cancel()
	own := &pendingDial{cancel: cancel, done: make(chan struct{})}
	defer close(own.done)

	for {
		other, err := t.beginDial(addr, own)
		if err != nil {
			return nil, err
		}
		if other == nil {
			break
		}
		<-other.done
		if other.err != nil {
			return nil, other.err
		}
	}

	conn, err := t.dial(ctx, addr)
	if err != nil {
		own.err = t.endDial(ctx, addr, own, nil, err)
		return nil, own.err
	}

	var shared *http.ClientConn
	if Negotiated(conn) {
		shared, err = t.http2.NewClientConn(context.WithValue(ctx, connKey{}, conn), "http", addr)
	}

	if own.err = t.endDial(ctx, addr, own, shared, err); own.err != nil {
		_ = conn.Close() // no request was sent
		return nil, own.err
	}
	if shared != nil {
		return nil, errUseHTTP2
	}
	return conn, nil
}

// beginDial returns the dial to wait for, or nil if own may proceed.
func (t *Transport) beginDial(addr string, own *pendingDial) (*pendingDial, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.servers[addr]
	if s == nil {
		s = &server{backoff: pause.Backoff{Initial: minRedialDelay, Max: maxRedialDelay}}
		t.servers[addr] = s
	}

	switch {
	case s.conn != nil:
		return nil, errUseHTTP2
	case s.dialing != nil:
		return s.dialing, nil
	case time.Now().Before(s.retryAt):
		return nil, s.failure
	case !s.http1Only:
		s.dialing = own
	}
	return nil, nil
}

// endDial records the result of a dial. It returns an error if the connection must not be used.
func (t *Transport) endDial(ctx context.Context, addr string, own *pendingDial, c *http.ClientConn, err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.servers[addr]
	if s.dialing == own {
		s.dialing = nil
	}

	switch {
	case err != nil:
		// Only a handshake is work for the server, so a restarted one is found without delay.
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
			delay := s.backoff.Next()
			s.retryAt, s.failure = time.Now().Add(delay/2+rand.N(delay/2)), err
		}
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	case c != nil && s.conn != nil: // concurrent dials have found an upgraded server
		return errUseHTTP2
	case c != nil:
		t.open = slices.DeleteFunc(t.open, func(c *http.ClientConn) bool { return c.Err() != nil })
		s.conn, t.open = c, append(t.open, c)
	}

	s.http1Only = c == nil
	s.backoff.Reset()
	return nil
}

// CloseIdleConnections closes the idle HTTP/1.1 connections.
func (t *Transport) CloseIdleConnections() { t.http1.CloseIdleConnections() }

// Close closes the HTTP/2 connections and the idle HTTP/1.1 connections. Later requests open new ones.
func (t *Transport) Close() {
	t.http1.CloseIdleConnections()

	t.mu.Lock()
	open := t.open
	t.open = nil
	for _, s := range t.servers {
		if s.dialing != nil {
			s.dialing.cancel()
		}
	}
	t.mu.Unlock()

	for _, c := range open {
		_ = c.Close() // its requests report the error
	}
}
