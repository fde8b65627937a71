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

	"github.com/drover-io/drover/internal/thread"
	"github.com/drover-io/drover/state"
)

// machine is a node in a namespace of its own.
type machine struct {
	*Network
	ns string
}

// in runs fn in the machine's namespace, where all that a Network does belongs.
func (m *machine) in(t *testing.T, fn func() error) {
	t.Helper()
	within(t, m.ns, fn)
}

// lan makes machines on one switch, 172.31.0.1 and so on, whose links take packets of the sizes given. The test is at
// 172.31.0.100.
func lan(t *testing.T, mtus ...int) []*machine {
	t.Helper()
	return lanOf(t, false, mtus...)
}

// lanOf may have a router instead, the test, that knows where the pods of each machine are.
func lanOf(t *testing.T, routed bool, mtus ...int) []*machine {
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
			pods := &netlink.Route{Dst: network(state.PodPrefix(table.Range, i+1)), Gw: ip.AsSlice()}
			if err := errors.Join(forward(), netlink.RouteAdd(pods)); err != nil {
				t.Fatal(err)
			}
		}
		table.Nodes = append(table.Nodes, state.NetNode{Number: i + 1, HostIP: ip, MTU: mtu})
		all = append(all, m)
	}
	tellAll(t, all, table)
	return all
}

func tellAll(t *testing.T, all []*machine, table *state.NetTable) {
	t.Helper()
	for _, m := range all {
		m.SetTable(table)
		m.in(t, m.settle)
	}
}

// plug makes a namespace with the other end of a link.
func plug(path string, port *netlink.Veth, ip netip.Addr) error {
	there, err := enter(path)
	if err != nil {
		return err
	}
	defer there.leave()
	inside := there.Handle
	port.PeerNamespace = netlink.NsFd(int(there.ns))
	if err := netlink.LinkAdd(port); err != nil {
		return err
	}
	eth, err := inside.LinkByName("eth0")
	if err != nil {
		return err
	}
	addr := &netlink.Addr{IPNet: &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(24, 32)}}
	return errors.Join(up(inside, "lo"), inside.AddrAdd(eth, addr), inside.LinkSetUp(eth),
		carries(context.Background(), inside, eth))
}

func (m *machine) serve(t *testing.T, p Pod) (s *server) {
	t.Helper()
	m.in(t, func() error { return m.AddPod(t.Context(), p) })
	return answer(t, m.Network, p)
}

// TestNodeIsNoRouterForOthers has a neighbor on the LAN route the range through a node.
func TestNodeIsNoRouterForOthers(t *testing.T) {
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "db", Slot: 5})
	if err := netlink.RouteAdd(&netlink.Route{Dst: network(m.cfg.Range), Gw: m.cfg.HostIP.AsSlice()}); err != nil {
		t.Fatal(err)
	}
	pod := netip.AddrPortFrom(m.cfg.podAddr(5), 80).String()
	m.in(t, func() error {
		_, err := call(pod)
		return err
	})
	if c, err := net.DialTimeout("tcp", pod, 300*time.Millisecond); err == nil {
		t.Error("the neighbor reaches a port that is not published", c.Close())
	}
}

