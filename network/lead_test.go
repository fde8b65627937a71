package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// server is a program in a pod that tells callers, at port 80, who it is and by which address it knows them.
type server struct {
	Pod
	calls atomic.Int64
}

func serve(t *testing.T, n *Network, p Pod) *server {
	t.Helper()
	if err := n.AddPod(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	return answer(t, n, p)
}

// answer starts the program in a pod that is there.
func answer(t *testing.T, n *Network, p Pod) *server {
	t.Helper()
	s := &server{Pod: p}
	var tcp net.Listener
	var udp net.PacketConn
	within(t, n.Netns(p.AllocID), func() (err error) {
		if tcp, err = net.Listen("tcp4", ":80"); err != nil {
			return err
		}
		udp, err = net.ListenPacket("udp4", ":80")
		return err
	})
	t.Cleanup(func() { _, _ = tcp.Close(), udp.Close() })
	go func() {
		for {
			c, err := tcp.Accept()
			if err != nil {
				return
			}
			s.calls.Add(1)
			_, _ = fmt.Fprint(c, p.AllocID, " ", c.RemoteAddr().(*net.TCPAddr).IP)
			_ = c.Close()
		}
	}()
	go func() {
		for b := make([]byte, 16); ; {
			_, from, err := udp.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = udp.WriteTo([]byte(p.AllocID), from)
		}
	}()
	return s
}

// call gives the answer of what is at an address.
func call(to string) (string, error) {
	c, err := net.DialTimeout("tcp4", to, 10*time.Second)
	if err != nil {
		return "", err
	}
	defer c.Close()
	b, err := io.ReadAll(c)
	return string(b), err
}

const web = "10.127.0.1:80"

// lead has the service web answered for by the servers. weights may be fewer.
func lead(t *testing.T, n *Network, servers []*server, weights ...int) {
	t.Helper()
	s := state.NetService{Name: "web", Number: 1}
	for i, p := range servers {
		e := state.Endpoint{AllocID: p.AllocID, Node: n.cfg.Number, Slot: p.Slot, Listen: 80, Port: 80}
		if i < len(weights) {
			e.Weight = weights[i]
		}
		s.Endpoints = append(s.Endpoints, e)
	}
	follow(t, n, s)
}

func follow(t *testing.T, n *Network, s state.NetService) {
	t.Helper()
	n.SetTable(&state.NetTable{Range: n.cfg.Range, Services: []state.NetService{s},
		Nodes: []state.NetNode{{Number: n.cfg.Number, HostIP: n.cfg.HostIP}}})
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.settle(); err != nil {
		t.Fatal(err)
	}
}

func TestConnectionsAreShared(t *testing.T) {
	n := open(t, testConfig(t))
	var servers []*server
	for i, name := range []string{"a", "b", "c", "d"} {
		servers = append(servers, serve(t, n, Pod{AllocID: name, Slot: i + 1}))
	}
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		servers []*server
		weights []int
		want    []float64
	}{
		{servers, nil, []float64{0.25, 0.25, 0.25, 0.25}},
		{servers[:2], []int{10, 30}, []float64{0.25, 0.75}},
	} {
		lead(t, n, c.servers, c.weights...)
		for _, s := range servers {
			s.calls.Store(0)
		}
		const calls = 5000
		within(t, n.Netns("client"), func() error {
			for range calls {
				if _, err := call(web); err != nil {
					return err
				}
			}
			return nil
		})
		for i, s := range c.servers {
			if got := float64(s.calls.Load()) / calls; math.Abs(got-c.want[i]) > 0.03 {
				t.Errorf("of %d servers with weights %v, %s had %.3f of the connections", len(c.servers), c.weights,
					s.AllocID, got)
			}
		}
	}
}

