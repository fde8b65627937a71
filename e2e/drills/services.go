package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const (
	// withoutServers is how long nodes are left alone with what they know of services.
	withoutServers = 10 * time.Minute
	serviceName    = "web.default.drover.internal."
	// patience is that of programs: their resolvers ask again after five seconds.
	patience = 5 * time.Second
	// enough asks in a row without a failure say that no connection is led to a dead node any more.
	enough = 60
)

func serviceDrills() []drill {
	base := drill{driver: testbed.DriverContainerd, lane: 6, prepare: serve}
	silence, edge := base, base
	silence.name = "all-servers-dead"
	silence.servers = 3
	silence.clients = 3
	silence.each = withoutServers + time.Minute
	silence.once = true
	silence.bound = 30 * time.Second
	silence.minAcked, silence.run = 5_000, leaveAlone
	edge.name = "edge-kill"
	edge.servers = 1
	edge.clients = 1
	edge.each = 4 * time.Second
	edge.bound = 5 * time.Second
	edge.run = killEdge
	edge.minAcked = 300
	return []drill{silence, edge}
}

// serve runs an allocation of a service on every node, and waits until all nodes reach it by its name.
func serve(ctx context.Context, r *rig) error {
	if err := r.register(ctx, fmt.Sprintf(`job "web" {
  type = "system"
  group "web" {
    network {
      mode = "bridge"
      port "http" { to = 80 }
    }
    service {
      name = "web"
      port = "http"
    }
    task "web" {
      driver = "exec"
      config { command = %q }
      env {
        HELLO_ADDR = ":80"
      }
      resources {
        cpu    = 10
        memory = 32
      }
    }
  }
}`, r.hello)); err != nil {
		return err
	}
	return r.waitServing(ctx, len(r.bed.Nodes))
}

// waitServing waits until the service has so many ready allocations, and all nodes reach it by its name.
func (r *rig) waitServing(ctx context.Context, want int) error {
	_, err := waitfor.True(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		s, err := r.bed.Nodes[0].API.FindService(ctx, "web", api.QueryOptions{})
		if err == nil && s.Serving != want {
			err = fmt.Errorf("%d of %d allocations serve", s.Serving, want)
		}
		for _, n := range r.bed.Nodes {
			for range 5 * want { // each allocation answers some
				if err == nil {
					err = askService(ctx, n, patience)
				}
			}
		}
		return err
	})
	return err
}

// askService asks a node's resolver once for the service, and then the service.
func askService(ctx context.Context, n *testbed.Node, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return testbed.Within(n.Network(), func() error {
		a, _, err := new(dns.Client).ExchangeContext(ctx, new(dns.Msg).SetQuestion(serviceName, dns.TypeA),
			state.ResolverAddr+":53")
		if err != nil {
			return fmt.Errorf("resolve %s: %w", serviceName, err)
		}
		if len(a.Answer) != 1 {
			return fmt.Errorf("resolve %s: %s", serviceName, dns.RcodeToString[a.Rcode])
		}
		c, err := new(net.Dialer).DialContext(ctx, "tcp4", a.Answer[0].(*dns.A).A.String()+":80")
		if err != nil {
			return err
		}
		return get(ctx, c)
	})
}

// get makes one request on a connection.
func get(ctx context.Context, c net.Conn) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return c, nil }}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://web/", nil)
	if err != nil {
		return errors.Join(err, c.Close())
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, res.Body)
	return errors.Join(err, res.Body.Close())
}

// whileAsking does something while nodes ask for the service ten times a second each. What fails is lost.
func (r *rig) whileAsking(ctx context.Context, nodes []*testbed.Node, do func(context.Context) error) error {
	asking, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	var mu sync.Mutex
	acked, lost := 0, 0 // do may count, too
	for _, n := range nodes {
		all.Go(func() {
			for asking.Err() == nil {
				err := askService(ctx, n, patience)
				mu.Lock()
				if err == nil {
					acked++
				} else if lost++; lost <= 3 {
					r.progress("on %s: %v", n.Name, err)
				}
				mu.Unlock()
				_ = pause.For(asking, 100*time.Millisecond)
			}
		})
	}
	err := do(asking)
	stop()
	all.Wait()
	r.tally.acked = r.tally.acked + acked
	r.tally.lost = r.tally.lost + lost
	return err
}

// leaveAlone kills every server's agent for a while, in which no node may lose anything, and then a node. Measured is
// how long others are still led there.
func leaveAlone(ctx context.Context, r *rig, _ int) (time.Duration, error) {
	servers := r.bed.Nodes[:r.drill.servers]
	clients := r.bed.Nodes[r.drill.servers:]
	if err := r.whileAsking(ctx, clients, func(ctx context.Context) error {
		for _, n := range servers {
			if err := n.KillAgent(ctx); err != nil {
				return err
			}
		}
		return pause.For(ctx, withoutServers)
	}); err != nil {
		return 0, err
	}
	victim, witness := clients[0], clients[1]
	if err := victim.Die(); err != nil {
		return 0, err
	}
	died := time.Now()
	last := died
	for good := 0; good < enough; good++ {
		if err := askService(ctx, witness, time.Second); err != nil {
			good, last = 0, time.Now()
		}
		if time.Since(died) > time.Minute {
			return 0, fmt.Errorf("%s is dead, and others are led there after a minute", victim.Name)
		}
	}
	return last.Sub(died), nil
}

// killEdge kills what answers names on a node. Questions wait until another does: none is lost. Measured is until one
// that was asked at once is answered. Nobody asks during the kill: what the edge has read dies with it, and a
// program's resolver asks that again.
func killEdge(ctx context.Context, r *rig, run int) (took time.Duration, err error) {
	n := r.bed.Nodes[run%len(r.bed.Nodes)]
	edges := slices.DeleteFunc(n.Processes(), func(p testbed.Process) bool { return p.Comm != "drover-edge" })
	if len(edges) != 1 {
		return 0, fmt.Errorf("%d processes answer names on %s, want 1", len(edges), n.Name)
	}
	killed := time.Now()
	if err := killAndWait(edges[0].PID); err != nil {
		return 0, fmt.Errorf("kill the edge of %s: %w", n.Name, err)
	}
	err = r.whileAsking(ctx, r.bed.Nodes, func(ctx context.Context) error {
		err := askService(ctx, n, patience)
		took = time.Since(killed)
		return errors.Join(err, pause.For(ctx, 2*time.Second))
	})
	return took, err
}

// killAndWait kills another's child, and returns when all its threads have ended.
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
		ended, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(patience.Milliseconds()))
		if err == nil && ended == 0 {
			return fmt.Errorf("process %d still runs %s after SIGKILL", pid, patience)
		}
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
