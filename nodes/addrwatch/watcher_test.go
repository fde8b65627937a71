package addrwatch

import (
	"net/netip"
	"testing"
	"time"
)

func TestWhenTheAgentMoves(t *testing.T) {
	const never = -1
	for _, tc := range []struct {
		name, next, link string
		routed           bool
		wantSeconds      int
	}{
		{"a new lease", "10.0.0.2", "eth0", true, 2},
		{"a network without a router", "10.0.0.2", "eth0", false, 2},
		{"another uplink", "10.1.0.2", "wlan0", true, 30},
		{"only a bridge remains", "172.17.0.1", "docker0", false, never},
		{"only a public address remains", "192.0.2.1", "eth0", true, never},
		{"a configured address", "10.0.0.1", "", true, never},
	} {
		t.Run(tc.name, func(t *testing.T) {
			old, next := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr(tc.next)
			w := New([]netip.Addr{old})
			current := Links{next: {Name: tc.link}}
			delete(current, old)

			for outage := range int64(2) { // an earlier outage does not shorten the wait
				w.Lost(time.Unix(100*outage, 0), Links{old: {Name: "eth0"}})
				got := never
				for s := 0; s < 100 && got == never; s++ {
					if w.CheckMove(time.Unix(100*outage+int64(s), 0), current, []netip.Addr{next}, tc.routed) == nil {
						got = s
					}
				}
				if got != tc.wantSeconds {
					t.Errorf("outage %d: moved after %d s, want %d", outage, got, tc.wantSeconds)
				}
			}
		})
	}
}

func TestTranslatedAddressIsNotLost(t *testing.T) {
	w := New([]netip.Addr{netip.MustParseAddr("192.0.2.1")})
	if lost := w.Lost(time.Time{}, Links{netip.MustParseAddr("10.0.0.1"): {Name: "eth0"}}); len(lost) > 0 {
		t.Errorf("lost %v, which the machine never had", lost)
	}
}

func TestSecondAddressOnTheInterface(t *testing.T) {
	const never = -1
	old, next := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	static, leased, single := Link{}, Link{Leased: true}, Link{NoSubnet: true}

	for _, tc := range []struct {
		name                 string
		was, is              Link
		overlap, wantSeconds int64
	}{
		{"a floating IP", static, single, 1, never},
		{"a floating IP with a subnet", leased, static, 60, never},
		{"a planned change", static, static, 60, 30},
		{"overlapping leases", leased, leased, 1, 2},
		{"the end of DHCP", leased, static, 1, 2},
		{"a cloud without subnets", single, single, 1, 2},
	} {
		w := New([]netip.Addr{old})
		w.Lost(time.Unix(-100, 0), Links{old: tc.was})
		w.Lost(time.Unix(-tc.overlap, 0), Links{old: tc.was, next: tc.is})

		got := int64(never)
		for s := int64(0); s < 100 && got == never; s++ {
			if w.CheckMove(time.Unix(s, 0), Links{next: tc.is}, []netip.Addr{next}, true) == nil {
				got = s
			}
		}
		if got != tc.wantSeconds {
			t.Errorf("%s: moved after %d s, want %d", tc.name, got, tc.wantSeconds)
		}
	}
}

func TestSharedRangeIsNotPublic(t *testing.T) {
	for to, want := range map[string]bool{"192.0.2.1": true, "100.64.0.2": false, "10.0.0.1": false} {
		if got := exposes(netip.MustParseAddr("100.64.0.1"), netip.MustParseAddr(to)); got != want {
			t.Errorf("a change to %s exposes ports: %t, want %t", to, got, want)
		}
	}
}
