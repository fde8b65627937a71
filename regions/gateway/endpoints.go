package gateway

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// An endpoint has endpointTimeout to accept a connection, which allows for one lost packet. All endpoints together
	// have endpointsTimeout.
	endpointTimeout, endpointsTimeout = 1500 * time.Millisecond, 4 * time.Second
	maxEndpointAttempts               = 5
)

var errNoEndpoint = errors.New("no allocation is ready")

// dialEndpoint connects to one of the selected endpoints of a service in this region. It returns errNoEndpoint if there
// is none.
func (g *Gateway) dialEndpoint(
	ctx context.Context, t *state.NetTable, service state.ServiceKey, selects func(*state.Endpoint) bool,
) (conn net.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, endpointsTimeout)
	defer cancel()

	addrs := g.endpoints(t, service, selects)
	err = errNoEndpoint
	for _, addr := range addrs[:min(len(addrs), maxEndpointAttempts)] {
		conn, err = (&net.Dialer{Timeout: endpointTimeout}).DialContext(ctx, "tcp", addr.String())
		if ctx.Err() != nil {
			break
		}

		g.cooldowns.record(addr, err != nil)
		if err == nil {
			break
		}
	}
	return conn, err
}

// endpoints returns the addresses of the selected endpoints in the order in which to try them: those in this site
// first, those that have just failed last, and otherwise at random by weight.
func (g *Gateway) endpoints(
	t *state.NetTable, service state.ServiceKey, selects func(*state.Endpoint) bool,
) (addrs []netip.AddrPort) {
	s := t.Service(service)
	if s == nil {
		return nil
	}

	type candidate struct {
		addr netip.AddrPort
		rank int
		draw float64
	}
	var all []candidate
	reachable := t.Reachable(s.Endpoints, selects)
	for i := range reachable {
		e := &reachable[i]
		ip := t.Addr(e.Node, e.Slot)
		if !selects(e) || !ip.IsValid() {
			continue
		}

		c := candidate{addr: netip.AddrPortFrom(ip, uint16(e.Port))}
		c.draw = rand.ExpFloat64() / float64(max(1, e.Weight))
		if g.cooldowns.recent(c.addr) {
			c.rank = 2
		} else if !t.Prefers(s, e) {
			c.rank = 1
		}
		all = append(all, c)
	}

	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(a.rank-b.rank, cmp.Compare(a.draw, b.draw)) })
	for _, c := range all {
		addrs = append(addrs, c.addr)
	}
	return addrs
}

// listensOn selects the endpoints of a service port.
func listensOn(port int) func(*state.Endpoint) bool {
	return func(e *state.Endpoint) bool { return e.Listen == port }
}
