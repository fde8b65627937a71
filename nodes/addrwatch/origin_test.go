package addrwatch

import (
	"errors"
	"net/netip"
	"path/filepath"
	"testing"
	"time"
)

func TestAgentReturnsToItsInterface(t *testing.T) {
	const never = -1
	ip := netip.MustParseAddr
	current := Links{
		ip("10.0.0.2"): {Name: "eth0"}, ip("192.0.2.1"): {Name: "eth0"}, ip("10.1.0.2"): {Name: "lte0"},
	}

	for _, tc := range []struct {
		name        string
		links       []string // of the agent after each restart
		next        string
		wantSeconds int
	}{
		{"the cable is back", []string{"eth0", "lte0"}, "10.0.0.2", 30},
		{"after a new lease on the backup", []string{"eth0", "lte0", "lte0"}, "10.0.0.2", 30},
		{"the backup keeps the default route", []string{"eth0", "lte0"}, "10.1.0.2", never},
		{"the new address is public", []string{"eth0", "lte0"}, "192.0.2.1", never},
		{"it has returned", []string{"eth0", "lte0", "eth0"}, "10.0.0.2", never},
		{"it never left", []string{"lte0"}, "10.0.0.2", never},
	} {
		t.Run(tc.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "origin")
			var o *Origin
			for i, link := range tc.links {
				var err error
				if o, err = OpenOrigin(path, link); err == nil && i < len(tc.links)-1 {
					err = o.Leave(ip("10.0.0.1"), link)
				}
				if err != nil {
					t.Fatal(err)
				}
			}

			got := never
			for s := 0; s < 100 && got == never; s++ {
				if o.IsBack(time.Unix(int64(s), 0), current, func() netip.Addr { return ip(tc.next) }) {
					got = s
				}
			}
			if got != tc.wantSeconds {
				t.Errorf("returned after %d s, want %d", got, tc.wantSeconds)
			}
		})
	}
}

func TestAgentStaysWhereItFindsItsPeers(t *testing.T) {
	usual := netip.MustParseAddr("10.0.0.1")
	back, next := Links{usual: {Name: "eth0"}}, func() netip.Addr { return usual }

	for _, tc := range []struct {
		current           Links
		hasPeers, returns bool
	}{{nil, true, false}, {nil, false, true}, {back, true, true}} {
		o := &Origin{path: filepath.Join(t.TempDir(), "origin")}
		err := errors.Join(o.Leave(usual, "eth0"), o.Settle(tc.current, func() bool { return tc.hasPeers }))

		o.IsBack(time.Unix(0, 0), back, next)
		if got := o.IsBack(time.Unix(60, 0), back, next); err != nil || got != tc.returns {
			t.Errorf("%+v: got %t, %v", tc, got, err)
		}
	}
}
