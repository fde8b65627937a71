package network

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// outage has clients on one machine, and echo servers in a pod and in the host network of another.
type outage struct {
	t         *testing.T
	near, far *machine
	index     uint64

	mu       sync.Mutex
	accepted []*net.TCPConn
}

// The endpoints on the far machine.
var (
	farPod  = state.Endpoint{AllocID: "far", Node: 2, Slot: 5, Listen: 80, Port: 80, HostPort: 20000}
	farHost = state.Endpoint{AllocID: "host", Node: 2, Listen: 80, Port: 81}
)

func newOutage(t *testing.T) *outage {
	nodes := lan(t, 1500, 1500)
	o := &outage{t: t, near: nodes[0], far: nodes[1]}
	client := Pod{AllocID: "client", Slot: 9, Upstreams: []Upstream{{9000, state.ServiceKey{Name: "web"}}}}
	server := Pod{AllocID: "far", Slot: 5, Ports: []state.AllocPort{{HostPort: 20000, To: 80}}}
	o.near.in(t, func() error { return o.near.AddPod(t.Context(), client) })
	o.far.in(t, func() error { return o.far.AddPod(t.Context(), server) })

	o.echo(o.far.Netns("far"), ":80")
	o.echo(o.far.ns, ":81")
	o.echo(o.far.ns, ":22")
	o.near.dial = func(ctx context.Context, addr string) (c net.Conn, err error) {
		o.near.in(t, func() error {
			c, err = DialHalfOpen(ctx, addr)
			return nil
		})
		return c, err
	}
	return o
}

func (o *outage) echo(ns, addr string) {
	l, err := listenIn(ns, addr)
	if err != nil {
		o.t.Fatal(err)
	}
	o.t.Cleanup(func() { _ = l.Close() })

	go func() { // ends with the listener
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			o.mu.Lock()
			o.accepted = append(o.accepted, c.(*net.TCPConn))
			o.mu.Unlock()
			go func() { _, _ = io.Copy(c, c) }()
		}
	}()
}

// publish gives the near machine a new table, and sweeps its connections.
func (o *outage) publish(far state.Impairment, endpoints ...state.Endpoint) {
	o.apply(far, endpoints...)
	if err := o.near.sweeper.sweep(o.t.Context(), o.near.tableToSweep()); err != nil {
		o.t.Fatal(err)
	}
}

// apply is like publish without the sweep.
func (o *outage) apply(far state.Impairment, endpoints ...state.Endpoint) {
	o.index++
	next := *o.near.table
	next.Index, next.Impaired = o.index, map[int]state.Impairment{2: far}
	next.Services = []state.NetService{{Name: "web", Number: 1, Endpoints: endpoints,
		TCP: []state.NetPort{{Port: 5432, Listen: 80}}}}

	setTableOnAll(o.t, []*machine{o.near}, &next)
}

func (o *outage) cut() (restore func()) { return o.far.dropAll(o.t) }

// dropAll drops all packets to the machine. Unlike with a link that is down, none waits for ARP.
func (m *machine) dropAll(t *testing.T) (restore func()) {
	firewall := nft.Table{Family: unix.NFPROTO_IPV4, Name: "cut"}
	chain := nft.Chain{Name: "in", Kind: "filter", Hook: unix.NF_INET_PRE_ROUTING, Priority: -400}
	commit := func(changes ...nft.Change) {
		m.in(t, func() error { return m.ruleset.conn.Commit(changes...) })
	}

	commit(firewall.Add(), firewall.AddChain(chain), firewall.AddRule("in", nft.Drop))
	return func() { commit(firewall.Delete()) }
}

// reboot makes the far machine forget its connections without sending a packet.
func (o *outage) reboot() {
	o.mu.Lock()
	defer o.mu.Unlock()

	for _, c := range o.accepted {
		raw, err := c.SyscallConn()
		if err == nil {
			_ = raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_REPAIR, 1) })
		}
		if err := errors.Join(err, c.Close()); err != nil {
			o.t.Fatal(err)
		}
	}
	o.far.in(o.t, func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) })
}

// restartAgent makes the near machine forget everything but its table.
func (o *outage) restartAgent() {
	o.near.in(o.t, func() (err error) {
		old := o.near.sweeper
		o.near.sweeper, err = openSweeper(1, o.near.table, old.probe)
		return errors.Join(err, old.close())
	})
}

// caller is a network namespace and the address to which it connects.
type caller struct{ ns, to string }

