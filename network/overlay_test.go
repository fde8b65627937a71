package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/state"
)

// machine is a node in a separate network namespace.
type machine struct {
	*Network
	ns string
}

// in runs fn in the machine's namespace, as all calls to its Network must be.
func (m *machine) in(t testing.TB, fn func() error) {
	t.Helper()
	inNetns(t, m.ns, fn)
}

// lan creates machines with the given MTUs on one switch. Their addresses start at 172.31.0.1, and the test's is
// 172.31.0.100.
func lan(t testing.TB, mtus ...int) []*machine {
	t.Helper()
	return lanWithTransport(t, false, mtus...)
}

// lanWithTransport is like lan. If routed is set, the test acts as a router that has routes to each machine's pods.
func lanWithTransport(t testing.TB, routed bool, mtus ...int) []*machine {
	t.Helper()
	sw := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "lan"}}
	if err := netlink.LinkAdd(sw); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := netlink.LinkDel(sw); err != nil {
			t.Error(err)
		}
	})
	addr, _ := netlink.ParseAddr("172.31.0.100/24")
	if err := errors.Join(netlink.AddrAdd(sw, addr), netlink.LinkSetUp(sw)); err != nil {
		t.Fatal(err)
	}
	table := &state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange)}
	var all []*machine
	for i, mtu := range mtus {
		m := &machine{ns: filepath.Join(t.TempDir(), "node")}
		ip := netip.AddrFrom4([4]byte{172, 31, 0, byte(i + 1)})
		port := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: fmt.Sprint("port", i+1), MTU: mtu,
			MasterIndex: sw.Attrs().Index, Flags: net.FlagUp}, PeerName: "eth0", PeerMTU: uint32(mtu)}
		t.Cleanup(func() {
			if err := errors.Join(netlink.LinkDel(port), unpin(m.ns)); err != nil {
				t.Error(err)
			}
		})
		if err := plug(m.ns, port, ip); err != nil {
			t.Fatal(err)
		}
		m.in(t, func() (err error) {
			router := &netlink.Route{Gw: addr.IP}
			if err := netlink.RouteAdd(router); err != nil {
				return err
			}
			m.Network, err = Open(Config{Range: table.Range, Number: i + 1, HostIP: ip, MTU: mtu, Dir: t.TempDir(),
				Routed: routed, Log: hclog.NewNullLogger(), Event: func(string, string) {}})
			return err
		})
		t.Cleanup(func() {
			for id := range m.pods {
				m.in(t, func() error { return m.RemovePod(context.Background(), id) })
			}
			if err := m.Close(); err != nil {
				t.Error(err)
			}
		})
		if routed {
			pods := &netlink.Route{Dst: prefixToIPNet(state.PodPrefix(table.Range, i+1)), Gw: ip.AsSlice()}
			if err := errors.Join(enableForwarding(), netlink.RouteAdd(pods)); err != nil {
				t.Fatal(err)
			}
		}
		table.Nodes = append(table.Nodes, state.NetNode{Number: i + 1, HostIP: ip, MTU: mtu})
		all = append(all, m)
	}
	setTableOnAll(t, all, table)
	return all
}

func setTableOnAll(t testing.TB, all []*machine, table *state.NetTable) {
	t.Helper()
	for _, m := range all {
		m.SetTable(table)
		m.in(t, m.sync)
	}
}

// plug creates a namespace that holds the peer of a veth link.
func plug(path string, port *netlink.Veth, ip netip.Addr) error {
	ns, err := openNamespace(path)
	if err != nil {
		return err
	}
	defer ns.close()
	inside := ns.Handle
	port.PeerNamespace = netlink.NsFd(int(ns.ns))
	if err := netlink.LinkAdd(port); err != nil {
		return err
	}
	eth, err := inside.LinkByName("eth0")
	if err != nil {
		return err
	}
	addr := &netlink.Addr{IPNet: &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(24, 32)}}
	return errors.Join(setLinkUp(inside, "lo"), inside.AddrAdd(eth, addr), inside.LinkSetUp(eth),
		waitLinkUp(context.Background(), inside, eth))
}

