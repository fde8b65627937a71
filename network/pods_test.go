package network

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/internal/thread"
	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

func testConfig(t *testing.T) Config {
	return Config{
		Range: netip.MustParsePrefix(state.DefaultPodRange), Number: 3, HostIP: netip.MustParseAddr("172.30.0.3"),
		MTU: 1500, Dir: t.TempDir(), Log: hclog.NewNullLogger(), Event: func(string, string) {},
	}
}

func open(t *testing.T, cfg Config) *Network {
	t.Helper()
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	if err := netlink.AddrReplace(lo, &netlink.Addr{IPNet: host(cfg.HostIP)}); err != nil {
		t.Fatal(err)
	}
	n, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for id := range n.pods {
			if err := n.RemovePod(context.Background(), id); err != nil {
				t.Error(err)
			}
		}
		// The next test finds a machine without a pod network.
		l, err := netlink.LinkByName(overlayLink)
		if err == nil {
			err = netlink.LinkDel(l)
		}
		err = errors.Join(err, netlink.RouteDel(&netlink.Route{Dst: network(cfg.Range)}),
			n.kernel.conn.Commit(table.Delete()), n.Close())
		if err != nil {
			t.Error(err)
		}
	})
	return n
}

// within runs fn in a pod's namespace.
func within(t *testing.T, path string, fn func() error) {
	t.Helper()
	var err error
	thread.Own(func() {
		var ns netns.NsHandle
		if ns, err = netns.GetFromPath(path); err == nil {
			defer ns.Close()
			if err = netns.Set(ns); err == nil {
				err = fn()
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

// greet has a server in one pod tell a client in another how it sees it.
func greet(t *testing.T, n *Network, server, client Pod) (seen string) {
	t.Helper()
	var l net.Listener
	within(t, n.Netns(server.AllocID), func() (err error) {
		l, err = net.Listen("tcp4", ":80")
		return err
	})
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = io.WriteString(c, c.RemoteAddr().(*net.TCPAddr).IP.String())
			_ = c.Close()
		}
	}()
	within(t, n.Netns(client.AllocID), func() error {
		c, err := net.Dial("tcp4", netip.AddrPortFrom(n.cfg.podAddr(server.Slot), 80).String())
		if err != nil {
			return err
		}
		defer c.Close()
		b, err := io.ReadAll(c)
		seen = string(b)
		return err
	})
	return seen
}

func TestPodsOfANodeReachEachOther(t *testing.T) {
	n := open(t, testConfig(t))
	web := Pod{AllocID: "web", Slot: 1}
	client := Pod{AllocID: "client", Slot: 510}
	for _, p := range []Pod{web, client, web} { // again is no error
		if err := n.AddPod(t.Context(), p); err != nil {
			t.Fatal(err)
		}
	}
	if seen := greet(t, n, web, client); seen != "10.64.7.254" {
		t.Errorf("the server sees its client as %q, not by the client's own address", seen)
	}
	if err := n.RemovePod(t.Context(), "web"); err != nil {
		t.Fatal(err)
	}
	if pinned(n.Netns("web")) {
		t.Error("the namespace of a removed pod is still there")
	}
	if err := n.RemovePod(t.Context(), "web"); err != nil {
		t.Errorf("remove a pod that is gone: %v", err)
	}
	next := Pod{AllocID: "next", Slot: 1}
	if err := n.AddPod(t.Context(), next); err != nil {
		t.Fatalf("an allocation takes over an address: %v", err)
	}
	if seen := greet(t, n, next, client); seen != "10.64.7.254" {
		t.Errorf("the next server sees its client as %q", seen)
	}
}

// Questions for names leave no trace in the kernel's memory of connections, which others may have filled.
func TestNamesAreNotTracked(t *testing.T) {
	n := open(t, testConfig(t))
	client := Pod{AllocID: "client", Slot: 9}
	if err := n.AddPod(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	resolver := &netlink.Addr{IPNet: host(netip.MustParseAddr(state.ResolverAddr))}
	if err := netlink.AddrAdd(lo, resolver); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := netlink.AddrDel(lo, resolver); err != nil {
			t.Error(err)
		}
	}()
	var asked, other net.PacketConn
	for at, conn := range map[string]*net.PacketConn{state.ResolverAddr + ":53": &asked, "172.30.0.3:53": &other} {
		if *conn, err = net.ListenPacket("udp4", at); err != nil {
			t.Fatal(err)
		}
		defer (*conn).Close()
		go func() {
			for b := make([]byte, 16); ; {
				size, from, err := (*conn).ReadFrom(b)
				if err != nil {
					return
				}
				_, _ = (*conn).WriteTo(b[:size], from)
			}
		}()
		for _, from := range []string{n.Netns(client.AllocID), "/proc/self/ns/net"} {
			within(t, from, func() error { return echo(at) })
		}
	}
	tracked := map[netip.AddrPort]int{}
	if err := n.kernel.conn.ForgetUDP(func(f nft.Flow) bool {
		tracked[f.Asked]++
		return false
	}); err != nil {
		t.Fatal(err)
	}
	if tracked[netip.MustParseAddrPort("172.30.0.3:53")] == 0 {
		t.Error("the kernel remembers no connection at all")
	}
	if got := tracked[netip.AddrPortFrom(netip.MustParseAddr(state.ResolverAddr), 53)]; got > 0 {
		t.Errorf("the kernel remembers %d questions for names", got)
	}
}

// echo sends a word and waits for it to come back.
func echo(at string) error {
	c, err := net.Dial("udp4", at)
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := c.Write([]byte("?")); err != nil {
		return err
	}
	_, err = c.Read(make([]byte, 16))
	return err
}

// Who waits for a link that never comes up is let go with the order.
func TestWaitingForALinkEnds(t *testing.T) {
	half := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "half", Flags: net.FlagUp}, PeerName: "down"}
	if err := netlink.LinkAdd(half); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := netlink.LinkDel(half); err != nil {
			t.Error(err)
		}
	}()
	h, err := netlink.NewHandle()
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(20*time.Millisecond, cancel)
	began := time.Now()
	if err := carries(ctx, h, half); !errors.Is(err, context.Canceled) || time.Since(began) > linkWithin/2 {
		t.Errorf("after %s: %v", time.Since(began), err)
	}
}

// TestLinkGoesWithItsPod: also while something keeps the namespace, as a closed connection to a dead node does.
func TestLinkGoesWithItsPod(t *testing.T) {
	n := open(t, testConfig(t))
	if err := n.AddPod(t.Context(), Pod{AllocID: "web", Slot: 1}); err != nil {
		t.Fatal(err)
	}
	held, err := netns.GetFromPath(n.Netns("web"))
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	if err := n.RemovePod(t.Context(), "web"); err != nil {
		t.Fatal(err)
	}
	if _, err := netlink.LinkByName("dr3-1"); !errors.As(err, new(netlink.LinkNotFoundError)) {
		t.Errorf("its link is still there: %v", err)
	}
}
