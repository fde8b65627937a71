package network

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

const (
	edgeAddr = state.ResolverAddr + ":4649"
	tunneled = "tunnel to " + web
)

var webPort = state.ServicePort{Namespace: "bank", Name: "web", Port: 80}

// failoverMachine returns a machine with the pods teller and clerk in the namespace bank, shop in another one, and a
// listener at the edge's address. It responds with a connection's original destination, and then echoes.
func failoverMachine(t *testing.T) *machine {
	t.Helper()
	return machineListeningAt(t, edgeAddr, "172.31.0.1:4649")
}

func machineListeningAt(t *testing.T, addrs ...string) *machine {
	t.Helper()
	m := lan(t, 1500)[0]
	for _, p := range []Pod{{AllocID: "teller", Namespace: "bank", Slot: 6},
		{AllocID: "clerk", Namespace: "bank", Slot: 7}, {AllocID: "shop", Namespace: "shop", Slot: 8}} {
		m.in(t, func() error { return m.AddPod(t.Context(), p) })
	}

	m.in(t, func() error {
		addr := &netlink.Addr{Scope: unix.RT_SCOPE_HOST, IPNet: singleIPNet(netip.MustParseAddr(state.ResolverAddr))}
		return netlink.AddrAdd(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}, addr)
	})

	for _, addr := range addrs {
		var l net.Listener
		m.in(t, func() (err error) {
			l, err = net.Listen("tcp4", addr)
			return err
		})
		t.Cleanup(func() { _ = l.Close() })
		go greetTunnels(l)
	}
	return m
}

func greetTunnels(l net.Listener) {
	for c, err := l.Accept(); err == nil; c, err = l.Accept() {
		go func() {
			defer c.Close()
			_, _ = fmt.Fprint(c, "tunnel to ", originalDestination(c.(*net.TCPConn)))
			_, _ = io.Copy(c, c)
		}()
	}
}

func originalDestination(c *net.TCPConn) (to hostPort) {
	raw, _ := c.SyscallConn() // fails only for a nil connection
	_ = raw.Control(func(fd uintptr) {
		if a, err := unix.GetsockoptIPv6Mreq(int(fd), unix.SOL_IP, unix.SO_ORIGINAL_DST); err == nil {
			to = hostPort{[4]byte(a.Multiaddr[4:]), uint16(a.Multiaddr[2])<<8 | uint16(a.Multiaddr[3])}
		}
	})
	return to
}

// applyFailover applies a table in which the service web fails over, after change has modified it.
func (m *machine) applyFailover(t *testing.T, change func(*state.NetTable)) {
	t.Helper()
	table := &state.NetTable{Range: m.cfg.Range, Nodes: m.table.Nodes,
		Services: []state.NetService{
			{Namespace: "bank", Name: "teller", Number: 2,
				Others: []state.NetPod{{Node: 1, Slot: 6}, {Node: 2, Slot: 7}}},
			{Namespace: "bank", Name: "web", Number: 1},
			{Namespace: "shop", Name: "shop", Number: 3, Endpoints: []state.Endpoint{{Node: 1, Slot: 8}}}},
		Regions: &state.NetRegions{Failovers: []state.NetFailover{{ServicePort: webPort, Regions: []string{"us"}}}}}
	change(table)
	setTableOnAll(t, []*machine{m}, table)
}

// greeting returns what a server sends to a client that sends nothing, or "" if the connection is refused.
func greeting(t *testing.T, from, to string) (text string) {
	t.Helper()
	inNetns(t, from, func() error {
		c, err := net.DialTimeout("tcp4", to, 10*time.Second)
		if errors.Is(err, unix.ECONNREFUSED) {
			return nil
		} else if err != nil {
			return fmt.Errorf("from %s: %w", filepath.Base(from), err)
		}
		defer c.Close()

		_ = c.(*net.TCPConn).CloseWrite() // the server may have closed the connection
		b, err := io.ReadAll(c)
		text = string(b)
		return err
	})
	return text
}

