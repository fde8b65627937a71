package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
)

const (
	failoverRate    = 40 // requests per second of each client
	failoverTimeout = 15 * time.Second
	// failoverPoolSize connections are used in turn. A single http.Transport would keep reusing one connection, which
	// usually leads to a node that survives.
	failoverPoolSize = 30
)

// failoverPaths holds the addresses of a service, and the network namespace from which its own address is called.
type failoverPaths struct{ ingress, service, netns string }

// failoverClient is one way to call a service, with its results.
type failoverClient struct {
	viaIngress, pooled bool
	failed, slowest    *result
}

// newFailoverClients adds the results of all clients. Those with the baseline's suffix have no targets.
func (b *bench) newFailoverClients(victim, suffix string) (clients []failoverClient) {
	for _, kind := range []struct {
		name               string
		viaIngress, pooled bool
		slowest            float64 // seconds
	}{
		{"ingress-new", true, false, 2}, {"ingress-pooled", true, true, 2},
		{"service-new", false, false, 8}, {"service-pooled", false, true, 8},
	} {
		name := victim + "-" + kind.name
		c := failoverClient{kind.viaIngress, kind.pooled,
			b.newResult(name+"-failed"+suffix, "requests"), b.newResult(name+"-slowest"+suffix, "s")}
		if suffix == "" {
			c.slowest.direction, c.slowest.target = atMost, kind.slowest
			if !c.pooled {
				c.failed.direction = atMost
			}
		}
		clients = append(clients, c)
	}
	return clients
}

// failoverTally sums up the requests of one client in one run.
type failoverTally struct {
	sent, failed int
	interrupted  int // failed requests that were in progress during the power cut
	byVictim     int // responses from the node that loses power
	slowest      time.Duration
	firstErr     error
}

// failoverVictim is the node that loses power.
type failoverVictim struct {
	name string
	cut  atomic.Pointer[time.Time] // nil until then
}

// run sends requests at a steady rate until ctx is done, and waits for their responses.
func (c failoverClient) run(ctx context.Context, paths failoverPaths, victim *failoverVictim) (t failoverTally) {
	addr, dial := paths.ingress, new(net.Dialer).DialContext
	if !c.viaIngress {
		addr, dial = paths.service, func(ctx context.Context, network, addr string) (net.Conn, error) {
			return testbed.DialIn(ctx, paths.netns, &net.Dialer{Timeout: failoverTimeout}, network, addr)
		}
	}

	host := newHost
	if c.pooled {
		host = pooledHost
	}

	var pool [failoverPoolSize]*http.Transport
	for i := range pool {
		pool[i] = &http.Transport{DialContext: dial, DisableKeepAlives: !c.pooled}
		defer pool[i].CloseIdleConnections()
	}

	var mu sync.Mutex
	var requests sync.WaitGroup
	for due := time.Now(); pause.For(ctx, time.Until(due)) == nil; due = due.Add(time.Second / failoverRate) {
		transport := pool[t.sent%len(pool)]
		t.sent++
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), failoverTimeout)
			defer cancel()
			begin := time.Now()
			reply, err := testbed.GetVia(ctx, transport, addr, host)

			mu.Lock()
			defer mu.Unlock()
			t.slowest, t.firstErr = max(t.slowest, time.Since(begin)), cmp.Or(t.firstErr, err)
			if err != nil {
				t.failed++
				if cut := victim.cut.Load(); cut != nil && begin.Before(*cut) {
					t.interrupted++
				}
			} else if reply.Node == victim.name {
				t.byVictim++
			}
		})
	}

	requests.Wait()
	return t
}

// record adds a run to the results. A failure on a new connection is wrong in any run, whatever the median is.
func (c failoverClient) record(t failoverTally) {
	c.failed.add(float64(t.failed))
	c.slowest.add(t.slowest.Seconds())

	// Only a proxy can repeat a request whose connection the node has already accepted.
	avoidable := t.failed
	if !c.viaIngress {
		avoidable -= t.interrupted
	}

	switch {
	case t.byVictim == 0:
		c.failed.failure = "no request reached the node before it lost power"
	case avoidable > 0 && c.failed.direction == atMost:
		c.failed.failure = fmt.Sprintf("%d of %d requests failed: %v", t.failed, t.sent, t.firstErr)
	}
}

// startFailoverLoad runs all clients at the same time. stop waits for their requests and returns a tally for each; it
// may be called repeatedly.
func startFailoverLoad(
	ctx context.Context, clients []failoverClient, paths failoverPaths, victim *failoverVictim,
) (stop func() []failoverTally) {
	ctx, cancel := context.WithCancel(ctx)
	tallies := make([]failoverTally, len(clients))
	var running sync.WaitGroup
	for i, c := range clients {
		running.Go(func() { tallies[i] = c.run(ctx, paths, victim) })
	}

	return func() []failoverTally {
		cancel()
		running.Wait()
		return tallies
	}
}
