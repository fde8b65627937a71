package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// openTimeout limits the time for one gateway to connect to an endpoint, and dialTimeout that for all gateways.
	openTimeout, dialTimeout = endpointsTimeout + time.Second, 10 * time.Second
	// maxLinkAttempts lets a tunnel try a new connection to a gateway that has just been restarted.
	maxLinkAttempts = 2
)

var (
	errNoGateway = errors.New("no gateway of another region is reachable")
	// errRefused means that a gateway is running, but has not opened a tunnel.
	errRefused = errors.New("the gateway has not opened a tunnel")
)

// Dial opens a tunnel to the port of a failover, in the first of its regions that accepts it. ctx limits only the
// opening. The connection has a CloseWrite method.
func (g *Gateway) Dial(ctx context.Context, f *state.NetFailover) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()

	attempts, lastErr := map[*link]int{}, errNoGateway
	for ctx.Err() == nil {
		l, conn, changed := g.choose(f, attempts)
		if conn == nil && changed == nil {
			return nil, lastErr
		}
		if conn == nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}

		t, err := g.open(ctx, conn, f)
		if err == nil {
			g.recordRefusal(l, f.ServicePort, nil)
			return t, nil
		}

		attempts[l]++
		lastErr = fmt.Errorf("region %s: %w", l.region, err)
		if errors.Is(err, errRefused) {
			attempts[l] = maxLinkAttempts
			g.recordRefusal(l, f.ServicePort, err)
		}
	}
	return nil, ctx.Err()
}

func (g *Gateway) recordRefusal(l *link, port state.ServicePort, err error) {
	l.refused.record(port, err != nil)

	g.mu.Lock()
	defer g.mu.Unlock()
	l.refusal, l.refusedAt = err, time.Now()
}

// choose reserves a tunnel on the best connection for a failover. If a better one is about to open, it returns a
// channel to wait on instead. It returns neither if no gateway is left.
func (g *Gateway) choose(f *state.NetFailover, attempts map[*link]int) (*link, *outbound, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()

	// A gateway that has just refused the port or lost its connection comes after the other gateways of all regions.
	for _, lastResort := range []bool{false, true} {
		for _, region := range f.Regions {
			connecting := false
			for _, l := range g.linksTo(region) {
				if attempts[l] >= maxLinkAttempts || !lastResort && l.refused.recent(f.ServicePort) {
					continue
				}
				if conn := l.reserve(); conn != nil {
					return l, conn, nil
				}

				l.wake()
				mayConnect := l.err == nil || lastResort && errors.Is(l.err, errLost)
				connecting = connecting || mayConnect && len(l.conns) < maxConnsPerLink
			}

			if connecting {
				return nil, nil, g.changed
			}
		}
	}
	return nil, nil, nil
}

// linksTo returns the links to the gateways of a region in random order. g.mu must be held.
func (g *Gateway) linksTo(region string) (all []*link) {
	peer := g.table.Load().Regions.Peer(region)
	if peer == nil || g.ctx.Err() != nil {
		return nil
	}

	for _, i := range rand.Perm(len(peer.Gateways)) {
		if l := g.links[linkKey{region, peer.Gateways[i]}]; l != nil && l.wanted {
			all = append(all, l)
		}
	}
	return all
}

// reserve returns a connection on which it has reserved a tunnel, or nil. Gateway.mu must be held.
func (l *link) reserve() *outbound {
	for _, c := range l.conns {
		if c.Reserve() == nil {
			return c
		}
	}
	return nil
}

// open opens the tunnel that was reserved on a connection.
func (g *Gateway) open(ctx context.Context, conn *outbound, f *state.NetFailover) (*tunnel, error) {
	reader, received := net.Pipe()
	sent, writer := net.Pipe()
	t := &tunnel{Conn: reader, out: writer}
	t.ctx, t.abort = context.WithCancel(g.ctx)
	context.AfterFunc(t.ctx, func() { _ = sent.Close() }) // the transport does not interrupt its read

	openCtx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	stop := context.AfterFunc(openCtx, t.abort)
	resp, err := conn.RoundTrip(connectRequest(t.ctx, failoverHeader(f), sent))

	switch inTime := stop(); {
	case !inTime && ctx.Err() != nil:
		err = ctx.Err()
	case !inTime:
		err = fmt.Errorf("%w within %s", errRefused, openTimeout)
	case err == nil && resp.StatusCode != http.StatusOK:
		err = fmt.Errorf("%w: %s", errRefused, describeRefusal(resp.StatusCode))
	}
	if err != nil {
		t.abort()
		if resp != nil {
			_ = resp.Body.Close()
		}
		return nil, err
	}

	go func() { // ends with the tunnel, at the latest when the Gateway is closed
		defer g.panics.Recover(handlerName)
		t.receive(received, resp.Body)
	}()
	return t, nil
}

func connectRequest(ctx context.Context, h http.Header, body io.ReadCloser) *http.Request {
	u := &url.URL{Scheme: "https", Host: authority}
	return (&http.Request{Method: http.MethodConnect, URL: u, Header: h, Body: body}).WithContext(ctx)
}

// describeRefusal does not name the service, because the readers of a node may have no access to its namespace.
func describeRefusal(status int) string {
	switch status {
	case http.StatusForbidden:
		return "the service is not exported to this region"
	case http.StatusTooManyRequests:
		return "this region has too many"
	case http.StatusServiceUnavailable:
		return "no endpoint of the service accepts its connection"
	}
	return fmt.Sprint("status ", status)
}
