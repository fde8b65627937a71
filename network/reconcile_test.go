package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// shell runs a script in the machine's network namespace.
func (m *machine) shell(t testing.TB, script string) {
	t.Helper()
	for _, program := range []string{"ip", "nft"} {
		need.Program(t, program)
	}
	m.in(t, func() error {
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	})
}

// inspections inspects the machine the given number of times, and returns the remaining differences.
func (m *machine) inspections(t *testing.T, times int) (left []string) {
	t.Helper()
	m.in(t, func() error {
		for range times {
			m.inspect(t.Context())
		}
		o, err := observe(m.cfg, 0)
		if err == nil {
			for _, d := range m.drifts(o) {
				left = append(left, d.object)
			}
		}
		return err
	})
	return left
}

// servingPair returns two machines with a pod each. The pod of the first is the endpoint of a service.
func servingPair(t *testing.T, routed bool) (first, second *machine) {
	t.Helper()
	nodes := lanWithTransport(t, routed, 1500, 1500)
	nodes[0].serve(t, Pod{AllocID: "pod1", Slot: 5})
	nodes[1].serve(t, Pod{AllocID: "pod2", Slot: 5})
	table := *nodes[0].table
	table.Services = []state.NetService{
		{Name: "web", Number: 1, Endpoints: []state.Endpoint{{Node: 1, Slot: 5, Listen: 80, Port: 80}}}}
	setTableOnAll(t, nodes, &table)
	return nodes[0], nodes[1]
}

func expectTraffic(t *testing.T, when string, first, second *machine) {
	t.Helper()
	for _, c := range []struct{ from, to, want string }{
		{second.Netns("pod2"), web, "pod1 10.64.4.5"},
		{first.Netns("pod1"), web, "pod1 10.64.2.0"},
		{first.Netns("pod1"), "10.64.4.5:80", "pod2 10.64.2.5"},
	} {
		inNetns(t, c.from, func() error {
			if got, err := fetch(c.to); got != c.want {
				t.Errorf("%s: %s responds %q, %v, want %q", when, c.to, got, err, c.want)
			}
			return nil
		})
	}
}

// A single inspection restores everything.
func TestInspectionRepairsForeignChanges(t *testing.T) {
	for _, routed := range []bool{false, true} {
		t.Run(fmt.Sprint("routed=", routed), func(t *testing.T) {
			first, second := servingPair(t, routed)
			if left := first.inspections(t, 0); len(left) > 0 {
				t.Errorf("a new network differs in %v", left)
			}
			for _, script := range []string{
				"ip link set drover0 down",
				"ip link del drover0",
				"ip route flush dev drover0",
				"ip route replace 10.64.4.0/23 via 172.31.0.100 # drover0",
				"ip route flush root 10.64.0.0/10",
				"ip link set lo down",
				"ip link set dr1-5 down",
				"ip link del dr1-5",
				"ip link set dr1-5 address 02:00:00:00:00:01",
				"ip link add br0 type bridge; ip link set dr1-5 master br0",
				"ip neigh flush dev dr1-5 nud all",
				"echo 0 >/proc/sys/net/ipv4/ip_forward",
				"echo 0 >/proc/sys/net/ipv4/conf/eth0/forwarding",
				"echo 0 >/proc/sys/net/ipv4/conf/dr1-5/route_localnet",
				"nft flush ruleset",
				"nft flush map ip drover slots",
				"nft 'add table inet fw; add chain inet fw f { type filter hook forward priority 0; policy drop; }'",
				"ip link del drover0; ip link del dr1-5; ip route flush root 10.64.0.0/10; nft flush ruleset",
			} {
				if routed && strings.Contains(script, overlayLink) {
					continue
				}
				first.inspections(t, 1) // consumes the notifications of the last repair
				first.shell(t, script)
				if !strings.HasPrefix(script, "nft") && len(first.inspections(t, 0)) == 0 {
					t.Errorf("%s is not detected", script)
				}
				if left := first.inspections(t, 1); len(left) > 0 || first.Condition().Fault != "" {
					t.Errorf("after %s, %v still differ, and the condition is %+v", script, left, first.Condition())
				}
				expectTraffic(t, "after "+script, first, second)
			}
		})
	}
}

func TestInspectionRestoresTheWireGuardLink(t *testing.T) {
	first, second := servingPair(t, false)
	encrypt(t, []*machine{first, second})
	name := first.wg.name
	for name, damage := range map[string]func(){
		"its routes are flushed": func() { first.shell(t, "ip route flush dev "+name) },
		"it is set down":         func() { first.shell(t, "ip link set "+name+" down") },
		"its peers are removed": func() {
			if err := first.wg.client.ConfigureDevice(name, wgtypes.Config{ReplacePeers: true}); err != nil {
				t.Fatal(err)
			}
		},
	} {
		damage()
		if before, after := first.inspections(t, 0), first.inspections(t, 1); len(before) == 0 || len(after) > 0 {
			t.Errorf("%s: %v differ before the inspection and %v after it", name, before, after)
		}
		inNetns(t, first.Netns("pod1"), func() error { // a new handshake may take a retransmission
			c, err := net.DialTimeout("tcp4", "10.64.4.5:80", 30*time.Second)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return c.Close()
		})
	}
}

