package sched

import (
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// withPodNetwork gives a node a pod network, optionally a WireGuard key, and attributes as name-value pairs.
func withPodNetwork(key bool, attrs ...string) func(*state.Node) {
	return func(n *state.Node) {
		n.MTU, n.Attributes = 1500, map[string]string{}
		if key {
			n.NetKey = strings.Repeat("A", 43) + "="
		}
		for pair := range slices.Chunk(attrs, 2) {
			n.Attributes[pair[0]] = pair[1]
		}
	}
}

func TestHealthOfLinksBetweenNodes(t *testing.T) {
	good := withPodNetwork(true)
	none := withPodNetwork(false, state.AttrUnencrypted, "no module")
	lost := withPodNetwork(true, state.AttrUnencrypted, "no module")
	path := func(mtu string) func(*state.Node) {
		return withPodNetwork(true, state.AttrPathMTU, mtu, state.AttrPathPeer, "c")
	}
	type nodes = []func(*state.Node)
	for _, c := range []struct {
		name, encryption string
		mtu              int
		nodes            nodes
		problem, warning string
	}{
		{name: "encrypted", encryption: "required", nodes: nodes{good, good}},
		{name: "alone", encryption: "required", nodes: nodes{none}},
		{name: "plaintext", encryption: "preferred", nodes: nodes{good, good, none},
			warning: "traffic is unencrypted on 2 of 3 links between nodes On c, no module."},
		{name: "forbidden", encryption: "required", nodes: nodes{good, none},
			problem: "traffic is blocked on 1 of 1 links"},
		{name: "lost", nodes: nodes{good, lost}, problem: "can no longer encrypt"},
		{name: "off", encryption: "off", nodes: nodes{good, lost}, warning: "Encryption is disabled."},
		{name: "path", nodes: nodes{path("1340"), path("1300"), good}, problem: "set-config --mtu 1300"},
		{name: "path after the fix", mtu: 1300, nodes: nodes{path("1340"), path("1300"), good}},
	} {
		w := newWorld(t, Options{})
		w.must(state.SetNetworkDefault{Encryption: c.encryption, MTU: &c.mtu})
		for i, change := range c.nodes {
			w.node(string(rune('a'+i)), change)
		}
		o := Overview(w.snap(), state.ClusterHealth{Leader: "a"}, func(string) bool { return true }, w.now)
		for want, list := range map[*string][]state.Problem{&c.problem: o.Problems, &c.warning: o.Warnings} {
			got := ""
			for _, p := range list {
				got += p.What + " " + p.Why
				for _, s := range p.Suggestions {
					got += " " + s.Command
				}
			}
			if !strings.Contains(got, *want) || *want == "" && got != "" {
				t.Errorf("%s: got %q, want %q", c.name, got, *want)
			}
		}
	}
}
