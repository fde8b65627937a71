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

	"github.com/drover-io/drover/internal/proc"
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
	if err := netlink.AddrReplace(lo, &netlink.Addr{IPNet: singleIPNet(cfg.HostIP)}); err != nil {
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
		// Leave the machine without a pod network for the next test.
		l, err := netlink.LinkByName(overlayLink)
		if err == nil {
			err = netlink.LinkDel(l)
		}
		err = errors.Join(err, netlink.RouteDel(&netlink.Route{Dst: prefixToIPNet(cfg.Range)}),
			n.ruleset.conn.Commit(table.Delete()), n.Close())
		if err != nil {
			t.Error(err)
		}
	})
	return n
}

// inNetns runs fn in the network namespace at path.
func inNetns(t testing.TB, path string, fn func() error) {
	t.Helper()
	var err error
	proc.RunLocked(func() {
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

// connectPods connects from one pod to another, and returns the client's address as the server sees it.
func connectPods(t *testing.T, n *Network, server, client Pod) (seen string) {
	t.Helper()
	var l net.Listener
	inNetns(t, n.Netns(server.AllocID), func() (err error) {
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
	inNetns(t, n.Netns(client.AllocID), func() error {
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
	for _, p := range []Pod{web, client, web} { // AddPod is idempotent
		if err := n.AddPod(t.Context(), p); err != nil {
			t.Fatal(err)
		}
	}
	if seen := connectPods(t, n, web, client); seen != "10.64.7.254" {
		t.Errorf("the server sees its client as %q, want the client's own address", seen)
	}
	if err := n.RemovePod(t.Context(), "web"); err != nil {
		t.Fatal(err)
	}
	if pinned(n.Netns("web")) {
		t.Error("the namespace of a removed pod still exists")
	}
	if err := n.RemovePod(t.Context(), "web"); err != nil {
		t.Errorf("remove a pod twice: %v", err)
	}
	next := Pod{AllocID: "next", Slot: 1}
	if err := n.AddPod(t.Context(), next); err != nil {
		t.Fatalf("add a pod that reuses an address: %v", err)
	}
	if seen := connectPods(t, n, next, client); seen != "10.64.7.254" {
		t.Errorf("the next server sees its client as %q", seen)
	}
}

// DNS queries create no conntrack entries, because other traffic may have filled the table.
func TestDNSBypassesConntrack(t *testing.T) {
	n := open(t, testConfig(t))
	client := Pod{AllocID: "client", Slot: 9}
	if err := n.AddPod(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	resolver := &netlink.Addr{IPNet: singleIPNet(netip.MustParseAddr(state.ResolverAddr))}
	if err := netlink.AddrAdd(lo, resolver); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := netlink.AddrDel(lo, resolver); err != nil {
			t.Error(err)
		}
	}()
	var dnsConn, other net.PacketConn
	for at, conn := range map[string]*net.PacketConn{state.ResolverAddr + ":53": &dnsConn, "172.30.0.3:53": &other} {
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
			inNetns(t, from, func() error { return echo(at) })
		}
	}
	tracked := map[netip.AddrPort]int{}
	if err := n.ruleset.conn.ForgetUDP(func(f nft.Flow) bool {
		tracked[f.Asked]++
		return false
	}); err != nil {
		t.Fatal(err)
	}
	if tracked[netip.MustParseAddrPort("172.30.0.3:53")] == 0 {
		t.Error("conntrack has no entry for the control traffic")
	}
	if got := tracked[netip.AddrPortFrom(netip.MustParseAddr(state.ResolverAddr), 53)]; got > 0 {
		t.Errorf("conntrack has %d entries for DNS queries", got)
	}
}

// echo sends a datagram and waits for the reply.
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

// Waiting for a link that never comes up stops when the context is canceled.
func TestWaitLinkUpIsCanceled(t *testing.T) {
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
	start := time.Now()
	if err := waitLinkUp(ctx, h, half); !errors.Is(err, context.Canceled) || time.Since(start) > linkUpTimeout/2 {
		t.Errorf("after %s: %v", time.Since(start), err)
	}
}

// A pod's link is removed even if something keeps the namespace alive, as a closed connection to a dead node does.
func TestLinkIsRemovedWithItsPod(t *testing.T) {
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
		t.Errorf("the pod's link still exists: %v", err)
	}
}
