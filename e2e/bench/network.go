package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs"
	podnet "github.com/drover-io/drover/network"
	"github.com/drover-io/drover/state"
)

func networkFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	nodes := f.Int("nodes", 10, "number of nodes, each with one allocation")
	changes := f.Int("changes", 20, "number of service changes per run")
	calls := f.Int("calls", 4000, "number of connections of each kind per run")
	size := f.Int("mb", 1000, "megabytes to send between two allocations per run")
	return func(ctx context.Context) (err error) {
		bed, err := testbed.New(testbed.Options{NoWireGuardGo: true, // measure the kernel, not wireguard-go
			Dir: b.dir, Drover: b.drover, Servers: 1, Clients: *nodes - 1,
			Driver: testbed.DriverExec, Open: true})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, bed.Destroy()) }()
		if _, err := bed.WaitReady(ctx, time.Minute); err != nil {
			return err
		}
		n := &networkBench{bench: b, bed: bed}
		if err := n.startService(ctx); err != nil {
			return err
		}
		return errors.Join(n.measureConnections(*calls), n.measureThroughput(int64(*size)<<20), n.measureDNS(*calls),
			n.measurePodSetup(),
			n.measureBinarySize(), n.measureChanges(ctx, *changes)) // last, because it replaces the allocations
	}
}

// networkBench measures a cluster with one service that has an allocation on every node.
type networkBench struct {
	*bench
	bed  *testbed.Testbed
	web  string // the service's address
	pods []netPod
}

type netPod struct {
	machine *testbed.Machine
	netns   string
	addr    string
}

const webJob = `job "web" {
  type = "system"
  group "web" {
    update {
      min_healthy_time = "0s"
    }
    network {
      mode = "bridge"
      port "http" {
        to = 80
      }
    }
    service {
      name = "web"
      port = "http"
    }
    task "web" {
      driver = "exec"
      config {
        command = %q
      }
      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
}`

// startService runs the service and waits until it has an address and accepts connections.
func (n *networkBench) startService(ctx context.Context) error {
	if err := n.register(ctx); err != nil {
		return err
	}
	allocs, err := n.waitAllocs(ctx)
	for _, a := range allocs {
		i := slices.IndexFunc(n.bed.Nodes, func(m *testbed.Node) bool { return m.Name == a.NodeName })
		m := n.bed.Nodes[i].Machine
		n.pods = append(n.pods, netPod{m, m.PodNetNS(a.NodeID, a.ID), a.Ports[0].AllocIP})
	}
	if err != nil {
		return err
	}
	_, err = waitfor.Poll(ctx, time.Minute, 10*time.Millisecond, func(context.Context) error {
		return testbed.InNetNS(n.pods[0].netns, func() (err error) {
			for _, p := range n.pods {
				_, e := connect(p.addr + ":80")
				err = errors.Join(err, e)
			}
			return err
		})
	})
	return err
}

func (n *networkBench) register(ctx context.Context) error {
	text := fmt.Appendf(nil, webJob, n.hello)
	job, diags := jobspecs.Parse(jobspecs.Source{Name: "web", Data: text}, jobspecs.Inputs{})
	if diags.HasErrors() {
		return diags
	}
	_, err := n.bed.Nodes[0].API.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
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
		live = slices.DeleteFunc(allocs, func(a api.AllocListItem) bool {
			return a.ClientStatus != state.ClientRunning || a.DesiredStatus != state.DesiredRun
		})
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
		err := testbed.InNetNS(n.pods[0].netns, func() error {
			for i := range 2 * calls {
				to := n.web
				if i%2 == 0 {
					to = n.pods[i/2%len(n.pods)].addr + ":80"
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

// measureThroughput compares the throughput between two nodes over the overlay and over plain routes. It alternates
// between the two, so that other load on the host affects both.
func (n *networkBench) measureThroughput(size int64) error {
	const rounds = 5
	overlay := n.newResult("overlay", "MB/s")
	plain := n.newResult("plain-routes", "MB/s")
	ratio := n.newTarget("overlay-to-plain-routes", "×", atLeast, 0.85)
	from, to := n.pods[0], n.pods[1]
	for range n.runs {
		var overlayRates, plainRates []float64
		for range rounds {
			rate, err := send(from, to, size/rounds)
			if err != nil {
				return err
			}
			overlayRates = append(overlayRates, rate)
			undo, err := addPlainRoutes(from, to)
			if err != nil {
				return err
			}
			rate, err = send(from, to, size/rounds)
			if err := errors.Join(err, undo()); err != nil {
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
		err := testbed.InNetNS(n.pods[0].netns, func() error {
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

// addPlainRoutes routes the packets between two pods without encapsulation, until undo is called.
func addPlainRoutes(a, b netPod) (undo func() error, err error) {
	var undos []func() error
	undo = func() (err error) {
		for _, u := range undos {
			err = errors.Join(err, u())
		}
		return err
	}
	for _, pair := range [][2]netPod{{a, b}, {b, a}} {
		ns, err := netns.GetFromPath(pair[0].machine.NetNS())
		if err != nil {
			return nil, errors.Join(err, undo())
		}
		h, err := netlink.NewHandleAt(ns)
		if err := errors.Join(err, ns.Close()); err != nil {
			return nil, errors.Join(err, undo())
		}
		route := &netlink.Route{Gw: pair[1].machine.IP,
			Dst: &net.IPNet{IP: net.ParseIP(pair[1].addr).To4(), Mask: net.CIDRMask(32, 32)}}
		if err := h.RouteAdd(route); err != nil {
			return nil, errors.Join(err, undo())
		}
		undos = append(undos, func() error { defer h.Close(); return h.RouteDel(route) })
	}
	return undo, nil
}

// send sends size bytes from one allocation to another and returns the throughput in MB/s.
func send(from, to netPod, size int64) (float64, error) {
	var l net.Listener
	err := testbed.InNetNS(to.netns, func() (err error) {
		l, err = net.Listen("tcp4", to.addr+":0")
		return err
	})
	if err != nil {
		return 0, err
	}
	var got int64
	var sink sync.WaitGroup
	sink.Go(func() {
		if c, err := l.Accept(); err == nil {
			got, _ = io.Copy(io.Discard, c)
		}
	})
	begin := time.Now()
	err = testbed.InNetNS(from.netns, func() error {
		c, err := net.Dial("tcp4", l.Addr().String())
		if err != nil {
			return err
		}
		_, err = io.CopyN(c, zeros{}, size)
		return errors.Join(err, c.Close())
	})
	if err != nil {
		return 0, errors.Join(err, l.Close()) // closing the listener also stops the sink
	}
	sink.Wait()
	if got != size {
		return 0, errors.Join(fmt.Errorf("%d of %d bytes arrived", got, size), l.Close())
	}
	return float64(size) / 1e6 / time.Since(begin).Seconds(), l.Close()
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { return len(b), nil }
