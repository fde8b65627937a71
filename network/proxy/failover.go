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
	"strconv"
	"time"

	"github.com/drover-io/drover/state"
)

// tunnelReuse is how long a tunnel gets new requests. The gateway chooses an endpoint only for a new tunnel, so an old
// one may lead to an allocation that is about to stop, or to a region that is no longer the first choice.
const tunnelReuse = 5 * time.Second

// tunnels holds the means to reach other regions. Its connections are pooled apart from those to local backends.
type tunnels struct {
	dial       func(context.Context, *state.NetFailover) (net.Conn, error)
	transports *transports
}

type failoverKey struct{}

// SetTunnels sets the function that connects to a service in another region. Without it, no route fails over. It must
// be called before Serve.
func (p *Proxy) SetTunnels(dial func(context.Context, *state.NetFailover) (net.Conn, error)) {
	p.tunnels = &tunnels{dial, newTransports()}
	p.tunnels.transports.setDial(func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := dial(ctx, ctx.Value(failoverKey{}).(*state.NetFailover))
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tunnel", Err: fmt.Errorf("%w: %w", errNoBackend, err)}
		}
		return conn, nil
	})
}

// failoverOf returns the failover that takes a route's traffic now, or nil.
func (p *Proxy) failoverOf(r *route) *state.NetFailover {
	if p.tunnels == nil || len(r.backends.Load().stable.all) > 0 {
		return nil
	}

	t := p.source.Load()
	if s := t.Service(r.service); s == nil || s.OnDemand {
		return nil
	}

	all := t.Regions.FailoversOf(r.service)
	for i := range all {
		f := &all[i]
		samePort := r.Port == 0 || r.Port == f.Block.Port // a tunnel reaches only the block's own port
		if len(f.Regions) > 0 && samePort && f.Block.Serves(&r.Route) {
			return routed(f)
		}
	}
	return nil
}

// routed returns a failover as a route may use it. A block without routes can be the backend of another
// service's router, which must then reach only the same block in another region.
func routed(f *state.NetFailover) *state.NetFailover {
	if f.Backend.Routes == "" {
		f = new(*f)
		f.Backend.Routes = "foreign" // equals no digest
	}
	return f
}

// tunnelTransport sends a request to another region.
type tunnelTransport struct {
	*request
	failover *state.NetFailover
}

// RoundTrip implements http.RoundTripper.
func (t tunnelTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	body := newReplayBody(req)
	hideIdempotencyKey(req)
	req, stopTimeout := t.withTimeout(req)
	defer stopTimeout()

	transports := t.proxy.tunnels.transports
	transport, scheme := transports.forRequest(req, t.route)
	out := req.WithContext(context.WithValue(req.Context(), failoverKey{}, t.failover))
	out.URL = new(*req.URL)
	out.URL.Scheme, out.URL.Host = scheme, poolAddr(t.failover, time.Now())
	if out.Host == "" {
		out.Host = net.JoinHostPort(t.failover.Name, strconv.Itoa(t.failover.Port))
	}

	resp, err := transports.send(transport, out, body)
	aborted := err != nil && !errors.Is(err, errNoBackend) && req.Context().Err() == nil
	if aborted && safeToRetry(req) {
		resp, err = transports.unpooled[transport].RoundTrip(out)
	}
	if err != nil {
		return nil, cmp.Or(context.Cause(req.Context()), err)
	}

	t.table = nil // a long response must not keep replaced routes in memory
	t.trackResponse()
	return resp, nil
}

// poolAddr returns the address under which a transport pools the tunnels of a failover. It is never dialed. It is an IP
// address so that, as for a local backend, TLS sends no server name, and its hash resists collisions so that no job can
// get the tunnels of another.
func poolAddr(f *state.NetFailover, now time.Time) string {
	period := now.UnixNano() / int64(tunnelReuse)
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %d", f.Namespace, f.Name, f.Regions, f.Backend, period))
	return netip.AddrPortFrom(netip.AddrFrom16([16]byte(sum[:16])), uint16(f.Port)).String()
}
