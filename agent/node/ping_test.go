package node

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"
)

func TestInconclusivePing(t *testing.T) {
	noHandshake := fmt.Errorf("node m2: %w", errNoHandshake)
	for _, c := range []struct {
		name   string
		err    error
		uptime time.Duration
		want   bool
	}{
		{"the ping was sent", nil, time.Second, false},
		{"the peer may still use a session from before a reboot", noHandshake, 190 * time.Second, true},
		{"the peer has had time to reconnect", noHandshake, 200 * time.Second, false},
		{"this node cannot send pings", errors.New("no pod network"), time.Hour, true},
		{"the peer has no WireGuard", fmt.Errorf("ping: %w", syscall.EHOSTUNREACH), time.Second, false},
	} {
		if got := inconclusive(c.err, false, c.uptime); (got != nil) != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}

	if inconclusive(syscall.EHOSTUNREACH, true, time.Hour) == nil {
		t.Error("this node has no route to a peer with WireGuard, which counts as a missing reply")
	}
}
