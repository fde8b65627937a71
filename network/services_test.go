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

// server is a server on port 80 of a pod. It responds with its name and the client's address.
type server struct {
	Pod
	calls atomic.Int64
}

func serve(t *testing.T, n *Network, p Pod) *server {
	t.Helper()
	if err := n.AddPod(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	return startServer(t, n, p)
}

// startServer starts a server in an existing pod.
func startServer(t *testing.T, n *Network, p Pod) *server {
	t.Helper()
	s := &server{Pod: p}
	var tcp net.Listener
	var udp net.PacketConn
	inNetns(t, n.Netns(p.AllocID), func() (err error) {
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

// fetch connects to an address and returns the response.
func fetch(to string) (string, error) {
	c, err := net.DialTimeout("tcp4", to, 10*time.Second)
	if err != nil {
		return "", err
	}
	defer c.Close()
	b, err := io.ReadAll(c)
	return string(b), err
}

const web = "10.127.0.1:80"

// setEndpoints makes the servers the endpoints of the service web. weights may be shorter than servers.
func setEndpoints(t *testing.T, n *Network, servers []*server, weights ...int) {
	t.Helper()
	s := state.NetService{Name: "web", Number: 1}
	for i, p := range servers {
		e := state.Endpoint{AllocID: p.AllocID, Node: n.cfg.Number, Slot: p.Slot, Listen: 80, Port: 80}
		if i < len(weights) {
			e.Weight = weights[i]
		}
		s.Endpoints = append(s.Endpoints, e)
	}
	setService(t, n, s)
}

func setService(t *testing.T, n *Network, s state.NetService) {
	t.Helper()
	n.SetTable(&state.NetTable{Range: n.cfg.Range, Services: []state.NetService{s},
		Nodes: []state.NetNode{{Number: n.cfg.Number, HostIP: n.cfg.HostIP}}})
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.sync(); err != nil {
		t.Fatal(err)
	}
}

func TestConnectionsAreBalanced(t *testing.T) {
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
		setEndpoints(t, n, c.servers, c.weights...)
		for _, s := range servers {
			s.calls.Store(0)
		}
		const calls = 6000
		inNetns(t, n.Netns("client"), func() error {
			for range calls {
				if _, err := fetch(web); err != nil {
					return err
				}
			}
			return nil
		})
		for i, s := range c.servers {
			if got := float64(s.calls.Load()) / calls; math.Abs(got-c.want[i]) > 0.03 {
				t.Errorf("%d servers with weights %v: %s got %.3f of the connections", len(c.servers), c.weights,
					s.AllocID, got)
			}
		}
	}
}

// A service is reachable from its own pods, other pods and the node. Without endpoints, it rejects connections
// immediately.
func TestServiceIsReachableFromPodsAndNode(t *testing.T) {
	n := open(t, testConfig(t))
	a := serve(t, n, Pod{AllocID: "a", Slot: 1})
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	for _, from := range []struct{ netns, want string }{
		{n.Netns("client"), "a 10.64.6.9"},
		{n.Netns("a"), "a 10.64.6.0"}, // hairpin traffic has the node's address
		{"/proc/self/ns/net", "a 172.30.0.3"},
	} {
		setEndpoints(t, n, []*server{a})
		inNetns(t, from.netns, func() error {
			if got, err := fetch(web); err != nil || got != from.want {
				t.Errorf("from %s: %q, %v, want %q", from.netns, got, err, from.want)
			}
			return nil
		})
		setEndpoints(t, n, nil)
		inNetns(t, from.netns, func() error {
			start := time.Now()
			if _, err := fetch(web); !errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("from %s, without endpoints: got %v after %v, want connection refused", from.netns, err,
					time.Since(start))
			}
			return nil
		})
	}
}

// A UDP client that keeps its socket moves to another pod as soon as its endpoint is removed, even if that was the last
// one.
func TestUDPClientsFollowEndpointChanges(t *testing.T) {
	n := open(t, testConfig(t))
	a := serve(t, n, Pod{AllocID: "a", Slot: 1})
	b := serve(t, n, Pod{AllocID: "b", Slot: 2})
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	var c net.Conn
	inNetns(t, n.Netns("client"), func() (err error) {
		c, err = net.Dial("udp4", web)
		return err
	})
	defer c.Close()
	query := func() string {
		buf := make([]byte, 16)
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := c.Write([]byte("?")); err != nil {
			return err.Error()
		}
		size, err := c.Read(buf)
		if err != nil {
			return err.Error()
		}
		return string(buf[:size])
	}
	for _, s := range []*server{a, b, a} {
		setEndpoints(t, n, []*server{s})
		if got := query(); got != s.AllocID {
			t.Errorf("the endpoint is %s, but the client got %s", s.AllocID, got)
		}
	}
	setEndpoints(t, n, nil)
	_ = query() // refused
	setEndpoints(t, n, []*server{b})
	if got := query(); got != "b" {
		t.Errorf("b was added to an empty service, but the client got %s", got)
	}
}

func TestStickyClientsReachTheSamePod(t *testing.T) {
	n := open(t, testConfig(t))
	s := state.NetService{Name: "web", Number: 1, Sticky: true}
	for i, name := range []string{"a", "b", "c"} {
		p := serve(t, n, Pod{AllocID: name, Slot: i + 1})
		s.Endpoints = append(s.Endpoints, state.Endpoint{Node: 3, Slot: p.Slot, Listen: 80, Port: 80})
	}
	setService(t, n, s)
	reached := map[string]bool{}
	for slot := 10; slot < 20; slot++ {
		client := Pod{AllocID: fmt.Sprint("client", slot), Slot: slot}
		if err := n.AddPod(t.Context(), client); err != nil {
			t.Fatal(err)
		}
		inNetns(t, n.Netns(client.AllocID), func() error {
			first, err := fetch(web)
			for range 100 {
				if next, err := fetch(web); err != nil || next != first {
					return fmt.Errorf("%s reached %q first and then %q, %w", client.AllocID, first, next, err)
				}
			}
			reached[first[:1]] = true
			return err
		})
	}
	if len(reached) < 2 {
		t.Errorf("all 10 clients reached %v", reached)
	}
}

// externalHost creates a host that is linked to the node by a separate network, in which the node is 10.9.9.1.
func externalHost(t *testing.T, n *Network) (netnsPath string) {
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
	hostEnd := link(n.host, "outside", "10.9.9.1/24")
	eth := link(inside, "eth0", "10.9.9.9/24")
	if err := errors.Join(waitLinkUp(t.Context(), n.host, hostEnd), waitLinkUp(t.Context(), inside, eth)); err != nil {
		t.Fatal(err)
	}
	gateway := &netlink.Route{LinkIndex: eth.Attrs().Index, Gw: net.IPv4(10, 9, 9, 1)}
	if err := inside.RouteAdd(gateway); err != nil {
		t.Fatal(err)
	}
	return path
}

// A published port is reachable on its host address, with the client's address preserved, and on the node's loopback.
func TestPublishedPorts(t *testing.T) {
	n := open(t, testConfig(t))
	serve(t, n, Pod{AllocID: "a", Slot: 1, Ports: []state.AllocPort{
		{HostIP: "172.30.0.3", HostPort: 20000, To: 80}, {HostIP: "10.9.9.1", HostPort: 20001, To: 80}}})
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	out := externalHost(t, n)
	const node = "/proc/self/ns/net"
	for _, c := range []struct{ from, to, want string }{
		{out, "172.30.0.3:20000", "a 10.9.9.9"},
		{out, "10.9.9.1:20001", "a 10.9.9.9"},
		{out, "10.9.9.1:20000", ""}, // published on another address
		{out, "172.30.0.3:20001", ""},
		{node, "172.30.0.3:20000", "a 172.30.0.3"},
		{node, "127.0.0.1:20000", "a 10.64.6.0"},
		{node, "127.0.0.1:20001", ""},
		{n.Netns("client"), "172.30.0.3:20000", "a 10.64.6.9"},
		{n.Netns("a"), "172.30.0.3:20000", "a 10.64.6.0"},
	} {
		inNetns(t, c.from, func() error {
			got, err := fetch(c.to)
			if got != c.want || (c.want == "") != errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("%s from %s: %q, %v, want %q", c.to, filepath.Base(c.from), got, err, c.want)
			}
			return nil
		})
	}
	if err := n.RemovePod(context.Background(), "a"); err != nil {
		t.Fatal(err)
	}
	inNetns(t, out, func() error {
		if got, err := fetch("172.30.0.3:20000"); !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("the port of a removed pod responded %q, %v", got, err)
		}
		return nil
	})
}