func TestFailoverCallers(t *testing.T) {
	m := failoverMachine(t)
	only := func(namespace, name string) *state.Callers {
		return &state.Callers{Services: []state.ServiceKey{{Namespace: namespace, Name: name}}}
	}
	bank := &state.NetIsolation{Pods: map[string][]state.IsolatedPod{"bank": nil}}
	another := func(n *state.NetTable, port int, callers *state.Callers) {
		f := state.NetFailover{ServicePort: webPort, Callers: callers}
		f.Port = port
		n.Regions.Failovers = append(n.Regions.Failovers, f)
	}

	for _, c := range []struct {
		name   string
		change func(*state.NetTable)
		want   string
	}{
		{"no policy", func(*state.NetTable) {}, "node teller clerk shop"},
		{"allow_from", func(n *state.NetTable) { n.Regions.Failovers[0].Callers = only("bank", "teller") },
			"node teller"},
		{"none", func(n *state.NetTable) { n.Regions.Failovers[0].Callers = &state.Callers{} }, "node"},
		{"isolated", func(n *state.NetTable) { n.Isolation = bank }, "node teller clerk"},
		{"isolated with allow_from", func(n *state.NetTable) {
			n.Isolation, n.Regions.Failovers[0].Callers = bank, only("shop", "shop")
		}, "node shop"},
		{"two groups", func(n *state.NetTable) { another(n, 80, only("bank", "teller")) }, "node teller"},
		{"policy of another port", func(n *state.NetTable) { another(n, 81, &state.Callers{}) },
			"node teller clerk shop"},
		{"endpoint of another port", func(n *state.NetTable) {
			n.Services[1].Endpoints = []state.Endpoint{{Node: 1, Slot: 6, Listen: 81, Port: 81}}
		}, "node teller clerk shop"},
		{"unreachable endpoint", func(n *state.NetTable) {
			n.Services[1].Endpoints, n.DeadPaths = []state.Endpoint{{Node: 1, Slot: 6, Listen: 80, Port: 81}}, []int{1}
		}, "node teller clerk shop"},
		{"no region is ready", func(n *state.NetTable) { n.Regions.Failovers[0].Regions = nil }, ""},
		{"on demand", func(n *state.NetTable) { n.Services[1].OnDemand = true }, ""},
		{"unknown service", func(n *state.NetTable) { n.Services = nil }, ""},
	} {
		m.applyFailover(t, c.change)

		var got []string
		for _, from := range []string{m.ns, m.Netns("teller"), m.Netns("clerk"), m.Netns("shop")} {
			if text := greeting(t, from, web); text == tunneled {
				got = append(got, filepath.Base(from))
			} else if text != "" {
				t.Errorf("%s: %s received %q", c.name, filepath.Base(from), text)
			}
			if text := greeting(t, from, edgeAddr); text != "" {
				t.Errorf("%s: %s reached the edge directly: %q", c.name, filepath.Base(from), text)
			}
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%s: tunneled for %q, want %q", c.name, got, c.want)
		}
	}
}

func TestFailoverDoesNotReachAnotherProcess(t *testing.T) {
	m := machineListeningAt(t, ":4649")
	m.applyFailover(t, func(*state.NetTable) {})

	for _, from := range []string{m.ns, m.Netns("teller")} {
		if got := greeting(t, from, web); got != "" {
			t.Errorf("%s received %q", filepath.Base(from), got)
		}
	}
}

func TestIngressPortFailsOver(t *testing.T) {
	const outside, port = "/proc/self/ns/net", "172.31.0.1:5432"
	m := failoverMachine(t)
	expect := func(when string, callers *state.Callers, want map[string]string) {
		t.Helper()
		m.applyFailover(t, func(n *state.NetTable) {
			n.Services[1].TCP = []state.NetPort{{Port: 5432, Listen: 80}, {Port: 5433, Listen: 81}}
			n.Regions.Failovers[0].Block.Listen, n.Regions.Failovers[0].Callers = 80, callers
		})

		for from, want := range want {
			if got := greeting(t, from, port); got != want {
				t.Errorf("%s, from %s: got %q, want %q", when, filepath.Base(from), got, want)
			}
		}
		if got := greeting(t, outside, "172.31.0.1:5433"); got != "" {
			t.Errorf("%s: the port of another block leads to %q", when, got)
		}
	}

	const tunnel = "tunnel to " + port
	expect("without a policy", nil, map[string]string{outside: tunnel, m.ns: tunnel, m.Netns("shop"): tunnel})
	expect("with ingress", &state.Callers{Outside: true}, map[string]string{outside: tunnel, m.Netns("shop"): ""})
	expect("without ingress", &state.Callers{}, map[string]string{outside: ""})

	var l net.Listener
	m.in(t, func() (err error) {
		l, err = net.Listen("tcp4", port)
		return err
	})
	defer l.Close()
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = io.WriteString(c, "host")
			_ = c.Close()
		}
	}()
	m.cfg.HostNetworkPorts = func() []int { return []int{5432} }
	expect("with a task's process on the port", nil, map[string]string{outside: "host"})
}