func (o *outage) balanced() []caller {
	pod := o.near.Netns("client")
	return []caller{{pod, web}, {pod, "127.0.0.1:9000"}, {o.near.ns, web}, {o.near.ns, "172.31.0.1:5432"},
		{"/proc/thread-self/ns/net", "172.31.0.1:5432"}}
}

func (o *outage) direct() (all []caller) {
	for addr := range newTargets(o.near.table, 1).listed {
		all = append(all, caller{o.near.Netns("client"), addr.String()}, caller{o.near.ns, addr.String()})
	}
	return all
}

func (o *outage) connect(callers ...caller) (conns []net.Conn) {
	o.t.Helper()
	for _, from := range callers {
		inNetns(o.t, from.ns, func() error {
			c, err := (&net.Dialer{Timeout: 20 * time.Second, KeepAlive: -1}).Dial("tcp4", from.to)
			if err == nil {
				o.t.Cleanup(func() { _ = c.Close() })
				conns = append(conns, c)
			}
			return err
		})
	}
	o.wantOpen(conns)
	return conns
}

func (o *outage) wantOpen(conns []net.Conn) {
	o.t.Helper()
	for _, c := range conns {
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		_, writeErr := c.Write([]byte("?"))
		_, readErr := c.Read(make([]byte, 1))
		if err := errors.Join(writeErr, readErr); err != nil {
			o.t.Errorf("the connection broke: %v", err)
		}
	}
}

// wantReset only reads, as a client that waits for a response does.
func (o *outage) wantReset(conns []net.Conn) {
	o.t.Helper()
	for _, c := range conns {
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
			o.t.Errorf("got %v, want a reset", err)
		}
	}
}

// forEachMode runs a test with an endpoint in a pod, and with one in the host network.
func forEachMode(t *testing.T, test func(*outage, state.Endpoint)) {
	for _, e := range []state.Endpoint{farPod, farHost} {
		t.Run(e.AllocID, func(t *testing.T) {
			o := newOutage(t)
			o.publish("", e)
			test(o, e)
		})
	}
}

func TestWaitingClientsOfLostAllocationAreReset(t *testing.T) {
	forEachMode(t, func(o *outage, _ state.Endpoint) {
		conns := o.connect(append(o.balanced(), o.direct()...)...)
		ssh := o.connect(caller{o.near.ns, "172.31.0.2:22"})
		o.near.sweeper.probe = func(ctx context.Context, addr netip.AddrPort, _ time.Duration) error {
			return o.near.probeEndpoint(ctx, addr, 20*time.Millisecond)
		}

		restore := o.cut()
		o.restartAgent()
		o.publish(state.ImpairedDown)
		o.wantReset(conns)

		restore()
		o.wantOpen(ssh)
	})
}

func TestConnectionsSurviveDrainAndPartition(t *testing.T) {
	forEachMode(t, func(o *outage, e state.Endpoint) {
		balanced, direct := o.connect(o.balanced()...), o.connect(o.direct()...)
		o.publish("")
		o.wantOpen(balanced)

		restore := o.cut()
		o.publish(state.ImpairedDisconnected, e)
		restore()
		o.wantOpen(balanced)
		o.wantOpen(direct)
	})
}

func TestDirectClientsLeaveLostAllocationThatStillRuns(t *testing.T) {
	tier.Slow(t, "waits for later sweeps")
	forEachMode(t, func(o *outage, _ state.Endpoint) {
		callers := o.direct()
		conns := o.connect(callers...)
		o.publish(state.ImpairedDown) // only its agent is dead
		<-time.After(sweepRetry)      // real time: until the kernel's connections are swept again
		o.publish(state.ImpairedDown)
		o.wantReset(conns)

		insistent := o.connect(callers...)
		for range 2 {
			o.publish(state.ImpairedDown)
			<-time.After(sweepRetry) // real time: until the kernel's connections are swept again
		}
		o.wantOpen(insistent)
	})
}

func TestDrainOutlastsPartition(t *testing.T) {
	forEachMode(t, func(o *outage, _ state.Endpoint) {
		conns := o.connect(o.balanced()...)
		o.publish("")

		o.near.table.DeadPaths = []int{2}
		for range 2 {
			o.publish(state.ImpairedDisconnected)
			o.wantOpen(conns)
		}
	})
}