// A service answers its own pods, other pods and the node, and refuses at once when nothing is behind it.
func TestServiceAnswersEverybody(t *testing.T) {
	n := open(t, testConfig(t))
	a := serve(t, n, Pod{AllocID: "a", Slot: 1})
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	for _, from := range []struct{ netns, want string }{
		{n.Netns("client"), "a 10.64.6.9"},
		{n.Netns("a"), "a 10.64.6.0"}, // it cannot see itself on the other end
		{"/proc/self/ns/net", "a 172.30.0.3"},
	} {
		lead(t, n, []*server{a})
		within(t, from.netns, func() error {
			if got, err := call(web); err != nil || got != from.want {
				t.Errorf("from %s: %q, %v, want %q", from.netns, got, err, from.want)
			}
			return nil
		})
		lead(t, n, nil)
		within(t, from.netns, func() error {
			start := time.Now()
			if _, err := call(web); !errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("from %s, without endpoints: %v after %v, not refused", from.netns, err, time.Since(start))
			}
			return nil
		})
	}
}

// A UDP client that goes on from one socket meets another pod as soon as its own is out, the last one too.
func TestUDPClientsMoveOn(t *testing.T) {
	n := open(t, testConfig(t))
	a := serve(t, n, Pod{AllocID: "a", Slot: 1})
	b := serve(t, n, Pod{AllocID: "b", Slot: 2})
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	var c net.Conn
	within(t, n.Netns("client"), func() (err error) {
		c, err = net.Dial("udp4", web)
		return err
	})
	defer c.Close()
	ask := func() string {
		answer := make([]byte, 16)
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := c.Write([]byte("?")); err != nil {
			return err.Error()
		}
		size, err := c.Read(answer)
		if err != nil {
			return err.Error()
		}
		return string(answer[:size])
	}
	for _, s := range []*server{a, b, a} {
		lead(t, n, []*server{s})
		if got := ask(); got != s.AllocID {
			t.Errorf("%s serves, and the client hears: %s", s.AllocID, got)
		}
	}
	lead(t, n, nil)
	_ = ask() // refused
	lead(t, n, []*server{b})
	if got := ask(); got != "b" {
		t.Errorf("b serves after nobody did, and the client hears: %s", got)
	}
}

func TestStickyClientsMeetTheSamePod(t *testing.T) {
	n := open(t, testConfig(t))
	s := state.NetService{Name: "web", Number: 1, Sticky: true}
	for i, name := range []string{"a", "b", "c"} {
		p := serve(t, n, Pod{AllocID: name, Slot: i + 1})
		s.Endpoints = append(s.Endpoints, state.Endpoint{Node: 3, Slot: p.Slot, Listen: 80, Port: 80})
	}
	follow(t, n, s)
	met := map[string]bool{}
	for slot := 10; slot < 20; slot++ {
		client := Pod{AllocID: fmt.Sprint("client", slot), Slot: slot}
		if err := n.AddPod(t.Context(), client); err != nil {
			t.Fatal(err)
		}
		within(t, n.Netns(client.AllocID), func() error {
			first, err := call(web)
			for range 100 {
				if again, err := call(web); err != nil || again != first {
					return fmt.Errorf("%s met %q first and then %q, %w", client.AllocID, first, again, err)
				}
			}
			met[first[:1]] = true
			return err
		})
	}
	if len(met) < 2 {
		t.Errorf("10 clients all met %v", met)
	}
}

// outside makes a machine beside the node, linked by a network of their own: the node is 10.9.9.1 there.
func outside(t *testing.T, n *Network) (netnsPath string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "outside")
	if err := pin(path); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unpin(path); err != nil {
			t.Error(err)
		}
	})
	ns, err := netns.GetFromPath(path)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	inside, err := netlink.NewHandleAt(ns)
	if err != nil {
		t.Fatal(err)
	}
	defer inside.Close()
	link := func(h *netlink.Handle, name, addr string) netlink.Link {
		l, err := h.LinkByName(name)
		if err == nil {
			err = h.LinkSetUp(l)
		}
		if err == nil {
			a, _ := netlink.ParseAddr(addr)
			err = h.AddrAdd(l, a)
		}
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	if err := n.host.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "outside"}, PeerName: "eth0",
		PeerNamespace: netlink.NsFd(int(ns))}); err != nil {
		t.Fatal(err)
	}
	here := link(n.host, "outside", "10.9.9.1/24")
	eth := link(inside, "eth0", "10.9.9.9/24")
	if err := errors.Join(carries(t.Context(), n.host, here), carries(t.Context(), inside, eth)); err != nil {
		t.Fatal(err)
	}
	gateway := &netlink.Route{LinkIndex: eth.Attrs().Index, Gw: net.IPv4(10, 9, 9, 1)}
	if err := inside.RouteAdd(gateway); err != nil {
		t.Fatal(err)
	}
	return path
}