func TestFailedRepairIsReported(t *testing.T) {
	first, second := servingPair(t, false)
	first.shell(t, "ip link set drover0 down")
	var other net.PacketConn
	first.in(t, func() (err error) {
		other, err = net.ListenPacket("udp4", fmt.Sprint(":", overlayPort))
		return err
	})
	first.inspections(t, 1)
	if first.Condition().Fault != "" {
		t.Errorf("a single failure is reported: %+v", first.Condition())
	}
	first.inspections(t, failuresToReport)
	if c := first.Condition(); !c.Down || !strings.Contains(c.Fault, "link drover0") {
		t.Errorf("while another program has the overlay's port, the condition is %+v", c)
	}
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	first.inspections(t, 1)
	if first.Condition().Fault != "" || first.Condition().Down {
		t.Errorf("once the port is free, the condition is %+v", first.Condition())
	}
	expectTraffic(t, "once the port is free", first, second)

	first.shell(t, "ip link del dr1-5")
	inPod := &machine{ns: first.Netns("pod1")}
	inPod.shell(t, "ip link add eth0 type bridge")
	first.inspections(t, failuresToReport)
	if c := first.Condition(); c.Down || !slices.Equal(c.Unreachable, []int{5}) {
		t.Errorf("while the name of the pod's link is taken, the condition is %+v", c)
	}
	inPod.shell(t, "ip link del eth0")
	first.inspections(t, 1)
	if len(first.Condition().Unreachable) > 0 {
		t.Errorf("once the name is free, the condition is %+v", first.Condition())
	}
	expectTraffic(t, "once the name is free", first, second)
}

func TestRunRestoresALink(t *testing.T) {
	cfg := testConfig(t)
	events := make(chan string, 16)
	cfg.Event = func(_, message string) { events <- message }
	n := open(t, cfg)
	web := Pod{AllocID: "web", Slot: 1}
	client := Pod{AllocID: "client", Slot: 2}
	if err := errors.Join(n.AddPod(t.Context(), web), n.AddPod(t.Context(), client)); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { n.Run(ctx); close(done) }()
	defer func() { stop(); <-done }()
	for range 2 { // the second repair cannot come from the initial inspection
		l, err := netlink.LinkByName(cfg.podLink(web.Slot))
		if err := errors.Join(err, netlink.LinkDel(l)); err != nil {
			t.Fatal(err)
		}
		if _, err := waitfor.Eventually(ctx, 20*time.Second, 10*time.Millisecond, func(context.Context) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			_, err := netlink.LinkByName(cfg.podLink(web.Slot))
			return err
		}); err != nil {
			t.Fatal(err)
		}
		connectPods(t, n, web, client)
	}
	if len(events) != 1 || !strings.Contains(<-events, "link dr3-1") {
		t.Error("want one event that names the link")
	}
}

func TestIdleInspectionIsCheapAndChangesNothing(t *testing.T) {
	const nodes = 2000
	m := lan(t, 1500)[0]
	m.serve(t, Pod{AllocID: "pod", Slot: 5})
	table := *m.table
	for i := 2; i <= nodes; i++ {
		table.Nodes = append(table.Nodes, state.NetNode{Number: i, MTU: 1500,
			HostIP: netip.AddrFrom4([4]byte{172, 29, byte(i >> 8), byte(i)})})
	}
	setTableOnAll(t, []*machine{m}, &table)
	m.inspections(t, 1)
	m.cfg.Event = func(_, message string) { t.Errorf("an idle inspection reports %q", message) }
	rules := m.ruleset.current
	m.in(t, func() error {
		t.Logf("an inspection of %d routes takes %s of CPU time", nodes, cpuTime(func() { m.inspect(t.Context()) }))
		readAll := func() {
			m.observer.last = nil
			m.inspect(t.Context())
		}
		if allocs := testing.AllocsPerRun(3, readAll); allocs > nodes/2 {
			t.Errorf("an inspection allocates %.0f times, which grows with the routes", allocs)
		}
		return nil
	})
	if m.ruleset.current != rules {
		t.Error("an idle inspection reads the rules again")
	}
	m.cfg.Event = func(string, string) {}
	m.shell(t, "ip route del "+state.PodPrefix(table.Range, 1234).String())
	if before, after := m.inspections(t, 0), m.inspections(t, 1); len(before) != 1 || len(after) != 0 {
		t.Errorf("one missing route: %v differ before the inspection and %v after it", before, after)
	}
}
