package network

import (
	"net/netip"
	"testing"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

func TestVerdicts(t *testing.T) {
	const pod, host, unlisted = "10.64.4.5:80", "172.31.0.2:81", "10.64.4.6:80"
	newTable := func() *state.NetTable {
		return &state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange),
			Nodes:    []state.NetNode{{Number: 1}, {Number: 2, HostIP: netip.MustParseAddr("172.31.0.2")}},
			Services: []state.NetService{{Endpoints: []state.Endpoint{farPod, farHost}}}}
	}
	impair := func(i state.Impairment) func(*state.NetTable) {
		return func(t *state.NetTable) {
			t.Services, t.DeadPaths, t.Impaired = nil, []int{2}, map[int]state.Impairment{1: i, 2: i}
		}
	}
	down, held := impair(state.ImpairedDown), impair(state.ImpairedDisconnected)
	reuse := func(t *state.NetTable) { t.Services[0].Endpoints[0].AllocID = "next" }
	remove := func(t *state.NetTable) { t.Nodes, t.Services = t.Nodes[:1], nil }
	move := func(t *state.NetTable) { t.Nodes[1].HostIP = netip.MustParseAddr("172.31.0.9") }

	for _, c := range []struct {
		name, asked, answered string
		change                func(*state.NetTable)
		cached                bool
		want                  verdict
	}{
		{"no change", web, pod, func(*state.NetTable) {}, false, leaveAlone},
		{"quick reboot", web, host, func(t *state.NetTable) { t.Services[0].Endpoints[1].Boot++ }, false, verify},
		{"removed node", web, host, remove, false, resetNow},
		{"reused address", web, pod, reuse, false, verify},
		{"old address of a node", web, host, move, false, resetIfGone},
		{"unverified node", web, host, func(t *state.NetTable) { t.Unverified = []int{2} }, false, verify},
		{"pod of a node with a new address", web, pod, move, false, leaveAlone},
		{"lost before the agent started", web, unlisted, down, false, resetNow},
		{"lost in a cached table", web, pod, down, true, resetIfGone},
		{"this node is down", web, "10.64.2.5:80", down, false, leaveAlone},
		{"another region", web, state.ResolverAddr + ":4649", down, false, leaveAlone},
		{"replaced while held", pod, pod, held, false, resetIfGone},
		{"held without a service", unlisted, unlisted, held, false, leaveAlone},
		{"another program's bridge", "172.31.0.1:80", "10.88.0.2:80", down, false, leaveAlone},
		{"removed before the agent started", web, "10.88.0.2:80", down, false, resetNow},
		{"draining without a path", web, pod, impair(""), false, leaveAlone},
	} {
		next := newTable()
		c.change(next)
		current := newTargets(next, 1)
		current.cached = c.cached

		f := nft.Flow{Asked: netip.MustParseAddrPort(c.asked), Answered: netip.MustParseAddrPort(c.answered)}
		if got := current.judge(f, newTargets(newTable(), 1), false); got != c.want {
			t.Errorf("%s: verdict %d, want %d", c.name, got, c.want)
		}
	}
}

func TestEndpointOfASilentNodeDoesNotCountAsDraining(t *testing.T) {
	direct := state.NetTable{Range: netip.MustParsePrefix(state.DefaultPodRange),
		Nodes:    []state.NetNode{{Number: 1}, {Number: 2, HostIP: netip.MustParseAddr("172.31.0.2")}},
		Services: []state.NetService{{Endpoints: []state.Endpoint{farHost}}}}
	silent := direct
	silent.Unverified, silent.DeadPaths = []int{2}, []int{2}
	replaced := silent
	replaced.Services, replaced.Impaired = nil, map[int]state.Impairment{2: state.ImpairedDisconnected}

	f := nft.Flow{Asked: netip.MustParseAddrPort(web), Answered: endpointAddr(&direct, farHost)}
	previous := newTargets(&silent, 1)
	if got := previous.judge(f, newTargets(&direct, 1), false); got != leaveAlone {
		t.Errorf("silent node: verdict %d, want %d", got, leaveAlone)
	}
	if got := newTargets(&replaced, 1).judge(f, previous, false); got != resetNow {
		t.Errorf("replaced allocation: verdict %d, want %d", got, resetNow)
	}
}
