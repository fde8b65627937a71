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
	b.repeated(f)
	nodes := f.Int("nodes", 10, "machines, each with an allocation")
	changes := f.Int("changes", 20, "changes of a service in a run")
	calls := f.Int("calls", 4000, "connections of each kind in a run")
	size := f.Int("mb", 1000, "megabytes sent between two allocations in a run")
	return func(ctx context.Context) (err error) {
		h, err := testbed.New(testbed.Options{NoWireGuardGo: true, // it would be measured in place of the kernel
			Dir: b.dir, Drover: b.drover, Servers: 1, Clients: *nodes - 1,
			Driver: testbed.DriverExec, Open: true})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, h.Destroy()) }()
		if _, err := h.WaitReady(ctx, time.Minute); err != nil {
			return err
		}
		n := &network{bench: b, h: h}
		if err := n.serve(ctx); err != nil {
			return err
		}
		return errors.Join(n.connections(*calls), n.throughput(int64(*size)<<20), n.names(*calls), n.setUp(),
			n.binary(), n.changes(ctx, *changes)) // which come last, as they replace the allocations
	}
}

// network is a cluster with one service that every node has an allocation of.
type network struct {
	*bench
	h    *testbed.Testbed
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

// serve runs the service and waits until it has an address and answers.
func (n *network) serve(ctx context.Context) error {
	if err := n.register(ctx); err != nil {
		return err
	}
	allocs, err := n.all(ctx)
	for _, a := range allocs {
		i := slices.IndexFunc(n.h.Nodes, func(m *testbed.Node) bool { return m.Name == a.NodeName })
		m := n.h.Nodes[i].Machine
		n.pods = append(n.pods, netPod{m, m.PodNetwork(a.NodeID, a.ID), a.Ports[0].AllocIP})
	}
	if err != nil {
		return err
	}
	_, err = waitfor.True(ctx, time.Minute, 10*time.Millisecond, func(context.Context) error {
		return testbed.Within(n.pods[0].netns, func() (err error) {
			for _, p := range n.pods {
				_, e := connect(p.addr + ":80")
				err = errors.Join(err, e)
			}
			return err
		})
	})
	return err
}

func (n *network) register(ctx context.Context) error {
	text := fmt.Appendf(nil, webJob, n.hello)
	job, diags := jobspecs.Parse(jobspecs.Source{Name: "web", Data: text}, jobspecs.Inputs{})
	if diags.HasErrors() {
		return diags
	}
	_, err := n.h.Nodes[0].API.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
	return err
}

// all waits until every node has an allocation that serves, and gives them.
func (n *network) all(ctx context.Context) (live []api.AllocListItem, err error) {
	c := n.h.Nodes[0].API
	_, err = waitfor.True(ctx, time.Minute, 10*time.Millisecond, func(ctx context.Context) error {
		allocs, _, err := c.JobAllocations(ctx, "web", api.QueryOptions{})
		if err != nil {
			return err
		}
		live = slices.DeleteFunc(allocs, func(a api.AllocListItem) bool {
			return a.ClientStatus != state.ClientRunning || a.DesiredStatus != state.DesiredRun
		})
		service, err := c.FindService(ctx, "web", api.QueryOptions{})
		if err == nil && (len(live) != len(n.h.Nodes) || service.Serving != len(live)) {
			err = fmt.Errorf("%d of %d allocations run, %d serve", len(live), len(n.h.Nodes), service.Serving)
		}
		if err != nil {
			return err
		}
		n.web = service.Address + ":80"
		return testbed.Within(n.h.Nodes[0].Network(), func() error { _, err := connect(n.web); return err })
	})
	return live, err
}

// connect makes a connection, says how long that took, and ends it at once.
func connect(addr string) (time.Duration, error) {
	began := time.Now()
	c, err := net.DialTimeout("tcp4", addr, 5*time.Second)
	if err != nil {
		return 0, err
	}
	took := time.Since(began)
	return took, errors.Join(c.(*net.TCPConn).SetLinger(0), c.Close())
}

// connections compares new connections to a service, which has its allocations on all nodes, with new ones to these.
func (n *network) connections(calls int) error {
	direct := n.figure("connection-direct", "µs")
	service := n.figure("connection-service", "µs")
	ratio := n.bound("connection-service-to-direct", "×", atMost, 1.05)
	for range n.runs {
		var took [2][]float64
		err := testbed.Within(n.pods[0].netns, func() error {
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

// throughput compares what goes between two nodes through the overlay with what goes there by plain routes, in turns:
// the machine may have other things to do now and then.
func (n *network) throughput(size int64) error {
	const turns = 5
	overlay := n.figure("overlay", "MB/s")
	plain := n.figure("plain-routes", "MB/s")
	ratio := n.bound("overlay-to-plain-routes", "×", atLeast, 0.85)
	from, to := n.pods[0], n.pods[1]
	for range n.runs {
		var through, past []float64
		for range turns {
			rate, err := send(from, to, size/turns)
			if err != nil {
				return err
			}
			through = append(through, rate)
			undo, err := routePlainly(from, to)
			if err != nil {
				return err
			}
			rate, err = send(from, to, size/turns)
			if err := errors.Join(err, undo()); err != nil {
				return err
			}
			past = append(past, rate)
		}
		t, p := gauge.Median(through), gauge.Median(past)
		overlay.add(t)
		plain.add(p)
		ratio.add(t / p)
	}
	return nil
}

// names measures how long the resolver on an allocation's node takes for the name of a service.
func (n *network) names(calls int) error {
	took := n.bound("name", "µs", atMost, 100)
	for range n.runs {
		var each []float64
		err := testbed.Within(n.pods[0].netns, func() error {
			c, err := dns.Dial("udp4", state.ResolverAddr+":53")
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }()
			for range calls {
				q := new(dns.Msg).SetQuestion("web.default.drover.internal.", dns.TypeA)
				began := time.Now()
				a, _, err := new(dns.Client).ExchangeWithConn(q, c)
				if err != nil {
					return err
				}
				if len(a.Answer) != 1 {
					return fmt.Errorf("the service has no name: %s", a)
				}
				each = append(each, float64(time.Since(began))/float64(time.Microsecond))
			}
			return nil
		})
		if err != nil {
			return err
		}
		took.add(gauge.Median(each))
	}
	return nil
}

// setUp measures how long an allocation waits for its network, on a node that has some already.
func (n *network) setUp() error {
	const pods = 50
	took := n.bound("pod-network", "ms", atMost, 2)
	host, _ := netip.AddrFromSlice(n.h.Wire.HostIP().To4())
	net, err := podnet.Open(podnet.Config{
		Range: netip.MustParsePrefix(state.DefaultPodRange), Number: 1000, HostIP: host, MTU: 1500,
		Dir: filepath.Join(n.dir, "pods"), Log: hclog.NewNullLogger(), Event: func(string, string) {},
	})
	if err != nil {
		return err
	}
	for range n.runs {
		var each []float64
		for i := range pods {
			began := time.Now()
			if err := net.AddPod(context.Background(), podnet.Pod{AllocID: fmt.Sprint(i), Slot: i + 1}); err != nil {
				return errors.Join(err, net.Close())
			}
			each = append(each, time.Since(began).Seconds()*1000)
		}
		took.add(gauge.Median(each))
		for i := range pods {
			if err := net.RemovePod(context.Background(), fmt.Sprint(i)); err != nil {
				return errors.Join(err, net.Close())
			}
		}
	}
	return net.Close()
}

// routePlainly has two machines send each other's packets of the pods as they are, until undo is called.
func routePlainly(a, b netPod) (undo func() error, err error) {
	var undos []func() error
	undo = func() (err error) {
		for _, u := range undos {
			err = errors.Join(err, u())
		}
		return err
	}
	for _, way := range [][2]netPod{{a, b}, {b, a}} {
		ns, err := netns.GetFromPath(way[0].machine.Network())
		if err != nil {
			return nil, errors.Join(err, undo())
		}
		h, err := netlink.NewHandleAt(ns)
		if err := errors.Join(err, ns.Close()); err != nil {
			return nil, errors.Join(err, undo())
		}
		route := &netlink.Route{Gw: way[1].machine.IP,
			Dst: &net.IPNet{IP: net.ParseIP(way[1].addr).To4(), Mask: net.CIDRMask(32, 32)}}
		if err := h.RouteAdd(route); err != nil {
			return nil, errors.Join(err, undo())
		}
		undos = append(undos, func() error { defer h.Close(); return h.RouteDel(route) })
	}
	return undo, nil
}

// send is how many megabytes a second one allocation sends another.
func send(from, to netPod, size int64) (float64, error) {
	var l net.Listener
	err := testbed.Within(to.netns, func() (err error) {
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
	began := time.Now()
	err = testbed.Within(from.netns, func() error {
		c, err := net.Dial("tcp4", l.Addr().String())
		if err != nil {
			return err
		}
		_, err = io.CopyN(c, zeros{}, size)
		return errors.Join(err, c.Close())
	})
	if err != nil {
		return 0, errors.Join(err, l.Close()) // which ends the sink, too
	}
	sink.Wait()
	if got != size {
		return 0, errors.Join(fmt.Errorf("%d of %d bytes arrived", got, size), l.Close())
	}
	return float64(size) / 1e6 / time.Since(began).Seconds(), l.Close()
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { return len(b), nil }