// A pod whose loopback is down routes 127/8 through its link. It must not reach listeners on the node's loopback.
func TestPodsCannotReachNodeLoopback(t *testing.T) {
	n := open(t, testConfig(t))
	if err := n.AddPod(t.Context(), Pod{AllocID: "client", Slot: 9}); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	inNetns(t, n.Netns("client"), func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		if err := errors.Join(netlink.LinkSetDown(lo), enableSysctl("conf/eth0/route_localnet")); err != nil {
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

// An established connection survives an agent restart, a flush of the rules, and the removal of its endpoint.
func TestEstablishedConnectionsSurvive(t *testing.T) {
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
	setEndpoints(t, n, []*server{{Pod: a}})
	var c net.Conn
	inNetns(t, n.Netns("client"), func() (err error) {
		c, err = net.Dial("tcp4", web)
		return err
	})
	defer c.Close()
	for _, s := range []struct {
		name string
		do   func()
	}{
		{"nothing", func() {}},
		{"the agent restarts", func() {
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
			cfg.Table, cfg.Pods = n.table, n.localPods()
			reopened, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			n.ruleset = reopened.ruleset
			n.host = reopened.host
			n.sweeper = reopened.sweeper
			n.machineLock = reopened.machineLock
		}},
		{"the rules are flushed", func() {
			if err := n.ruleset.conn.Commit(table.Delete()); err != nil {
				t.Fatal(err)
			}
			n.ruleset.current = nil
			setEndpoints(t, n, []*server{{Pod: a}})
		}},
		{"the endpoint is removed", func() { setEndpoints(t, n, nil) }},
	} {
		s.do()
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := c.Write([]byte("?")); err != nil {
			t.Fatalf("%s: the connection broke: %v", s.name, err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Fatalf("%s: the connection broke: %v", s.name, err)
		}
	}
}
