package proxy

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestUDPSessionsAreShared(t *testing.T) {
	u := &udpServer{proxy: newSite(t).proxy, sessions: newSessionTable()}
	conn, _ := net.Pipe()
	open := func(format string, attempts int) (opened int) {
		for i := range attempts {
			if f := (flow{client: netip.MustParseAddrPort(fmt.Sprintf(format, i+1))}); u.makeRoom(f) {
				u.sessions.add(f, &session{conn: conn})
				opened++
			}
		}
		return opened
	}

	first, second := open("[2001:db8::%x]:1", 5000), open("192.0.2.1:%d", 5000)
	if first != maxSessions || second != maxSessions/2 || len(u.sessions.byFlow) != maxSessions {
		t.Errorf("the clients opened %d and %d sessions, and %d remain", first, second, len(u.sessions.byFlow))
	}
	if got := u.proxy.LimitsReached()["UDP sessions"]; !strings.Contains(got, "2001:db8::/64") {
		t.Errorf("the report is %q", got)
	}
}

func TestHeldRequestsAreShared(t *testing.T) {
	var h holds
	for i, want := range []int{maxHeld, guaranteedHeld} {
		got := 0
		for h.acquire(state.ServiceKey{Namespace: fmt.Sprint(i), Name: fmt.Sprint(got)}, maxHeldPerService) {
			got++
		}
		if got != want {
			t.Errorf("namespace %d holds %d requests, want %d", i, got, want)
		}
	}
}
