package containerd

import (
	"strings"
	"testing"
)

func TestLowestTCPPort(t *testing.T) {
	for list, want := range map[string]uint16{"443/tcp 80/tcp 53/udp": 80, "8080 0/tcp": 8080, "65616/tcp -1 x": 0} {
		exposed := map[string]struct{}{}
		for _, port := range strings.Fields(list) {
			exposed[port] = struct{}{}
		}
		if got := lowestTCPPort(exposed); got != want {
			t.Errorf("%s: got %d, want %d", list, got, want)
		}
	}
}
