package proxy

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

func TestHopelessAttempts(t *testing.T) {
	unacked := unix.TCPInfo{Last_ack_recv: 10_000, Last_data_recv: 10_000, Unacked: 1, Retransmits: 3}
	healed := unix.TCPInfo{Last_ack_recv: 10_000, Last_data_recv: 2000, Unacked: 1, Retransmits: 3}
	unprobed := unix.TCPInfo{Last_ack_recv: 10_000, Probes: 2}
	for name, c := range map[string]struct {
		conn                    unix.TCPInfo
		waited                  time.Duration
		tried                   int
		unsafe, otherDown, want bool
	}{
		"unacknowledged":       {conn: unacked, want: true},
		"probes unanswered":    {conn: unprobed, want: true},
		"slow backend":         {conn: unix.TCPInfo{Last_ack_recv: 3000, Probes: 1}, waited: time.Hour},
		"lossy link":           {conn: unix.TCPInfo{Last_ack_recv: 900, Unacked: 1, Retransmits: 2}},
		"not repeatable":       {conn: unacked, unsafe: true},
		"nowhere to go":        {conn: unacked, otherDown: true},
		"last attempt":         {conn: unacked, tried: maxAttempts - 1},
		"never answered":       {conn: unacked, unsafe: true, waited: unansweredTimeout, want: true},
		"healed":               {conn: healed, unsafe: true, waited: unansweredTimeout},
		"delivered":            {conn: unprobed, unsafe: true, waited: unansweredTimeout},
		"interrupted uploader": {conn: unacked, unsafe: true, waited: time.Minute},
	} {
		s := newSite(t, state.Route{})
		s.setEndpoints(endpointAt("a", "127.0.0.1:1"), endpointAt("b", "127.0.0.1:2"))
		r := s.proxy.table.Load().services[s.table.Services[0].Key()].routes[0]
		all := r.backends.Load().stable.all
		if c.otherDown {
			all[1].cooldownUntil.Store(new(time.Now().Add(time.Hour)))
		}

		a := attempt{route: r, backend: &all[0], repeatable: !c.unsafe}
		for range c.tried {
			a.tried = append(a.tried, &backend{})
		}
		if got := a.hopeless(&c.conn, c.waited); got != c.want {
			t.Errorf("%s: hopeless is %t, want %t", name, got, c.want)
		}
		if got := unsent(a.silenceError()); got != a.repeatable {
			t.Errorf("%s: may be sent again: %t, want %t", name, got, a.repeatable)
		}
	}
}
