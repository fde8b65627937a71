package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	podnet "github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

func networkFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	nodes := f.Int("nodes", 10, "number of nodes, each with one allocation")
	changes := f.Int("changes", 20, "number of service changes per run")
	calls := f.Int("calls", 4000, "number of connections of each kind per run")
	size := f.Int("mb", 1000, "megabytes to send between two allocations per run")
	return func(ctx context.Context) error {
		o := testbed.Options{
			Dir: b.dir, Drover: b.drover, Servers: 1, Clients: *nodes - 1, Driver: testbed.DriverExec, Open: true}
		return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error {
			// measure the pod network itself, whatever kind of WireGuard the machine has
			if _, err := bed.Nodes[0].Drover(ctx, "operator", "network", "set-config", "--encryption=off"); err != nil {
				return err
			}

			n := &networkBench{bench: b, bed: bed}
			if err := n.startService(ctx); err != nil {
				return err
			}
			return errors.Join(n.measureConnections(*calls), n.measureThroughput(ctx, int64(*size)<<20),
				n.measureDNS(*calls), n.measurePodSetup(),
				n.measureBinarySize(), n.measureChanges(ctx, *changes)) // last, because it replaces the allocations
		})
	}
}

// networkBench measures a cluster with one service that has an allocation on every node.
type networkBench struct {
	*bench
	bed  *testbed.Testbed
	web  string // the service's address
	pods []testbed.Pod
}

// startService runs the service and waits until it has an address and accepts connections.
func (n *networkBench) startService(ctx context.Context) error {
	job := testbed.Job{ID: "web", Type: "system", Count: 1, Command: n.hello, CPU: 20, MemoryMB: 48,
		Network: testbed.PodNetwork, Group: testbed.WebService + `update { min_healthy_time = "0s" }`}
	if err := testbed.Register(ctx, n.bed.Nodes[0].API, job.String()); err != nil {
		return err
	}
	allocs, err := n.waitAllocs(ctx)
	for _, a := range allocs {
		n.pods = append(n.pods, n.bed.Pod(a))
	}
	if err != nil {
		return err
	}
	_, err = waitfor.Poll(ctx, time.Minute, 10*time.Millisecond, func(context.Context) error {
		return testbed.InNetNS(n.pods[0].NetNS, func() (err error) {
			for _, p := range n.pods {
				_, e := connect(p.Address + ":80")
				err = errors.Join(err, e)
			}
			return err
		})
	})
	return err
}

// waitAllocs waits until every node has a ready allocation, and returns those allocations.
func (n *networkBench) waitAllocs(ctx context.Context) (live []api.AllocListItem, err error) {
	c := n.bed.Nodes[0].API
	_, err = waitfor.Poll(ctx, time.Minute, 10*time.Millisecond, func(ctx context.Context) error {
		allocs, _, err := c.JobAllocations(ctx, "web", api.QueryOptions{})
		if err != nil {
			return err
		}
		live = testbed.Live(allocs)
		service, err := c.FindService(ctx, "web", api.QueryOptions{})
		if err == nil && (len(live) != len(n.bed.Nodes) || service.Serving != len(live)) {
			err = fmt.Errorf("%d of %d allocations are running, %d are ready", len(live), len(n.bed.Nodes),
				service.Serving)
		}
		if err != nil {
			return err
		}
		n.web = service.Address + ":80"
		return testbed.InNetNS(n.bed.Nodes[0].NetNS(), func() error { _, err := connect(n.web); return err })
	})
	return live, err
}

// connect opens a connection, closes it immediately and returns how long it took to open.
func connect(addr string) (time.Duration, error) {
	begin := time.Now()
	c, err := net.DialTimeout("tcp4", addr, 5*time.Second)
	if err != nil {
		return 0, err
	}
	took := time.Since(begin)
	return took, errors.Join(c.(*net.TCPConn).SetLinger(0), c.Close())
}

// measureConnections compares the time to connect to the service's address with the time to connect directly to its
// allocations.
func (n *networkBench) measureConnections(calls int) error {
	direct := n.newResult("connection-direct", "µs")
	service := n.newResult("connection-service", "µs")
	ratio := n.newTarget("connection-service-to-direct", "×", atMost, 1.05)
	for range n.runs {
		var took [2][]float64
		err := testbed.InNetNS(n.pods[0].NetNS, func() error {
			for i := range 2 * calls {
				to := n.web
				if i%2 == 0 {
					to = n.pods[i/2%len(n.pods)].Address + ":80"
				}
				d, err := connect(to)
				if err != nil {
					return err
				}
				took[i%2] = append(took[i%2], float64(d)/float64(time.Microsecond))
			}
			return nil
		})
		if err != nil {
			return err
		}
		d, s := gauge.Median(took[0]), gauge.Median(took[1])
		direct.add(d)
		service.add(s)
		ratio.add(s / d)
	}
	return nil
}

