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

// connFrom is a connection that has only a remote address.
type connFrom struct {
	net.Conn
	ip netip.Addr
}

func (c connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: c.ip.AsSlice(), Port: 1} }

func TestConnectionsAreShared(t *testing.T) {
	pod := func(slot byte) connFrom { return connFrom{ip: netip.AddrFrom4([4]byte{10, 64, 2, slot})} }
	l := &listener{proxy: newSite(t).proxy}
	l.proxy.SetMaxConnsPerClient(maxConnsPerNamespace - 1)
	l.proxy.SetPods(map[netip.Addr]string{pod(1).ip: "shop", pod(2).ip: "shop", pod(3).ip: "bank"})

	release, opened := l.admit(pod(1)), 1
	for l.admit(pod(byte(1+opened%2))) != nil {
		opened++
	}
	report := l.proxy.LimitsReached()["ingress connections"]
	if opened != maxConnsPerNamespace || !strings.Contains(report, "a namespace has its share") {
		t.Errorf("the namespace opened %d connections, and the report is %q", opened, report)
	}

	if l.admit(pod(3)) == nil {
		t.Error("another namespace is refused")
	}
	release()
	if l.admit(pod(2)) == nil {
		t.Error("a closed connection still counts")
	}
}