func (m *machine) serve(t *testing.T, p Pod) (s *server) {
	t.Helper()
	m.in(t, func() error { return m.AddPod(t.Context(), p) })
	return startServer(t, m.Network, p)
}

// A neighbor on the LAN that routes the range through a node does not reach its pods.
func TestNodeDoesNotRouteForNeighbors(t *testing.T) {
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5})
	if err := netlink.RouteAdd(&netlink.Route{Dst: prefixToIPNet(m.cfg.Range),
		Gw: m.cfg.HostIP.AsSlice()}); err != nil {
		t.Fatal(err)
	}
	pod := netip.AddrPortFrom(m.cfg.podAddr(5), 80).String()
	m.in(t, func() error {
		_, err := fetch(pod)
		return err
	})
	if c, err := net.DialTimeout("tcp", pod, 300*time.Millisecond); err == nil {
		t.Error("the neighbor reaches a port that is not published", c.Close())
	}
}

func TestOverlayAcrossNodes(t *testing.T) {
	nodes := lan(t, 1500, 1500, 1400)
	var servers []*server
	for i, m := range nodes {
		servers = append(servers, m.serve(t, Pod{AllocID: fmt.Sprint("pod", i+1), Slot: 5}))
	}
	expect := func(ns, to, want string) {
		t.Helper()
		inNetns(t, ns, func() error {
			if got, err := fetch(to); got != want || err != nil {
				t.Errorf("%s from %s: %q, %v, want %q", to, ns, got, err, want)
			}
			return nil
		})
	}
	for i, from := range nodes {
		for j, to := range nodes {
			expect(from.Netns(fmt.Sprint("pod", i+1)), netip.AddrPortFrom(to.cfg.podAddr(5), 80).String(),
				fmt.Sprint("pod", j+1, " ", from.cfg.podAddr(5)))
		}
	}
	first, last := nodes[0], nodes[2]
	first.in(t, func() error { // a restarted agent reads the same routes
		have, err := readPeerRoutes(first.overlay, false)
		if want := desiredPeerRoutes(first.cfg, first.table, false); !maps.Equal(have, want) {
			t.Errorf("the kernel has the routes %v, want %v", have, want)
		}
		return err
	})

	// Transfers in both directions work across the link with the smallest MTU.
	const size = 20 << 20
	inNetns(t, first.Netns("pod1"), func() error {
		sent, err := exchange(last.Netns("pod3"), netip.AddrPortFrom(last.cfg.podAddr(5), 81).String(), size)
		if sent != size {
			t.Errorf("%d of %d bytes were echoed by the node with the small MTU", sent, size)
		}
		return err
	})

	out, err := net.Listen("tcp4", "172.31.0.100:80")
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	go func() {
		if c, err := out.Accept(); err == nil {
			_, _ = fmt.Fprint(c, c.RemoteAddr().(*net.TCPAddr).IP)
			_ = c.Close()
		}
	}()
	expect(first.Netns("pod1"), "172.31.0.100:80", "172.31.0.1")

	service := state.NetService{Name: "web", Number: 1, Endpoints: []state.Endpoint{
		{Node: 3, Slot: servers[2].Slot, Listen: 80, Port: 80}}}
	table := *first.table
	table.Services = []state.NetService{service}
	setTableOnAll(t, nodes, &table)
	expect(first.Netns("pod1"), web, "pod3 10.64.2.5")
	expect(first.ns, web, "pod3 10.64.2.0") // from the node itself, replies must return through the overlay
	expect(last.ns, web, "pod3 172.31.0.3")

	// An external client of a sticky service reaches the same pod through every node.
	service.Sticky = true
	service.TCP = []state.NetPort{{Port: 5432, Listen: 80}}
	for _, m := range nodes[:2] {
		service.Endpoints = append(service.Endpoints, state.Endpoint{Node: m.cfg.Number, Slot: 5, Listen: 80, Port: 80})
	}
	table.Services = []state.NetService{service}
	setTableOnAll(t, nodes, &table)
	reached := map[string]int{}
	for _, m := range nodes {
		for range 100 {
			got, err := fetch(netip.AddrPortFrom(m.cfg.HostIP, 5432).String())
			if err != nil {
				t.Fatal(err)
			}
			name, _, _ := strings.Cut(got, " ")
			reached[name]++
		}
	}
	if len(reached) != 1 {
		t.Errorf("one client of a sticky service reached %v", reached)
	}
}