func TestVerificationIsRepeatedWhenThePathWorks(t *testing.T) {
	tier.Slow(t, "waits for later sweeps")
	forEachMode(t, func(o *outage, e state.Endpoint) {
		conns := o.connect(o.balanced()...)
		o.reboot()
		o.restartAgent()

		restore := o.cut()
		for range 2 {
			o.publish("", e)
			<-time.After(sweepRetry) // real time: until the kernel's connections are swept again
		}
		restore()
		o.publish("", e)
		o.wantReset(conns)
	})
}

func TestVerifiedConnectionKeepsItsTimeout(t *testing.T) {
	tier.Slow(t, "waits for the rate limit of challenge ACKs")
	o := newOutage(t)
	o.publish("", farPod)
	o.connect(caller{o.near.ns, "172.31.0.2:20000"})
	for range 4 {
		o.restartAgent()
		o.publish("", farPod)
		<-time.After(600 * time.Millisecond) // real time: the kernel's rate limit of challenge ACKs
	}

	o.far.in(t, func() error {
		flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
		lasts := func(f *netlink.ConntrackFlow) bool { return f.Forward.DstPort == 20000 && f.TimeOut > 3600 }
		if !slices.ContainsFunc(flows, lasts) {
			t.Errorf("the published port's translation expires soon: %v", flows)
		}
		return err
	})
}

func TestClientsAreResetAfterUnnoticedReboot(t *testing.T) {
	forEachMode(t, func(o *outage, e state.Endpoint) {
		conns := o.connect(append(o.balanced(), o.direct()...)...)
		o.reboot()
		newer := o.connect(o.balanced()...)

		o.restartAgent()
		o.publish("", e)
		o.wantReset(conns)
		o.wantOpen(newer)
	})
}

func TestHostTaskDrainsOnNodeWithoutPodNetwork(t *testing.T) {
	o := newOutage(t)
	o.publish(state.ImpairedDown, farHost)
	conns := o.connect(append(o.balanced(), o.direct()...)...)

	result := unix.ECONNREFUSED // it has closed its listener
	o.near.sweeper.probe = func(context.Context, netip.AddrPort, time.Duration) error { return result }
	for range 2 {
		o.publish(state.ImpairedDown)
		o.wantOpen(conns)
	}

	result = unix.EHOSTUNREACH
	o.publish(state.ImpairedDown)
	for _, c := range conns {
		_, _ = c.Write([]byte("?")) // it would ignore another challenge so soon
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Error("a connection has outlived the machine")
		}
	}
}

func TestClientsOfEndpointLostBeforeItsFirstSweepAreReset(t *testing.T) {
	forEachMode(t, func(o *outage, e state.Endpoint) {
		o.publish("")
		o.apply("", e)
		conns := o.connect(o.direct()...)

		o.cut()
		o.apply(state.ImpairedDisconnected)
		o.publish(state.ImpairedDown)
		o.wantReset(conns)
	})
}

func TestNodeFailureEndsSweepersPause(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for want, impaired := range map[time.Duration]map[int]state.Impairment{
			maxSweepPause: nil, sweepRetry: {2: state.ImpairedDown},
		} {
			n := &Network{sweeper: &sweeper{last: newTargets(&state.NetTable{}, 1)}}
			n.syncedTable = &state.NetTable{Impaired: impaired}

			start := time.Now()
			if err := n.restSweeper(t.Context(), maxSweepPause); err != nil || time.Since(start) != want {
				t.Errorf("with %v, the pause took %s (%v), want %s", impaired, time.Since(start), err, want)
			}
		}
	})
}

func TestPortOfResetConnectionCanBeReused(t *testing.T) {
	tier.Slow(t, "waits for a retransmission")
	o := newOutage(t)
	o.near.in(t, func() error { return o.near.AddPod(t.Context(), Pod{AllocID: "near", Slot: 5}) })
	o.echo(o.near.Netns("near"), ":80")
	o.publish("", farPod)
	conns := o.connect(caller{o.near.Netns("client"), web})

	o.cut()
	o.publish(state.ImpairedDown, state.Endpoint{AllocID: "near", Node: 1, Slot: 5, Listen: 80, Port: 80})
	o.wantReset(conns)
	_ = conns[0].Close()

	swept := make(chan error, 1)
	time.AfterFunc(sweepRetry/2, func() { swept <- o.near.sweeper.sweep(t.Context(), o.near.table) })
	inNetns(t, o.near.Netns("client"), func() error {
		c, err := (&net.Dialer{Timeout: 8 * time.Second, LocalAddr: conns[0].LocalAddr()}).Dial("tcp4", web)
		if err == nil {
			err = c.Close()
		}
		return errors.Join(err, <-swept)
	})
}
