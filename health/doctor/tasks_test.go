package doctor

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/network/podprobe"
	"github.com/drover-io/drover/state"
)

type fakeTaskNode struct {
	pods   []podprobe.Pod
	domain string
	nodes  []state.NetNode
	stops  bool // the pods are listed only once
}

func (n *fakeTaskNode) RunningPods() []podprobe.Pod {
	pods := n.pods
	if n.stops {
		n.pods = nil
	}
	return pods
}

func (n *fakeTaskNode) DNSDomain() string { return n.domain }

func (n *fakeTaskNode) NetTable() *state.NetTable {
	return &state.NetTable{Range: netip.MustParsePrefix("10.64.0.0/10"), Nodes: n.nodes}
}

func TestProbeFromTasks(t *testing.T) {
	const noPods = "no allocation with its own IP address is running on the node; deploy a job to check this"
	pods, dropped := []podprobe.Pod{{AllocID: "0123456789"}}, errors.New("no response")
	peers := []state.NetNode{{Number: 2, Name: "m2", MTU: 1500}, {Number: 3, Name: "m3", MTU: 1500}}

	for name, c := range map[string]struct {
		node fakeTaskNode
		err  error
		want []string
	}{
		"no allocation": {fakeTaskNode{domain: "d", nodes: peers}, nil, []string{
			"skipped task-dns: " + noPods, "skipped task-traffic: " + noPods,
		}},
		"one node": {fakeTaskNode{pods: pods, domain: "d"}, nil, []string{
			"skipped task-traffic: no other connected node has a pod network",
			"ok task-dns: a task resolves the cluster's domain",
		}},
		"no DNS server": {fakeTaskNode{pods: pods, nodes: peers}, nil, []string{
			"ok task-traffic: a task reaches m2 and m3",
			"skipped task-dns: the node runs no DNS server for its tasks",
		}},
		"firewall": {fakeTaskNode{pods: pods, domain: "d", nodes: peers}, dropped, []string{
			"failed task-traffic: tasks cannot reach m2 (10.64.5.255) and m3 (10.64.7.255): no response",
			"failed task-dns: allocation 01234567 cannot resolve names at 169.254.53.53: no response",
		}},
		"stopping": {fakeTaskNode{pods: pods, domain: "d", nodes: peers, stops: true}, dropped, []string{
			"skipped task-traffic: the node's allocations stopped during the check",
			"skipped task-dns: the node's allocations stopped during the check",
		}},
	} {
		probe := func(context.Context, string, netip.Addr) error { return c.err }
		var got []string
		for _, f := range probeFromTasks(t.Context(), podprobe.Prober{Resolve: probe, Connect: probe}, &c.node, "m1") {
			got = append(got, f.Status+" "+f.Check+": "+f.Message)
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
