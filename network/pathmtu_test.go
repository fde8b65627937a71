package network

import (
	"math/rand/v2"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestPacketLossIsNotReportedAsMTULimit(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, loss := range []float64{0, 0.1, 0.3, 0.5, 0.9, 1} {
		for _, limit := range []int{1440, 1439, 1300, 576} {
			send := echoPair(func(size int) (large, small bool) {
				return size <= limit && r.Float64() >= loss, r.Float64() >= loss
			})
			for range 2000 {
				got := send.largestPacket(1440, []int{0, 1300}[r.IntN(2)])
				if limit == 1440 && got != 0 || got > limit || loss == 0 && got != limit%1440 {
					t.Fatalf("limit %d, loss %v: measured %d", limit, loss, got)
				}
			}
		}
	}
}

// A switch port drops packets that fit the nodes' own links.
func TestPathDropsLargePackets(t *testing.T) {
	for _, c := range []struct {
		name string
		// The port accepts 1400 bytes, and on some kernels 4 more for a VLAN tag. WireGuard pads to 16 bytes.
		least, most int
	}{{"overlay", 1364, 1368}, {"routed", 1400, 1404}, {"encrypted", 1328, 1344}} {
		t.Run(c.name, func(t *testing.T) {
			all := lanWithTransport(t, c.name == "routed", 1500, 1500)
			m := all[0]
			port := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "port2"}}
			if c.name == "encrypted" {
				encrypt(t, all)
			}
			addPods(t, all)
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			expect := func(when string, least, most int) int {
				t.Helper()
				m.in(t, func() error { m.probeRound(t.Context(), 0); return nil })
				got := m.Transport().PathMTU
				if got < least || got > most {
					t.Fatalf("%s: the path MTU is %d, want %d to %d", when, got, least, most)
				}
				return got
			}
			must(sendText(t, m, all[1], podOf(0), podOf(1), "hello"))
			expect("intact", 0, 0)
			must(netlink.LinkSetMTU(port, 1400))
			if c.name == "routed" { // the test is the router, and must not report the limit
				m.in(t, func() error {
					peer := all[1].cfg
					direct := &netlink.Route{Dst: peer.subnetAt(peer.podAddr(0)), Gw: peer.HostIP.AsSlice()}
					return netlink.RouteAdd(direct)
				})
			}
			works := expect("narrow", c.least, c.most)

			fixed := *m.table
			fixed.Settings.MTU = works
			for _, m := range all {
				m.reopen(t, &fixed, nil)
			}
			expect("with the setting", 0, 0)
			inNetns(t, m.Netns(podOf(0)), func() error {
				if eth, err := netlink.LinkByName("eth0"); err != nil || eth.Attrs().MTU != works {
					t.Errorf("the running pod has %+v, %v", eth, err)
				}
				sent, err := exchange(all[1].Netns(podOf(1)), all[1].cfg.podAddr(1).String()+":81", 1<<20)
				if sent != 1<<20 {
					t.Errorf("only %d bytes were echoed", sent)
				}
				return err
			})
			if c.name == "overlay" {
				must(netlink.LinkSetDown(port))
				expect("dead", 0, 0)
			}
		})
	}
}
