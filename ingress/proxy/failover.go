package proxy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/state"
)

// tunnelReuse is how long a tunnel gets new requests. An old one may lead to a region that is no longer the first
// choice.
const tunnelReuse = 5 * time.Second

// checkedTunnelReuse replaces tunnelReuse for a tunnel that was opened to check that a region reaches an endpoint.
const checkedTunnelReuse = 100 * time.Millisecond

// tunnels holds the means to reach other regions. Its connections are pooled apart from those to local backends.
type tunnels struct {
	dial       func(context.Context, *state.NetFailover) (net.Conn, error)
	transports *transports
	// upgrades never negotiates HTTP/2, which cannot switch protocols, and which the other region's proxy offers even
	// if the backend does not.
	upgrades *http.Transport
}

type failoverKey struct{}

// SetTunnels sets the function that connects to a service in another region. Without it, no route fails over. It must
// be called before Serve.
func (p *Proxy) SetTunnels(dial func(context.Context, *state.NetFailover) (net.Conn, error)) {
	upgrades := newTransport(nil)
	upgrades.ForceAttemptHTTP2, upgrades.DisableKeepAlives = false, true

	p.tunnels = &tunnels{dial, newTransports(), upgrades}
	p.tunnels.transports.unpooled[upgrades] = upgrades
	p.tunnels.transports.setDial(func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := dial(ctx, ctx.Value(failoverKey{}).(*state.NetFailover))
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tunnel", Err: fmt.Errorf("%w: %w", errNoBackend, err)}
		}
		return conn, nil
	})
}

// failoverOf returns the failover that may take a route's traffic now, or nil. Traffic from another region has none, so
// it cannot loop.
func (p *Proxy) failoverOf(r *route) *state.NetFailover {
	if p.tunnels == nil || r.export != nil {
		return nil
	}

	t := p.source.Load()
	all := t.Regions.FailoversOf(r.service)
	if len(all) == 0 {
		return nil
	}
	if s := t.Service(r.service); s == nil || s.OnDemand {
		return nil
	}

	for i := range all {
		f := &all[i]
		samePort := r.Port == 0 || r.Port == f.Block.Port // a tunnel reaches only the block's own port
		if len(f.Regions) > 0 && samePort && f.Block.Serves(&r.Route) {
			return f
		}
	}
	return nil
}

// routed returns a failover as a route may use it. A block without routes can be the backend of another
// service's router, which must then reach only the same block in another region.
func routed(f *state.NetFailover, r *route) *state.NetFailover {
	f = new(*f)
	f.Route = tunnelRoute(&r.Route)
	if f.Backend.Routes == "" {
		f.Backend.Routes = "foreign" // equals no digest
	}
	return f
}

// connectWithFailover connects a TCP stream to a usable backend, else to another region, else to any backend.
func (p *Proxy) connectWithFailover(
	ctx context.Context, s *stream, r *route, f *state.NetFailover,
) (net.Conn, *backend, error) {
	usable := r.backends.Load().usable()
	if usable {
		if c, b, err := r.dial(ctx, "tcp", s.request); err == nil {
			return c, b, nil
		}
	}

	c, err := p.tunnels.dial(ctx, routed(f, r))
	if err != nil && !usable {
		return r.dial(ctx, "tcp", s.request)
	}
	return c, &backend{open: new(atomic.Int64)}, err
}

// fallbackTransport uses its second transport if no backend of the first has received the request.
type fallbackTransport struct{ first, second http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t fallbackTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	body := &watchedBody{ReadCloser: req.Body}
	if req.Body != nil {
		req = new(*req)
		req.Body = body
	}

	resp, firstErr := t.first.RoundTrip(req)
	if !unsent(firstErr) || body.read.Load() {
		return resp, firstErr
	}

	resp, err := t.second.RoundTrip(req)
	if errors.Is(err, errNoBackend) {
		err = firstErr // says more
	}
	return resp, err
}

// failedTransport stands for an attempt that has already failed.
type failedTransport struct{ err error }

