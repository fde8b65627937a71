package agent

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
)

// joinDialTimeout limits a TCP connect, which the server's kernel completes even if its agent is busy.
// joinResponseTimeout limits waiting for the agent itself.
const joinDialTimeout, joinResponseTimeout = 5 * time.Second, 15 * time.Second

// joinTransport sends the requests of one join attempt to a server whose certificate matches the invitation.
type joinTransport struct {
	base    *http.Transport
	cancel  context.CancelFunc
	clock   func() time.Time
	reached atomic.Bool

	offset      time.Duration // local clock minus the Date header of the last response
	offsetKnown bool
}

// handshakeError is a failed TLS handshake.
type handshakeError struct{ error }

func newJoinTransport(ctx context.Context, a *Agent, i trust.Invitation) *joinTransport {
	ctx, cancel := context.WithCancel(ctx)
	t := &joinTransport{cancel: cancel, clock: a.opts.Clock}
	t.base = &http.Transport{DialContext: func(_ context.Context, _, addr string) (net.Conn, error) {
		dialing, cancel := context.WithTimeout(ctx, joinDialTimeout)
		defer cancel()
		raw, err := a.network.Dial(dialing, addr)
		if err != nil {
			return nil, err
		}
		before := t.reached.Swap(true)
		conn, err := i.Connect(ctx, raw)
		if err != nil {
			closeQuietly(raw)
			if ctx.Err() == nil { // the other end closed the connection
				t.reached.Store(before)
			}
			return nil, handshakeError{err}
		}
		return conn, nil
	}}
	return t
}

func (t *joinTransport) client(addr, nodeID string) (*api.Client, error) {
	return api.New(api.Config{Addr: "http://" + addr, NodeID: nodeID, HTTPClient: &http.Client{Transport: t}})
}

func (t *joinTransport) close() {
	t.cancel()
	t.base.CloseIdleConnections()
}

// RoundTrip sends a request and records the server's clock offset.
func (t *joinTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := t.base.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if date, err := http.ParseTime(res.Header.Get("Date")); err == nil {
		t.offset = t.clock().Sub(date.Add(time.Second / 2))
		t.offsetKnown = true // Date is truncated to seconds
	}
	return res, nil
}

// clockOffset returns how far this node's clock is ahead of the server's. The server rejects a ping from a node that
// has not joined, but every version sets a Date header on the rejection.
func (t *joinTransport) clockOffset(ctx context.Context, c *api.Client) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, joinResponseTimeout)
	defer cancel()
	_, err := c.Ping(ctx)
	if !t.offsetKnown {
		return 0, cmp.Or(err, errors.New("the server's response has no Date header"))
	}
	return t.offset, nil
}