// Published ports answer on the address that they are published on, with the client's address kept, and on the node's
// loopback, where pods have no way to.
func TestPublishedPorts(t *testing.T) {
	n := open(t, testConfig(t))
	serve(t, n, Pod{AllocID: "a", Slot: 1, Ports: []state.AllocPort{
		{HostIP: "172.30.0.3", HostPort: 20000, To: 80}, {HostIP: "10.9.9.1", HostPort: 20001, To: 80}}})
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	out := outside(t, n)
	const node = "/proc/self/ns/net"
	for _, c := range []struct{ from, to, want string }{
		{out, "172.30.0.3:20000", "a 10.9.9.9"},
		{out, "10.9.9.1:20001", "a 10.9.9.9"},
		{out, "10.9.9.1:20000", ""}, // published elsewhere
		{out, "172.30.0.3:20001", ""},
		{node, "172.30.0.3:20000", "a 172.30.0.3"},
		{node, "127.0.0.1:20000", "a 10.64.6.0"},
		{node, "127.0.0.1:20001", ""},
		{n.Netns("client"), "172.30.0.3:20000", "a 10.64.6.9"},
		{n.Netns("a"), "172.30.0.3:20000", "a 10.64.6.0"},
	} {
		within(t, c.from, func() error {
			got, err := call(c.to)
			if got != c.want || (c.want == "") != errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("%s from %s: %q, %v, want %q", c.to, filepath.Base(c.from), got, err, c.want)
			}
			return nil
		})
	}
	if err := n.RemovePod(context.Background(), "a"); err != nil {
		t.Fatal(err)
	}
	within(t, out, func() error {
		if got, err := call("172.30.0.3:20000"); !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("the pod is gone, and its port says %q, %v", got, err)
		}
		return nil
	})
}

// A pod whose own loopback is down has a way to 127/8 by its link; what listens there on the node must not answer.
func TestLoopbackIsTheNodesOwn(t *testing.T) {
	n := open(t, testConfig(t))
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	within(t, n.Netns("client"), func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		if err := errors.Join(netlink.LinkSetDown(lo), turnOn("conf/eth0/route_localnet")); err != nil {
			return err
		}
		c, err := net.DialTimeout("tcp4", l.Addr().String(), 300*time.Millisecond)
		if err == nil {
			_ = c.Close()
			t.Error("a pod reached the node's loopback")
		}
		return nil
	})
}

// Who is connected stays so while the agent starts again, another program flushes the rules, and the endpoint leaves.
func TestConnectionsLiveOn(t *testing.T) {
	cfg := testConfig(t)
	n := open(t, cfg)
	a := Pod{AllocID: "a", Slot: 1}
	client := Pod{AllocID: "client", Slot: 9}
	if err := errors.Join(n.AddPod(t.Context(), a), n.AddPod(t.Context(), client)); err != nil {
		t.Fatal(err)
	}
	l, err := listenIn(n.Netns("a"), ":80")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = io.Copy(c, c)
		}
	}()
	lead(t, n, []*server{{Pod: a}})
	var c net.Conn
	within(t, n.Netns("client"), func() (err error) {
		c, err = net.Dial("tcp4", web)
		return err
	})
	defer c.Close()
	for _, s := range []struct {
		name string
		do   func()
	}{
		{"nothing", func() {}},
		{"the agent starts again", func() {
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
			cfg.Table, cfg.Pods = n.table, n.local()
			again, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			n.kernel = again.kernel
			n.host = again.host
			n.claim = again.claim
		}},
		{"the rules are flushed", func() {
			if err := n.kernel.conn.Commit(table.Delete()); err != nil {
				t.Fatal(err)
			}
			n.kernel.have = nil
			lead(t, n, []*server{{Pod: a}})
		}},
		{"the endpoint leaves", func() { lead(t, n, nil) }},
	} {
		s.do()
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := c.Write([]byte("?")); err != nil {
			t.Fatalf("after this, the connection has ended: %s: %v", s.name, err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Fatalf("after this, the connection has ended: %s: %v", s.name, err)
		}
	}
}
