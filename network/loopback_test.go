package network

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// serveLocalAddr starts a server in a namespace that responds with the address at which it was reached.
func serveLocalAddr(t *testing.T, ns, addr string) (l net.Listener) {
	t.Helper()
	inNetns(t, ns, func() (err error) {
		l, err = net.Listen("tcp4", addr)
		return err
	})
	t.Cleanup(func() { _ = l.Close() })

	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_, _ = fmt.Fprint(c, c.LocalAddr())
			_ = c.Close()
		}
	}()
	return l
}

func TestConnectServiceOnLoopback(t *testing.T) {
	nodes := lan(t, 1500, 1500)
	local, remote := nodes[0], nodes[1]
	upstreams := []Upstream{{Port: 5432, Service: state.ServiceKey{Name: "db"}}}
	db := Pod{AllocID: "db", Slot: 5, Ports: []state.AllocPort{{HostPort: 20000, To: 80}}, Upstreams: upstreams,
		Loopback: []LoopbackPort{{Port: 80, Internal: true}},
		Callers:  &state.Callers{Services: []state.ServiceKey{{Name: "web"}}, Outside: true}}
	local.in(t, func() error { return local.AddPod(t.Context(), db) })
	for _, m := range nodes {
		for slot, name := range map[int]string{6: "web", 7: "other"} {
			m.in(t, func() error { return m.AddPod(t.Context(), Pod{AllocID: name, Slot: slot, Upstreams: upstreams}) })
		}
	}

	table := *local.table
	table.Services = []state.NetService{
		{Name: "db", Number: 1, Endpoints: []state.Endpoint{{Node: 1, Slot: 5, Listen: 80, Port: 80},
			{Node: 1, Slot: 5, Listen: 81, Port: 81, NoUpstreams: true}}},
		{Name: "web", Number: 2, Endpoints: []state.Endpoint{{Node: 1, Slot: 6}, {Node: 2, Slot: 6}}},
	}
	setTableOnAll(t, nodes, &table)

	expect := func(from, to, want string) {
		t.Helper()
		inNetns(t, from, func() error {
			if got, err := fetch(to); got != want || want == "" && !errors.Is(err, unix.ECONNREFUSED) {
				t.Errorf("%s from %s: %q, %v, want %q", to, from, got, err, want)
			}
			return nil
		})
	}

	serveLocalAddr(t, local.Netns("db"), "127.0.0.1:81")
	for _, c := range []struct{ listen, inside, outside string }{
		{"127.0.0.1:80", "127.0.0.1:80", ""},
		{"0.0.0.0:80", "10.64.2.5:80", "10.64.2.5:80"},
		{"10.64.2.5:80", "10.64.2.5:80", "10.64.2.5:80"},
	} {
		l := serveLocalAddr(t, local.Netns("db"), c.listen)
		for _, m := range nodes {
			expect(m.Netns("web"), "127.0.0.1:5432", c.inside)
			expect(m.ns, "10.64.2.5:80", c.inside)
			expect(m.Netns("other"), "127.0.0.1:5432", "")
			expect(m.Netns("web"), "10.64.2.5:81", "")
		}
		expect(local.Netns("db"), "127.0.0.1:5432", c.inside)
		expect("/proc/self/ns/net", "172.31.0.1:20000", c.outside)
		_ = l.Close()
	}

	update := func(ports ...LoopbackPort) {
		local.cfg.LoopbackPorts = func() map[string][]LoopbackPort { return map[string][]LoopbackPort{"db": ports} }
		local.syncLoopbacks()
	}
	update(LoopbackPort{Port: 81})
	expect(remote.Netns("web"), "10.64.2.5:81", "127.0.0.1:81")

	clear(local.loopbacks) // as after a restart of the agent
	update()
	expect(remote.Netns("web"), "10.64.2.5:81", "")
}

func TestLoopbackFailureIsReportedUntilRepaired(t *testing.T) {
	m := lan(t, 1500, 1500)[0]
	ports := []LoopbackPort{{Port: 80}}
	m.in(t, func() error { return m.AddPod(t.Context(), Pod{AllocID: "db", Slot: 5, Loopback: ports}) })
	m.cfg.LoopbackPorts = func() map[string][]LoopbackPort { return map[string][]LoopbackPort{"db": ports} }

	m.loopbacks["db"] = loopbackAttempt{ports, unix.ENOENT, time.Now().Add(time.Hour)}
	m.inspections(t, 1)
	if c := m.Condition(); !strings.Contains(c.Fault, "nft_socket") || c.Down || len(c.Unreachable) > 0 {
		t.Errorf("after a failure, the condition is %+v", c)
	}

	m.loopbacks["db"] = loopbackAttempt{ports: ports, err: unix.ENOENT}
	m.inspections(t, 1)
	if c := m.Condition(); c.Fault != "" {
		t.Errorf("after a retry, the condition is %+v", c)
	}
}
