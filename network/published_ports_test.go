package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/network/portholder"
	"github.com/drover-io/drover/state"
)

// hostProcess responds with "host" on a TCP address until the listener is closed.
func hostProcess(t *testing.T, addr string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_, _ = fmt.Fprint(c, "host")
			_ = c.Close()
		}
	}()
	return l
}

// holdingNode is a node whose ports are held.
type holdingNode struct {
	*Network
	t         *testing.T
	taskPorts []int // see Config.HostNetworkPorts
}

func openHolding(t *testing.T) *holdingNode {
	h, cfg := &holdingNode{t: t}, testConfig(t)
	cfg.AgentPorts, cfg.HostNetworkPorts = []int{4646}, func() []int { return h.taskPorts }
	cfg.Holder = portholder.Open(portholder.Config{Dir: t.TempDir(), Log: cfg.Log,
		Registry: hostports.NewRegistry(t.TempDir(), netip.Addr{})})
	t.Cleanup(func() { cfg.Holder.Hold(nil, nil) })

	h.Network = open(t, cfg)
	return h
}

// expect inspects the node, and checks its busy ports and who responds at each address. "" means nobody.
func (h *holdingNode) expect(busy string, responders map[string]string) {
	h.t.Helper()
	h.inspect(h.t.Context())
	if got := strings.Join(h.BusyPorts(), " "); got != busy {
		h.t.Errorf("busy ports are %q, want %q", got, busy)
	}

	for addr, want := range responders {
		got, err := fetch(addr)
		if !strings.HasPrefix(got, want) || (want == "" && !errors.Is(err, syscall.ECONNREFUSED)) {
			h.t.Errorf("%s responded %q (%v), want %q", addr, got, err, want)
		}
	}
}

func (h *holdingNode) expectHeld(when, addr string, want bool) {
	h.t.Helper()
	l, err := net.Listen("tcp", addr)
	if err == nil {
		_ = l.Close()
	}
	if held := err != nil; held != want {
		h.t.Errorf("%s: listening on %s: %v, want it to be held: %t", when, addr, err, want)
	}
}

func (h *holdingNode) addAddress(text string) {
	h.t.Helper()
	lo, addr := &netlink.Device{Index: 1}, &netlink.Addr{IPNet: singleIPNet(netip.MustParseAddr(text))}
	if err := netlink.AddrAdd(lo, addr); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = netlink.AddrDel(lo, addr) })
}

func TestPortOfTCPRouteStaysWithWhoHadItFirst(t *testing.T) {
	h := openHolding(t)
	ssh := hostProcess(t, ":22")
	udp, err := net.ListenPacket("udp4", ":1194")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()

	serve(t, h.Network, Pod{AllocID: "pod", Slot: 5})
	s := state.NetService{Name: "web", Number: 1, Endpoints: []state.Endpoint{{Node: 3, Slot: 5, Listen: 80, Port: 80}}}
	for _, port := range []int{22, 1194, 4646} {
		s.TCP = append(s.TCP, state.NetPort{Port: port, Listen: 80})
	}
	setService(t, h.Network, s)
	h.expect("22/tcp 4646/tcp", map[string]string{"172.30.0.3:22": "host", "127.0.0.1:22": "host",
		"172.30.0.3:1194": "pod", "127.0.0.1:4646": ""})
	h.expectHeld("a route", ":1194", true)

	_, _ = udp.WriteTo([]byte("to the host"), &net.UDPAddr{IP: net.IPv4(172, 30, 0, 3), Port: 1194})
	_ = udp.SetDeadline(time.Now().Add(30 * time.Second))
	buffer := make([]byte, 16)
	if n, _, err := udp.ReadFrom(buffer); string(buffer[:n]) != "to the host" {
		t.Errorf("the route has taken a UDP packet: %q, %v", buffer[:n], err)
	}

	_ = ssh.Close()
	h.taskPorts = []int{1194}
	if err := h.SettlePorts(); err != nil {
		t.Fatal(err)
	}
	hostProcess(t, ":1194")
	h.expect("1194/tcp 4646/tcp", map[string]string{"172.30.0.3:22": "pod", "172.30.0.3:1194": "host"})
}

func TestPortOnAllAddresses(t *testing.T) {
	h := openHolding(t)
	ports := []state.AllocPort{{Label: "named", HostIP: "172.30.9.1", HostPort: 8080, To: 81},
		{Label: "all", HostPort: 8080, To: 80}, {Label: "main", HostPort: 8081, To: 80},
		{Label: "closed", HostPort: 20000, To: 80, AllocIP: "10.64.6.5"}}
	h.cfg.ClosedPorts = func(*state.NetTable) []state.AllocPort { return ports[3:] }
	h.addAddress("172.30.9.1")
	serve(t, h.Network, Pod{AllocID: "pod", Slot: 5, Ports: ports,
		AllAddresses: map[string]bool{"all": true, "closed": true}})

	h.addAddress("172.30.9.2")
	h.expect("", map[string]string{"172.30.0.3:8080": "pod", "127.0.0.1:8080": "pod", "172.30.9.2:8080": "pod",
		"172.30.9.1:8080": "", "172.30.0.3:8081": "pod", "172.30.9.2:8081": "", "172.30.9.2:20000": ""})
	h.expectHeld("all addresses", "172.30.9.2:8080", true)
	h.expectHeld("the main address", "172.30.9.2:8081", false)

	h.cfg.Bound = true
	if err := h.sync(); err != nil {
		t.Fatal(err)
	}
	h.expect("", map[string]string{"172.30.0.3:8080": "pod", "172.30.9.2:8080": ""})
}

func TestStaticPortIsHeldUntilItsJobStops(t *testing.T) {
	h := openHolding(t)
	pod := Pod{AllocID: "pod", Slot: 5, JobID: "web", Ports: []state.AllocPort{{HostPort: 8080, To: 80}}}
	setJobs := func(jobs ...state.NetStaticPorts) {
		t.Helper()
		h.SetTable(&state.NetTable{Range: h.cfg.Range, Isolation: &state.NetIsolation{StaticPorts: jobs}})
		if err := h.sync(); err != nil {
			t.Fatal(err)
		}
	}
	runAndEnd := func() {
		t.Helper()
		setJobs(state.NetStaticPorts{Job: pod.job(), Ports: []int{8080}})
		if err := errors.Join(h.AddPod(t.Context(), pod), h.RemovePod(t.Context(), pod.AllocID)); err != nil {
			t.Fatal(err)
		}
		h.expectHeld("after the allocation", ":8080", true)
	}

	runAndEnd()
	h.expect("", map[string]string{"172.30.0.3:8080": ""})
	setJobs()
	h.expectHeld("after a stop", ":8080", false)

	runAndEnd()
	clear(h.held.ended) // as after a restart of the agent
	setJobs(state.NetStaticPorts{Job: pod.job(), Ports: []int{8080}, Vacant: []int{h.cfg.Number}})
	h.expectHeld("while the node waits for a replacement", ":8080", true)

	runAndEnd()
	h.held.ended[8080] = endedPort{pod.job(), time.Now()}
	h.expect("", nil)
	h.expectHeld("after a move to another node", ":8080", false)

	runAndEnd()
	h.taskPorts = []int{8080}
	h.expect("", nil)
	h.expectHeld("for a task on the host network", ":8080", false)
}