// RoundTrip implements http.RoundTripper.
func (t failedTransport) RoundTrip(*http.Request) (*http.Response, error) { return nil, t.err }

// tunnelTransport sends a request to another region.
type tunnelTransport struct {
	*request
	failover *state.NetFailover
}

// RoundTrip implements http.RoundTripper.
func (t tunnelTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	f, body := routed(t.failover, t.route), newReplayBody(req)
	if body != nil && req.ContentLength <= maxReplayBytes {
		body.limit = maxReplayBytes // any method may be repeated after headerUnsent
	}
	t.backend = t.trackAt(nil)
	hideIdempotencyKey(req)
	req, stopTimeout := t.withTimeout(req)
	defer stopTimeout()

	transports := t.proxy.tunnels.transports
	transport, scheme := transports.forRequest(req, t.route)
	if scheme == "https" && req.Header.Get("Upgrade") != "" {
		transport = t.proxy.tunnels.upgrades
	}

	// An upload that cannot be repeated gets a fresh tunnel, which a region refuses unless it reaches an endpoint.
	unknownLength := req.ContentLength < 0 && !isGRPC(req)
	if unknownLength || req.ContentLength > maxReplayBytes {
		f.Route.Retry = true
	}

	out := req.WithContext(context.WithValue(req.Context(), failoverKey{}, f))
	out.URL = new(*req.URL)
	out.URL.Scheme, out.URL.Host = scheme, poolAddr(f, time.Now())
	if out.Host == "" {
		out.Host = net.JoinHostPort(f.Name, strconv.Itoa(f.Port))
	}

	resp, err := transports.send(transport, out, body)
	for body.replayable() {
		if f = retryOf(f, req, resp, err); f == nil {
			break
		}
		if err == nil {
			_ = resp.Body.Close()
		}

		out = out.WithContext(context.WithValue(req.Context(), failoverKey{}, f))
		out.Body = body.open()
		resp, err = transports.unpooled[transport].RoundTrip(out)
	}
	if err != nil {
		return nil, cmp.Or(context.Cause(req.Context()), err)
	}

	resp.Header.Del(headerUnsent)
	t.table = nil // a long response must not keep replaced routes in memory
	t.trackResponse()
	return resp, nil
}

// retryOf returns the failover with which to repeat a request after a result, or nil. A second retry requires that a
// region has been ruled out.
func retryOf(f *state.NetFailover, req *http.Request, resp *http.Response, err error) *state.NetFailover {
	left := f.Regions
	switch {
	case err == nil && isUnsent(resp):
		left = slices.DeleteFunc(slices.Clone(left), func(r string) bool { return r == resp.Header.Get(headerUnsent) })
	case err == nil, errors.Is(err, errNoBackend), req.Context().Err() != nil, !safeToRetry(req):
		return nil
	}

	nothingNew := f.Route.Retry && len(left) == len(f.Regions)
	if nothingNew || len(left) == 0 {
		return nil
	}

	next := *f
	next.Regions, next.Route.Retry = left, true
	return &next
}

// isUnsent reports whether the other region's proxy has found no backend for a request.
func isUnsent(resp *http.Response) bool {
	return resp.StatusCode >= http.StatusBadGateway && resp.Header[headerUnsent] != nil
}

// poolAddr returns the address under which a transport pools the tunnels of a failover. It is never dialed. It is an IP
// address so that, as for a local backend, TLS sends no server name, and its hash resists collisions so that no job can
// get the tunnels of another.
func poolAddr(f *state.NetFailover, now time.Time) string {
	period := now.UnixNano() / int64(tunnelReuse)
	if f.Route.Retry {
		period = now.UnixNano() / int64(checkedTunnelReuse)
	}

	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %v %d", f.Namespace, f.Name, f.Regions, f.Backend, f.Route,
		period))
	return netip.AddrPortFrom(netip.AddrFrom16([16]byte(sum[:16])), uint16(f.Port)).String()
}
