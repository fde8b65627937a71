package state

import (
	"net/netip"
	"testing"
)

func TestAddressesOfTheNetwork(t *testing.T) {
	pods := netip.MustParsePrefix(DefaultPodRange)
	last := MaxNodeNumber(pods)
	for _, c := range []struct{ what, got, want string }{
		{"first node", PodPrefix(pods, 1).String(), "10.64.2.0/23"},
		{"its first pod", PodAddr(pods, 1, 1).String(), "10.64.2.1"},
		{"its last pod", PodAddr(pods, 1, MaxSlot).String(), "10.64.3.254"},
		{"last node", PodPrefix(pods, last).String(), "10.126.254.0/23"},
		{"first service", ServiceAddr(pods, 1).String(), "10.127.0.1"},
		{"last service", ServiceAddr(pods, 65534).String(), "10.127.255.254"},
	} {
		if c.got != c.want {
			t.Errorf("%s: %s, want %s", c.what, c.got, c.want)
		}
	}
	for text, ok := range map[string]bool{
		DefaultPodRange: true, "10.0.0.0/8": true, "10.64.0.0/15": true, "10.64.0.0/16": false, "10.64.0.1/10": false,
		"fd00::/8": false,
	} {
		if err := CheckPodRange(netip.MustParsePrefix(text)); (err == nil) != ok {
			t.Errorf("%s: %v", text, err)
		}
	}
}
