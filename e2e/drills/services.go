package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	// outageDuration is how long the nodes must route to services without any server.
	outageDuration = 10 * time.Minute
	serviceName    = "web.default.drover.internal."
	// requestTimeout matches the five seconds after which common resolvers retry a query.
	requestTimeout = 5 * time.Second
	// successStreak is the number of consecutive successful requests that shows that no connection is routed to a
	// failed node any more.
	successStreak = 60
)

func serviceDrills() []drill {
	base := drill{driver: testbed.DriverContainerd, lane: 6, prepare: startService}
	outage, edge := base, base
	outage.name = "all-servers-dead"
	outage.servers = 3
	outage.clients = 3
	outage.runTime = outageDuration + time.Minute
	outage.once = true
	outage.limit = 30 * time.Second
	outage.minAcked, outage.run = 5_000, killAllServers
	edge.name = "edge-kill"
	edge.servers = 1
	edge.clients = 1
	edge.runTime = 4 * time.Second
	edge.limit = 5 * time.Second
	edge.run = killEdge
	edge.minAcked = 300
	return []drill{outage, edge}
}

// startService runs an allocation of a service on every node, and waits until all nodes reach the service by name.
func startService(ctx context.Context, r *rig) error {
	job := testbed.Job{ID: "web", Type: "system", Count: 1, Command: r.hello, Network: testbed.PodNetwork,
		Group: testbed.WebService, Env: map[string]string{"HELLO_ADDR": ":80"}}
	if err := r.register(ctx, job); err != nil {
		return err
	}
	return r.waitServing(ctx, len(r.bed.Nodes))
}

// waitServing waits until the service has want ready allocations and all nodes reach it by name.
func (r *rig) waitServing(ctx context.Context, want int) error {
	_, err := waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		s, err := r.bed.Nodes[0].API.FindService(ctx, "web", api.QueryOptions{})
		if err == nil && s.Serving != want {
			err = fmt.Errorf("%d of %d allocations are ready", s.Serving, want)
		}
		for _, n := range r.bed.Nodes {
			for range 5 * want { // enough requests to reach every allocation
				if err == nil {
					err = r.call(ctx, n)
				}
			}
		}
		return err
	})
	return err
}

// call sends a request to the service from node n, and one through its ingress if the service has a host.
func (r *rig) call(ctx context.Context, n *testbed.Node) error {
	if err := callService(ctx, n, requestTimeout); err != nil || r.ingressHost == "" {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := testbed.GetVia(ctx, &http.Transport{DisableKeepAlives: true}, n.IP.String()+":80", r.ingressHost)
	return err
}

// callService resolves the service's name once on node n and sends a request to the address.
func callService(ctx context.Context, n *testbed.Node, limit time.Duration) error {
	return callName(ctx, n, serviceName, limit)
}

// callName is like callService, for the DNS name of any service.
func callName(ctx context.Context, n *testbed.Node, name string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	addrs, err := testbed.Resolve(ctx, n.NetNS(), name, 0)
	if err != nil {
		return err
	}
	if len(addrs) != 1 {
		return fmt.Errorf("%s resolves to %v", name, addrs)
	}
	_, err = testbed.GetFrom(ctx, n.NetNS(), addrs[0]+":80")
	return err
}

// withTraffic calls do while each of nodes sends ten requests per second to the service. Failed requests count as lost.
func (r *rig) withTraffic(ctx context.Context, nodes []*testbed.Node, do func(context.Context) error) error {
	calls := map[string]step{}
	for _, n := range nodes {
		calls["on "+n.Name] = func(ctx context.Context) error { return r.call(ctx, n) }
	}
	return r.withCalls(ctx, calls, do)
}

// withCalls is like withTraffic, for any requests. Their keys describe them.
func (r *rig) withCalls(ctx context.Context, calls map[string]step, do step) error {
	trafficCtx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var mu sync.Mutex
	acked, lost := 0, 0 // separate from the tally, which do may update
	for name, call := range calls {
		wg.Go(func() {
			for trafficCtx.Err() == nil {
				err := call(ctx)
				mu.Lock()
				if err == nil {
					acked++
				} else {
					lost++
					if lost <= 50 {
						r.progress("%s, %s: %v", time.Now().Format("15:04:05.000"), name, err)
					}
				}
				mu.Unlock()
				_ = pause.For(trafficCtx, 100*time.Millisecond)
			}
		})
	}
	err := do(trafficCtx)
	stop()
	wg.Wait()
	r.tally.acked += acked
	r.tally.lost += lost
	return err
}

// killAllServers kills every server's agent and checks for a while that no request fails. It then powers off a node and
// returns how long other nodes keep routing to it.
func killAllServers(ctx context.Context, r *rig, _ int) (time.Duration, error) {
	servers := r.bed.Nodes[:r.drill.servers]
	clients := r.bed.Nodes[r.drill.servers:]
	if err := r.withTraffic(ctx, clients, func(ctx context.Context) error {
		for _, n := range servers {
			if err := n.KillAgent(ctx); err != nil {
				return err
			}
		}
		return pause.For(ctx, outageDuration)
	}); err != nil {
		return 0, err
	}
	victim, observer := clients[0], clients[1]
	if err := victim.Crash(); err != nil {
		return 0, err
	}
	died := time.Now()
	last := died
	for good := 0; good < successStreak; good++ {
		if err := callService(ctx, observer, time.Second); err != nil {
			good, last = 0, time.Now()
		}
		if time.Since(died) > time.Minute {
			return 0, fmt.Errorf("connections are still routed to %s a minute after it failed", victim.Name)
		}
	}
	return last.Sub(died), nil
}

// killEdge kills the edge process, which serves DNS on a node. Queries must wait for its replacement instead of
// failing. It returns the time until a query sent immediately after the kill is answered. No queries are sent during
// the kill, because those that the edge has already read are lost, and a real resolver would retry them.
func killEdge(ctx context.Context, r *rig, run int) (took time.Duration, err error) {
	n := r.bed.Nodes[run%len(r.bed.Nodes)]
	edges := slices.DeleteFunc(n.Processes(), func(p testbed.Process) bool { return p.Comm != "drover-edge" })
	if len(edges) != 1 {
		return 0, fmt.Errorf("%d edge processes are running on %s, want 1", len(edges), n.Name)
	}
	killed := time.Now()
	if err := killAndWait(edges[0].PID); err != nil {
		return 0, fmt.Errorf("kill the edge of %s: %w", n.Name, err)
	}
	err = r.withTraffic(ctx, r.bed.Nodes, func(ctx context.Context) error {
		err := callService(ctx, n, requestTimeout)
		took = time.Since(killed)
		return errors.Join(err, pause.For(ctx, 2*time.Second))
	})
	return took, err
}

// killAndWait kills a process that is not a child of this one, and returns when all its threads have exited.
func killAndWait(pid int) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil {
		return err
	}
	for {
		exited, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}},
			int(requestTimeout.Milliseconds()))
		if err == nil && exited == 0 {
			return fmt.Errorf("process %d is still running %s after SIGKILL", pid, requestTimeout)
		}
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
