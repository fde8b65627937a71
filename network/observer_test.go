package network

import "testing"

func TestObserverReadsOnlyAfterChanges(t *testing.T) {
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "pod", Slot: 5})
	reads := func() bool {
		last := m.observer.last
		m.inspections(t, 1)
		return last == nil || m.observer.last != last
	}
	// The kernel announces the carrier of a new link with a delay, so an attempt may be disturbed.
	expectIgnored := func(script string) {
		t.Helper()
		for range 10 {
			m.shell(t, script)
			if !reads() {
				return
			}
		}
		t.Fatalf("the state is read after every %q", script)
	}

	expectIgnored("ip neigh add 172.31.0.77 lladdr 02:00:00:00:00:77 dev eth0; ip neigh del 172.31.0.77 dev eth0")
	for _, script := range []string{
		"echo 0 >/proc/sys/net/ipv4/conf/dr1-5/route_localnet",
		"echo 0 >/proc/sys/net/ipv4/conf/dr1-5/forwarding",
		"ip neigh replace 10.64.2.5 lladdr 02:00:00:00:00:77 dev dr1-5",
		"seq 2000 | sed 's|.*|route add 192.0.2.0/24 dev eth0 metric &|' | ip -batch -", // overflows the socket
		"ip link del dr1-5",
	} {
		m.shell(t, script)
		if !reads() {
			t.Errorf("the state is not read after %q", script)
		}
		expectIgnored("true")
	}

	m.observer.lastAt = m.observer.lastAt.Add(-maxObservationAge)
	if !reads() {
		t.Error("an old observation is reused")
	}
	if got := len(m.observer.localnet); got != 1 {
		t.Errorf("%d sysctls are open for one pod", got)
	}
}