func TestFailoverEndsWithoutCuttingTunnels(t *testing.T) {
	m := failoverMachine(t)
	m.serve(t, Pod{AllocID: "web", Slot: 5})
	m.applyFailover(t, func(*state.NetTable) {})

	var tunnel net.Conn
	inNetns(t, m.Netns("shop"), func() (err error) {
		udp, err := net.Dial("udp4", web)
		if err != nil {
			return err
		}
		defer udp.Close()
		if err := roundTrip(udp, "ping", "ping"); !errors.Is(err, unix.ECONNREFUSED) {
			t.Errorf("UDP during the failover: %v, want a refusal", err)
		}

		if tunnel, err = net.Dial("tcp4", web); err != nil {
			return err
		}
		return roundTrip(tunnel, "", tunneled)
	})
	defer tunnel.Close()

	m.applyFailover(t, func(n *state.NetTable) {
		n.Services[1].Endpoints = []state.Endpoint{{Node: 1, Slot: 5, Listen: 80, Port: 80}}
	})
	if got, want := greeting(t, m.Netns("shop"), web), "web 10.64.2.8"; got != want {
		t.Errorf("with an endpoint: got %q, want %q", got, want)
	}
	if err := roundTrip(tunnel, "ping", "ping"); err != nil {
		t.Errorf("the tunnel, with an endpoint: %v", err)
	}

	m.applyFailover(t, func(n *state.NetTable) { n.Regions = &state.NetRegions{} })
	if got := greeting(t, m.Netns("shop"), web); got != "" {
		t.Errorf("without peers: got %q, want a refusal", got)
	}
	if err := roundTrip(tunnel, "ping", "ping"); err != nil {
		t.Errorf("the tunnel, without peers: %v", err)
	}
}

func roundTrip(c net.Conn, send, want string) error {
	_ = c.SetDeadline(time.Now().Add(10 * time.Second)) // fails only if c is closed
	if _, err := io.WriteString(c, send); err != nil {
		return err
	}

	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		return errors.Join(fmt.Errorf("got %q, want %q", got, want), err)
	}
	return nil
}

func TestRegionsPassHostFirewall(t *testing.T) {
	m := failoverMachine(t)
	m.in(t, func() error {
		runNft(t, "add table inet firewall; add chain inet firewall input { type filter hook input priority 10; "+
			"ct state established accept; reject with tcp reset; }")
		_, err := m.ruleset.insertPassRules(nil)
		return err
	})
	const outside, gateway = "/proc/self/ns/net", "172.31.0.1:4649"

	m.applyFailover(t, func(*state.NetTable) {})
	if got := greeting(t, m.Netns("shop"), web); got != tunneled {
		t.Errorf("from a pod: got %q, want %q", got, tunneled)
	}
	if got := greeting(t, outside, gateway); got != "" {
		t.Errorf("the gateway's port is open without exports: %q", got)
	}

	m.applyFailover(t, func(n *state.NetTable) { n.Regions.Exports = []state.NetExport{{ServicePort: webPort}} })
	if greeting(t, outside, gateway) == "" {
		t.Error("the gateway's port is closed with exports")
	}

	m.in(t, func() error { // operators save and load the rules
		file := filepath.Join(t.TempDir(), "saved.nft")
		if err := os.WriteFile(file, []byte("flush ruleset\n"+runNft(t, "list", "ruleset")), 0o600); err != nil {
			return err
		}
		runNft(t, "-f", file)
		return nil
	})
	if got := greeting(t, m.Netns("shop"), web); got != tunneled {
		t.Errorf("after loading the saved rules: got %q, want %q", got, tunneled)
	}
}
