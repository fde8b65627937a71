package agent

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// pollAddrs returns the servers' peer addresses in the order in which this node polls them. Any server can serve polls,
// so the leader is not preferred. The local server comes first, followed by the live servers in a stable order specific
// to this node, which spreads the nodes across the servers. Unless the local server replicates the log, it follows the
// live servers instead.
func (a *Agent) pollAddrs() []string {
	addrs, own := a.serverAddrs(), 0
	if a.server != nil && a.server.Replicating() && a.server.Outdated() == nil {
		own = 1
	}
	live := map[string]bool{}
	for _, m := range a.members.AliveServers() {
		live[m.Tags.PeerAddr] = true
	}
	delete(live, a.addrs.peer)
	sortForNode(addrs[own:], a.self.id.NodeID, live)
	return addrs
}

// sortForNode moves live addresses to the front, ordered by a hash of node ID and address. The others keep their order.
func sortForNode(addrs []string, nodeID string, live map[string]bool) {
	slices.SortStableFunc(addrs, func(x, y string) int {
		switch {
		case live[x] != live[y]:
			if live[x] {
				return -1
			}
			return 1
		case !live[x]:
			return 0
		}
		return cmp.Compare(xxhash.Sum64String(nodeID+x), xxhash.Sum64String(nodeID+y))
	})
}