// With the routed transport, pod packets cross the network without encapsulation.
func TestRoutedNetwork(t *testing.T) {
	nodes := lanWithTransport(t, true, 1500, 1400)
	first, last := nodes[0], nodes[1]
	first.serve(t, Pod{AllocID: "pod1", Slot: 5})
	last.serve(t, Pod{AllocID: "pod2", Slot: 5})
	table := *first.table
	table.Services = []state.NetService{
		{Name: "web", Number: 1, Endpoints: []state.Endpoint{{Node: 2, Slot: 5, Listen: 80, Port: 80}}}}
	setTableOnAll(t, nodes, &table)
	for _, c := range []struct{ from, to, want string }{
		{first.Netns("pod1"), "10.64.4.5:80", "pod2 10.64.2.5"},
		{last.Netns("pod2"), "10.64.2.5:80", "pod1 10.64.4.5"},
		{first.Netns("pod1"), web, "pod2 10.64.2.5"},
		{first.ns, web, "pod2 10.64.2.0"},
		{first.Netns("pod1"), "10.64.4.6:80", ""}, // unassigned
		{first.Netns("pod1"), "10.127.0.2:80", ""},
	} {
		inNetns(t, c.from, func() error {
			if got, err := fetch(c.to); got != c.want || (c.want == "") != errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("%s from %s: %q, %v, want %q", c.to, c.from, got, err, c.want)
			}
			return nil
		})
	}
	inNetns(t, first.Netns("pod1"), func() error {
		const size = 5 << 20
		sent, err := exchange(last.Netns("pod2"), "10.64.4.5:81", size)
		if sent != size {
			t.Errorf("%d of %d bytes were echoed by the node with the small MTU", sent, size)
		}
		return err
	})
}

// Changing the transport needs no reboot, because the previous transport is cleaned up.
func TestTransportChanges(t *testing.T) {
	cfg := testConfig(t)
	n := open(t, cfg)
	for _, routed := range []bool{true, false, true, false} {
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		cfg.Routed = routed
		reopened, err := Open(cfg)
		if err != nil {
			t.Fatalf("routed %t: %v", routed, err)
		}
		n.ruleset = reopened.ruleset
		n.host = reopened.host
		n.sweeper = reopened.sweeper
		n.machineLock = reopened.machineLock
		if _, err := netlink.LinkByName(overlayLink); (err != nil) != routed {
			t.Errorf("routed %t: looking up the overlay link returned %v", routed, err)
		}
		routes, err := netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Dst: prefixToIPNet(cfg.Range)},
			netlink.RT_FILTER_DST)
		if err != nil || (len(routes) == 0) != routed {
			t.Errorf("routed %t, and the whole range has the routes %v, %v", routed, routes, err)
		}
	}
}

// exchange sends size bytes to an echo server in another namespace, and returns how many came back.
func exchange(ns, addr string, size int64) (int64, error) {
	l, err := listenIn(ns, addr)
	if err != nil {
		return 0, err
	}
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = io.Copy(c, c)
			_ = c.Close()
		}
	}()
	c, err := net.Dial("tcp4", addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	go func() {
		_, _ = io.CopyN(c, zeros{}, size)
		_ = c.(*net.TCPConn).CloseWrite()
	}()
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	return io.Copy(io.Discard, c)
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { return len(b), nil }

func listenIn(path, addr string) (l net.Listener, err error) {
	proc.RunLocked(func() {
		var ns netns.NsHandle
		if ns, err = netns.GetFromPath(path); err == nil {
			defer ns.Close()
			if err = netns.Set(ns); err == nil {
				l, err = net.Listen("tcp4", addr)
			}
		}
	})
	return l, err
}
