package podprobe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/ownnet"
)

func TestMain(m *testing.M) { os.Exit(ownnet.Run(m)) }

// newPod calls setUp in a new network namespace that has addr, and returns the path of the namespace.
func newPod(t *testing.T, addr netip.Addr, setUp func() error) string {
	t.Helper()
	var ns netns.NsHandle
	var err error
	proc.RunLocked(func() {
		if ns, err = netns.New(); err != nil {
			return
		}
		lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: loopbackIndex}}
		own := &netlink.Addr{IPNet: netlink.NewIPNet(addr.AsSlice())}
		err = errors.Join(netlink.LinkSetUp(lo), netlink.AddrReplace(lo, own), setUp())
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = ns.Close() })
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), int(ns))
}

func TestConnect(t *testing.T) {
	need.Root(t)
	need.Program(t, "nft")
	addr := netip.MustParseAddr("10.64.4.1")
	for verdict, want := range map[string]error{"accept": nil, "reject": errRejected, "drop": errNoResponse} {
		pod := newPod(t, addr, exec.Command("nft", "add table ip host; "+
			"add chain ip host input { type filter hook input priority 0; }; "+
			"add rule ip host input tcp dport 9 "+verdict).Run)

		limit := time.Minute
		if verdict == "drop" {
			limit = 100 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		if err := connect(ctx, pod, addr); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", verdict, err, want)
		}
		cancel()
	}
}

func TestConnectToAddressThatTheNodeResets(t *testing.T) {
	addr := netip.MustParseAddr("10.64.6.1")
	route := &netlink.Route{Dst: netlink.NewIPNet(addr.AsSlice()), LinkIndex: loopbackIndex}
	if err := netlink.RouteReplace(route); err != nil {
		t.Fatal(err)
	}

	if err := connect(t.Context(), newPod(t, addr, func() error { return nil }), addr); !errors.Is(err, errNoRoute) {
		t.Errorf("got %v, want %v", err, errNoRoute)
	}
}

func TestResolve(t *testing.T) {
	server := netip.MustParseAddrPort("10.64.4.1:53")
	for want, header := range map[string]dns.MsgHdr{
		"<nil>":                       {Authoritative: true},
		"another DNS server responds": {},
		"the response is SERVFAIL":    {Rcode: dns.RcodeServerFailure},
	} {
		var conn net.PacketConn
		pod := newPod(t, server.Addr(), func() (err error) {
			conn, err = net.ListenPacket("udp4", server.String())
			return err
		})
		go func() { // ends when conn is closed
			_ = dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) {
				m := new(dns.Msg).SetRcode(r, header.Rcode)
				m.Authoritative = header.Authoritative
				_ = w.WriteMsg(m)
			}))
		}()

		if got := fmt.Sprint(resolve(t.Context(), pod, server, "drover.internal")); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		_ = conn.Close()
	}
}
