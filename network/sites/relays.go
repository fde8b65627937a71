package sites

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// ChooseRelays returns the relays that the cluster should have. settled means that the nodes have had time to probe the
// paths through the current ones.
//
// Both sites must use the same relay, and a node whose agent is down cannot follow a change. A relay is therefore
// replaced only when it stops working or loses its approval.
func ChooseRelays(snap *state.Snapshot, settled bool) (relays []state.Relay) {
	d := decision{snap: snap, settled: settled, unreached: map[path]int{}, unrelayed: map[path]bool{}}
	needed := map[string]bool{}
	for n := range snap.Nodes() {
		switch {
		case n.Removed() || n.Number == 0:
		case !n.Location().Public():
			needed[n.Site] = true // even if it is down, so that a site that was cut off finds its relay unchanged
			d.addReports(n)
		case mayRelay(snap, n):
			d.candidates = append(d.candidates, n)
		}
	}

	sites := slices.Sorted(maps.Keys(needed))
	for i, a := range sites {
		for _, b := range sites[i+1:] {
			if n := d.choose(a, b); n != nil {
				relays = append(relays, state.Relay{A: a, B: b, NodeID: n.ID})
			}
		}
	}
	return relays
}

type decision struct {
	snap       *state.Snapshot
	settled    bool
	candidates []*state.Node // ordered by ID
	unreached  map[path]int  // how many nodes of a site do not reach a public node
	unrelayed  map[path]bool // a node of a site reaches the relay, but not a node of the site behind it
}

// path leads from a site to a node ID or to another site.
type path struct{ from, to string }

// mayRelay reports whether a public node is trusted with relayed traffic and able to forward it.
func mayRelay(snap *state.Snapshot, n *state.Node) bool {
	member := snap.TrustedNode(n.ID)
	trusted := n.Relay || member != nil && member.Server
	return trusted && n.Status != state.NodeStatusDown && n.PodsWork() && n.Attributes[state.AttrUnencrypted] == ""
}

// addReports counts the failing paths of an outbound-only node.
func (d *decision) addReports(n *state.Node) {
	if n.Status != state.NodeStatusReady {
		return
	}

	failing := map[*state.Node]bool{}
	for _, c := range n.Conditions {
		if peer := d.snap.Node(c.Subject); peer != nil && c.Code == state.ConditionPodPathFailing {
			failing[peer] = true
		}
	}

	for peer := range failing {
		if peer.Location().Public() {
			d.unreached[path{n.Site, peer.ID}]++
		} else if !failing[d.snap.SiteRelay(n.Site, peer.Site)] {
			d.unrelayed[path{n.Site, peer.Site}] = true
		}
	}
}

// choose returns the relay for two sites, or nil.
func (d *decision) choose(a, b string) *state.Node {
	current := d.snap.SiteRelay(a, b)
	best := d.mostReachable(a, b, current)
	if len(best) == 0 {
		return nil
	}

	if i := slices.Index(best, current); i >= 0 {
		if d.settled && d.unrelayed[path{a, b}] && d.unrelayed[path{b, a}] {
			return best[(i+1)%len(best)] // only trying a node shows whether it forwards
		}
		return current
	}

	// A relay in one of the sites saves a trip across the internet.
	return best[max(0, slices.IndexFunc(best, func(n *state.Node) bool { return n.Site == a || n.Site == b }))]
}

// mostReachable returns the candidates that the fewest nodes of two sites fail to reach. Only the current relay may be
// disconnected, because its kernel keeps forwarding.
func (d *decision) mostReachable(a, b string, current *state.Node) []*state.Node {
	all := slices.DeleteFunc(slices.Clone(d.candidates), func(n *state.Node) bool {
		return n != current && n.Status != state.NodeStatusReady
	})
	if len(all) == 0 {
		return nil
	}

	failures := func(n *state.Node) int {
		if n.HasCondition(state.ConditionPodNetworkIsolated) {
			return d.snap.NodeCount()
		}
		return d.unreached[path{a, n.ID}] + d.unreached[path{b, n.ID}]
	}
	fewest := failures(slices.MinFunc(all, func(x, y *state.Node) int { return cmp.Compare(failures(x), failures(y)) }))
	return slices.DeleteFunc(all, func(n *state.Node) bool { return failures(n) > fewest })
}
