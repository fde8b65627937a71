package reach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	// RouteInterval is the time between two rounds of Routes.Probe.
	RouteInterval = 3 * time.Second
	// dialTimeout is that of the ingress. It allows for one lost packet.
	dialTimeout = 1500 * time.Millisecond
	// probersPerService is how many nodes probe the routes of a service.
	probersPerService = 5
	// Each round probes the next sweptRoutes routes, and up to maxFailing that failed in the last round. It tries one
	// endpoint of a route, and up to maxEndpoints after a failure.
	sweptRoutes, maxFailing, maxEndpoints = 32, 24, 16
	// A route is reported after failedRounds. The ingress holds requests for 2 minutes while a service that scales to
	// zero refuses connections.
	failedRounds, failedRoundsOnDemand = 5, 40
)

// Routes probes a node's share of the routes. Watching traffic would not do: TCP ports are forwarded by the kernel, and
// every node that receives a request would report the same failure.
type Routes struct {
	NodeID string
	Dial   func(ctx context.Context, addr string) (net.Conn, error)

	table   *state.NetTable
	ring    []uint64 // sorted hashes of the IDs of the nodes that probe
	next    int      // position of the sweep
	failing map[string]int
}

// route is a route or an ingress TCP port.
type route struct {
	subject string
	service *state.NetService
	port    int // overrides the port of the endpoints
	selects func(*state.Endpoint) bool
}

// Probe runs one round, and returns the errors by subject for the condition RouteFailing.
func (r *Routes) Probe(ctx context.Context, t *state.NetTable) map[string]error {
	due := r.due(r.assigned(t))
	results := make([]error, len(due))
	var probes sync.WaitGroup
	for i, route := range due {
		probes.Go(func() { results[i] = r.connect(ctx, route.addrs(t), r.failing[route.subject] > 0) })
	}
	probes.Wait()

	failing, reported := map[string]int{}, map[string]error{}
	for i, route := range due {
		if results[i] == nil || len(failing) == maxFailing {
			continue
		}

		needed := failedRounds
		if route.service.OnDemand && errors.Is(results[i], syscall.ECONNREFUSED) {
			needed = failedRoundsOnDemand
		}
		failing[route.subject] = r.failing[route.subject] + 1
		if failing[route.subject] >= needed && !route.awaitsCause(t) {
			reported[route.subject] = results[i]
		}
	}
	r.failing = failing
	return reported
}

// assigned returns the routes that this node probes. Consistent hashing keeps them the same when nodes come and go.
func (r *Routes) assigned(t *state.NetTable) (routes []route) {
	if !sameNodes(r.table, t) {
		r.ring = nil
		for _, n := range t.Nodes {
			isReady := t.Impaired[n.Number] == "" || t.Impaired[n.Number] == state.ImpairedIsolated
			if n.MTU > 0 && isReady {
				r.ring = append(r.ring, xxhash.Sum64String(n.ID))
			}
		}
		slices.Sort(r.ring)
	}
	r.table = t

	self, found := slices.BinarySearch(r.ring, xxhash.Sum64String(r.NodeID))
	if !found {
		return nil
	}
	for i := range t.Services {
		s := &t.Services[i]
		first, _ := slices.BinarySearch(r.ring, xxhash.Sum64String(strconv.Itoa(s.Number)))
		if (self-first+len(r.ring))%len(r.ring) < probersPerService {
			routes = append(routes, routesOf(s)...)
		}
	}
	return routes
}

// routesOf returns the routes of a service that are certain to open TCP connections to it.
func routesOf(s *state.NetService) (routes []route) {
	mayOnlyRedirect := func(m state.Middleware) bool { return m.Redirect != nil && m.Redirect.Regex != "" }
	for i := range s.Routes {
		r := &s.Routes[i]
		_, protocol := r.EntryPoint()
		if protocol == state.EntryUDP || r.SendsOn() || slices.ContainsFunc(r.Middlewares, mayOnlyRedirect) {
			continue
		}
		routes = append(routes, route{condition.RouteSubject(s.Number, r, 0), s, r.Port,
			func(e *state.Endpoint) bool { return e.Serves(r) }})
	}

	for _, p := range s.TCP {
		routes = append(routes, route{condition.RouteSubject(s.Number, &state.Route{}, p.Port), s, 0,
			func(e *state.Endpoint) bool { return e.ServesPort(p) }})
	}
	return routes
}

// due returns the routes to probe in this round, the failing ones first.
func (r *Routes) due(all []route) []route {
	due := slices.DeleteFunc(slices.Clone(all), func(o route) bool { return r.failing[o.subject] == 0 })
	for range min(sweptRoutes, len(all)) {
		r.next = (r.next + 1) % len(all)
		if o := all[r.next]; r.failing[o.subject] == 0 {
			due = append(due, o)
		}
	}
	return due
}

// addrs returns the addresses to which the ingress connects, in random order.
func (o route) addrs(t *state.NetTable) (addrs []netip.AddrPort) {
	for _, e := range t.Reachable(o.service.Endpoints, o.selects) {
		node, port := t.Node(e.Node), cmp.Or(o.port, e.Port)
		if node == nil || port == 0 || !o.selects(&e) {
			continue
		}

		addrs = append(addrs, netip.AddrPortFrom(t.Addr(e.Node, e.Slot), uint16(port)))
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}

// awaitsCause reports whether the route fails because of a dead path for which the endpoint's node is not known to be
// at fault. Only the path is reported then.
func (o route) awaitsCause(t *state.NetTable) bool {
	return slices.ContainsFunc(t.Reachable(o.service.Endpoints, o.selects), func(e state.Endpoint) bool {
		return o.selects(&e) && t.Avoids(e) && t.Impaired[e.Node] != state.ImpairedIsolated
	})
}

// connect returns an error if there are addresses and none of those that it tries accepts a connection.
func (r *Routes) connect(ctx context.Context, addrs []netip.AddrPort, failedBefore bool) error {
	if len(addrs) == 0 || !failedBefore && r.dial(ctx, addrs[0]) == nil {
		return nil
	}

	results := make([]error, min(len(addrs), maxEndpoints))
	var dials sync.WaitGroup
	for i := range results {
		dials.Go(func() { results[i] = r.dial(ctx, addrs[i]) })
	}
	dials.Wait()

	if slices.Contains(results, nil) {
		return nil
	}
	return results[0]
}

// dial tests one address. Its error omits the IP address, which would identify the allocation.
func (r *Routes) dial(ctx context.Context, addr netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()

	conn, err := r.Dial(ctx, addr.String())
	if err == nil {
		_ = conn.Close() // nothing was written
		return nil
	}

	cause := syscall.ETIMEDOUT
	errors.As(err, &cause)
	return fmt.Errorf("TCP port %d: %w", addr.Port(), cause)
}
