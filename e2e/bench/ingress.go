package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/state"
)

const (
	backendAddr           = "127.0.0.1:8080" // an nginx that is the backend of all proxies
	edgeAddr, edgeTLSAddr = "127.0.0.1:80", "127.0.0.1:443"

	edgeAccessLog = "edge.access.log"
)

func ingressFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	i := &ingressBench{bench: b}
	f.IntVar(&i.clients, "clients", 32, "number of concurrent connections")
	f.DurationVar(&i.duration, "for", 2*time.Second, "duration of the load on each proxy in a run")
	f.StringVar(&i.traefik, "traefik", "", "path of a traefik binary to measure as well")
	only := f.String("only", "", "comma-separated parts to run: http1, http1-100kb, http2, http2-100kb or routes")

	return func(ctx context.Context) error {
		parts, err := testbed.SelectByName("part", i.parts(), func(p ingressPart) string { return p.name },
			strings.FieldsFunc(*only, func(r rune) bool { return r == ',' }))
		if err != nil {
			return err
		}

		lo, err := netlink.LinkByName("lo")
		if err == nil {
			err = netlink.LinkSetUp(lo)
		}
		if err != nil {
			return fmt.Errorf("set up loopback: %w", err)
		}
		return i.measure(ctx, parts)
	}
}

// ingressBench compares `drover edge` with Debian's nginx and with Traefik. All forward the same requests to the same
// backend and write an access log.
type ingressBench struct {
	*bench
	clients  int
	duration time.Duration
	traefik  string // path of the binary; "" leaves it out

	peers   []reverseProxy
	running sync.WaitGroup // the processes of the backend and the peers
}

// reverseProxy is a running proxy.
type reverseProxy struct {
	name          string
	addr, tlsAddr string
	pid           int
}

// ingressPart is one measurement of the ingress benchmark.
type ingressPart struct {
	name    string
	measure func(context.Context) error
}

func (i *ingressBench) parts() (parts []ingressPart) {
	for _, s := range ingressScenarios() {
		parts = append(parts, ingressPart{s.name, func(ctx context.Context) error {
			return i.withEdge(ctx, routeTable(1), func(_ *edge.Process, pid int) error {
				return i.compare(ctx, s, reverseProxy{"ingress", edgeAddr, edgeTLSAddr, pid})
			})
		}})
	}
	return append(parts, ingressPart{"routes", i.measureRoutes})
}

func (i *ingressBench) measure(ctx context.Context, parts []ingressPart) error {
	ctx, cancel := context.WithCancel(ctx)
	defer i.running.Wait()
	defer cancel()
	if err := i.startPeers(ctx); err != nil {
		return err
	}

	for _, p := range parts {
		if err := p.measure(ctx); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// compare measures the cost of a request in the ingress and in its peers, which take turns.
func (i *ingressBench) compare(ctx context.Context, s ingressScenario, ingress reverseProxy) error {
	proxies := append([]reverseProxy{ingress}, i.peers...)
	cost, rate := map[reverseProxy]*result{}, map[reverseProxy]*result{}
	for _, p := range proxies {
		cost[p] = i.newResult(s.figure(p.name+", CPU time per request"), "µs")
		rate[p] = i.newResult(s.figure(p.name+", requests"), "/s")
	}

	for run := range i.runs {
		logf("%s: run %d of %d", s.name, run+1, i.runs)
		for _, p := range proxies {
			n, used, err := i.load(ctx, s, p)
			if err != nil {
				return fmt.Errorf("send requests to %s: %w", p.name, err)
			}
			cost[p].add(float64(used.Microseconds()) / float64(n))
			rate[p].add(float64(n) / i.duration.Seconds())
		}
	}

	for _, p := range i.peers {
		direction, target := "", s.maxCost[p.name]
		if target > 0 {
			direction = atMost
		}
		i.newRatio(s.figure("ingress ÷ "+p.name+", CPU time per request"), cost[ingress], cost[p], direction, target)
	}

	path := filepath.Join(i.dir, edgeAccessLog)
	log, err := os.ReadFile(path)
	if bytes.Contains(log, []byte(`"lost":`)) {
		cost[ingress].failure = "the ingress dropped lines of its access log"
	}
	return errors.Join(err, os.Remove(path))
}

// withEdge calls f while an edge process of the binary under test serves a table.
func (i *ingressBench) withEdge(ctx context.Context, t *state.NetTable, f func(p *edge.Process, pid int) error) error {
	p := edge.New(edge.Config{Exe: i.drover, Dir: filepath.Join(i.dir, "edge"), ResolvConf: "/etc/resolv.conf",
		Addr: netip.MustParseAddrPort("127.0.0.1:53"), Web: netip.MustParseAddrPort(edgeAddr).Addr(),
		Access: filepath.Join(i.dir, edgeAccessLog), Log: hclog.NewNullLogger()})
	runCtx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = p.Run(runCtx) })
	p.Tell(edge.View{Table: t})
	var pid int
	err := waitResponding(ctx, edgeAddr)
	if err == nil {
		pid, err = childPID("drover-edge")
	}
	if err == nil {
		err = f(p, pid)
	}
	cancel()
	running.Wait()
	if err = errors.Join(err, p.Stop()); err != nil {
		return err
	}
	_, err = waitfor.Poll(ctx, 20*time.Second, 20*time.Millisecond, func(context.Context) error {
		if syscall.Kill(pid, 0) == nil {
			return errors.New("the edge process is still running")
		}
		return nil
	})
	return err
}

// childPID returns the PID of the child process with the given name.
func childPID(name string) (int, error) {
	lists, err := filepath.Glob("/proc/self/task/*/children")
	for _, list := range lists {
		pids, _ := os.ReadFile(list) // empty if the thread has exited
		for pid := range strings.FieldsSeq(string(pids)) {
			if comm, _ := os.ReadFile("/proc/" + pid + "/comm"); strings.TrimSpace(string(comm)) == name {
				return strconv.Atoi(pid)
			}
		}
	}
	return 0, errors.Join(fmt.Errorf("child process %s not found", name), err)
}

func waitResponding(ctx context.Context, addr string) error {
	_, err := waitfor.Poll(ctx, 20*time.Second, 20*time.Millisecond, func(context.Context) error {
		return getOnce(addr)
	})
	return err
}

func getOnce(addr string) error {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer c.Close()
	return smallPage().get(c, bufio.NewReader(c), http.StatusOK)
}