// measureThroughput compares the throughput between two pods with that between their nodes. It alternates
// between the two, so that other load on the host affects both.
func (n *networkBench) measureThroughput(ctx context.Context, size int64) error {
	const rounds = 5
	overlay := n.newResult("overlay", "MB/s")
	plain := n.newResult("host-network", "MB/s")
	ratio := n.newTarget("overlay-to-host-network", "×", atLeast, 0.85)
	from, to := n.pods[0], n.pods[1]
	for range n.runs {
		var overlayRates, plainRates []float64
		for range rounds {
			rate, err := send(ctx, from, to, size/rounds)
			if err != nil {
				return err
			}
			overlayRates = append(overlayRates, rate)

			rate, err = send(ctx, n.onHost(from), n.onHost(to), size/rounds)
			if err != nil {
				return err
			}
			plainRates = append(plainRates, rate)
		}
		t, p := gauge.Median(overlayRates), gauge.Median(plainRates)
		overlay.add(t)
		plain.add(p)
		ratio.add(t / p)
	}
	return nil
}

// measureDNS measures how long the resolver on an allocation's node takes to resolve a service name.
func (n *networkBench) measureDNS(calls int) error {
	took := n.newTarget("name", "µs", atMost, 100)
	for range n.runs {
		var samples []float64
		err := testbed.InNetNS(n.pods[0].NetNS, func() error {
			c, err := dns.Dial("udp4", state.ResolverAddr+":53")
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }()
			for range calls {
				q := new(dns.Msg).SetQuestion("web.default.drover.internal.", dns.TypeA)
				begin := time.Now()
				a, _, err := new(dns.Client).ExchangeWithConn(q, c)
				if err != nil {
					return err
				}
				if len(a.Answer) != 1 {
					return fmt.Errorf("the service's name does not resolve: %s", a)
				}
				samples = append(samples, float64(time.Since(begin))/float64(time.Microsecond))
			}
			return nil
		})
		if err != nil {
			return err
		}
		took.add(gauge.Median(samples))
	}
	return nil
}

// measurePodSetup measures how long it takes to set up an allocation's network on a node that already has others.
func (n *networkBench) measurePodSetup() error {
	const pods = 50
	took := n.newTarget("pod-network", "ms", atMost, 2)
	host, _ := netip.AddrFromSlice(n.bed.Wire.HostIP().To4())
	net, err := podnet.Open(podnet.Config{
		Range: netip.MustParsePrefix(state.DefaultPodRange), Number: 1000, HostIP: host, MTU: 1500,
		Dir: filepath.Join(n.dir, "pods"), Log: hclog.NewNullLogger(), Event: func(string, string) {},
	})
	if err != nil {
		return err
	}
	for range n.runs {
		var samples []float64
		for i := range pods {
			begin := time.Now()
			if err := net.AddPod(context.Background(), podnet.Pod{AllocID: fmt.Sprint(i), Slot: i + 1}); err != nil {
				return errors.Join(err, net.Close())
			}
			samples = append(samples, time.Since(begin).Seconds()*1000)
		}
		took.add(gauge.Median(samples))
		for i := range pods {
			if err := net.RemovePod(context.Background(), fmt.Sprint(i)); err != nil {
				return errors.Join(err, net.Close())
			}
		}
	}
	return net.Close()
}

// onHost returns a pod as if it used the network of its node.
func (n *networkBench) onHost(p testbed.Pod) testbed.Pod {
	node := n.bed.Node(p.NodeName)
	p.NetNS, p.Ports = node.NetNS(), slices.Clone(p.Ports)
	p.Ports[0].AllocIP = node.IP.String()
	return p
}

// send sends size bytes from one allocation to another and returns the throughput in MB/s.
func send(ctx context.Context, from, to testbed.Pod, size int64) (float64, error) {
	took, err := testbed.Send(ctx, from, to, size)
	return float64(size) / 1e6 / took.Seconds(), err
}
