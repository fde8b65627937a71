package operator

import (
	"net"
	"testing"
)

func TestSameListener(t *testing.T) {
	own := []net.Addr{&net.IPNet{IP: net.ParseIP("127.0.0.1")}, &net.IPNet{IP: net.ParseIP("10.0.0.1")},
		&net.IPNet{IP: net.ParseIP("fd00::1")}}
	for address, want := range map[string]bool{
		"http://10.0.0.1:4646": true, "https://10.0.0.1:4646/": true, "10.0.0.1:4646": true,
		"http://localhost:4646": true, "https://[fd00::1]:4646": true,
		"http://10.0.0.2:4646": false, "http://10.0.0.1:5646": false, "http://notlocalhost:4646": false,
		"https://drover.example.com:4646": false, "": false,
	} {
		if got := sameListener(address, "http://127.0.0.1:4646", own); got != want {
			t.Errorf("%q: got %v, want %v", address, got, want)
		}
	}
}