func TestNodesTogether(t *testing.T) {
	nodes := lan(t, 1500, 1500, 1400)
	var servers []*server
	for i, m := range nodes {
		servers = append(servers, m.serve(t, Pod{AllocID: fmt.Sprint("pod", i+1), Slot: 5}))
	}
	ask := func(ns, to, want string) {
		t.Helper()
		within(t, ns, func() error {
			if got, err := call(to); got != want || err != nil {
				t.Errorf("%s from %s: %q, %v, want %q", to, ns, got, err, want)
			}
			return nil
		})
	}
	for i, from := range nodes {
		for k, to := range nodes {
			ask(from.Netns(fmt.Sprint("pod", i+1)), netip.AddrPortFrom(to.cfg.podAddr(5), 80).String(),
				fmt.Sprint("pod", k+1, " ", from.cfg.podAddr(5)))
		}
	}
	first, last := nodes[0], nodes[2]
	first.in(t, func() error { // as an agent finds it that starts again
		have, err := readWays(first.overlay, false)
		if want := ways(first.cfg, first.table, false); !maps.Equal(have, want) {
			t.Errorf("the kernel has the ways %v, want %v", have, want)
		}
		return err
	})

	// Both directions carry more than the smallest link takes in one packet.
	const size = 20 << 20
	within(t, first.Netns("pod1"), func() error {
		sent, err := exchange(last.Netns("pod3"), netip.AddrPortFrom(last.cfg.podAddr(5), 81).String(), size)
		if sent != size {
			t.Errorf("%d of %d bytes went to the node with small packets and back", sent, size)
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
	ask(first.Netns("pod1"), "172.31.0.100:80", "172.31.0.1")

	service := state.NetService{Name: "web", Number: 1, Endpoints: []state.Endpoint{
		{Node: 3, Slot: servers[2].Slot, Listen: 80, Port: 80}}}
	table := *first.table
	table.Services = []state.NetService{service}
	tellAll(t, nodes, &table)
	ask(first.Netns("pod1"), web, "pod3 10.64.2.5")
	ask(first.ns, web, "pod3 10.64.2.0") // the node itself: answers must come back through the overlay
	ask(last.ns, web, "pod3 172.31.0.3")

	// A client beside the nodes meets the same pod through whichever it goes.
	service.Sticky = true
	service.TCP = []state.NetPort{{Port: 5432, Listen: 80}}
	for _, m := range nodes[:2] {
		service.Endpoints = append(service.Endpoints, state.Endpoint{Node: m.cfg.Number, Slot: 5, Listen: 80, Port: 80})
	}
	table.Services = []state.NetService{service}
	tellAll(t, nodes, &table)
	met := map[string]int{}
	for _, m := range nodes {
		for range 100 {
			got, err := call(netip.AddrPortFrom(m.cfg.HostIP, 5432).String())
			if err != nil {
				t.Fatal(err)
			}
			name, _, _ := strings.Cut(got, " ")
			met[name]++
		}
	}
	if len(met) != 1 {
		t.Errorf("one client of a sticky service met %v", met)
	}
}

// A network that knows where pods are gets their packets as they are.
func TestRoutedNetwork(t *testing.T) {
	nodes := lanOf(t, true, 1500, 1400)
	first, last := nodes[0], nodes[1]
	first.serve(t, Pod{AllocID: "pod1", Slot: 5})
	last.serve(t, Pod{AllocID: "pod2", Slot: 5})
	table := *first.table
	table.Services = []state.NetService{
		{Name: "web", Number: 1, Endpoints: []state.Endpoint{{Node: 2, Slot: 5, Listen: 80, Port: 80}}}}
	tellAll(t, nodes, &table)
	for _, c := range []struct{ from, to, want string }{
		{first.Netns("pod1"), "10.64.4.5:80", "pod2 10.64.2.5"},
		{last.Netns("pod2"), "10.64.2.5:80", "pod1 10.64.4.5"},
		{first.Netns("pod1"), web, "pod2 10.64.2.5"},
		{first.ns, web, "pod2 10.64.2.0"},
		{first.Netns("pod1"), "10.64.4.6:80", ""}, // nobody's
		{first.Netns("pod1"), "10.127.0.2:80", ""},
	} {
		within(t, c.from, func() error {
			if got, err := call(c.to); got != c.want || (c.want == "") != errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("%s from %s: %q, %v, want %q", c.to, c.from, got, err, c.want)
			}
			return nil
		})
	}
	within(t, first.Netns("pod1"), func() error {
		const size = 5 << 20
		sent, err := exchange(last.Netns("pod2"), "10.64.4.5:81", size)
		if sent != size {
			t.Errorf("%d of %d bytes went to the node with small packets and back", sent, size)
		}
		return err
	})
}

// Who changes the transport need not reboot: nothing of the other one is in the way.
func TestTransportChanges(t *testing.T) {
	cfg := testConfig(t)
	n := open(t, cfg)
	for _, routed := range []bool{true, false, true, false} {
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		cfg.Routed = routed
		again, err := Open(cfg)
		if err != nil {
			t.Fatalf("routed %t: %v", routed, err)
		}
		n.kernel = again.kernel
		n.host = again.host
		n.claim = again.claim
		if _, err := netlink.LinkByName(overlayLink); (err != nil) != routed {
			t.Errorf("routed %t, and the link to other nodes says %v", routed, err)
		}
		routes, err := netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Dst: network(cfg.Range)},
			netlink.RT_FILTER_DST)
		if err != nil || (len(routes) == 0) != routed {
			t.Errorf("routed %t, and the whole range has the routes %v, %v", routed, routes, err)
		}
	}
}

// exchange sends bytes to a program in another namespace that sends them back.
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
	thread.Own(func() {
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
