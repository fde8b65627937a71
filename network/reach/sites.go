package reach

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// The leader replaces a relay when nodes report the paths to it or through it, so these are reported after few rounds.
const roundsToRelay, roundsThroughRelay = 1, 3

// followSites finds the node's relays. It makes neighbors of them, and of some peers in its site, some public ones and
// some relayed ones. The node then does not appear isolated when its site is cut off or its relay fails.
func (p *Paths) followSites() {
	const perKind = 3

	t := p.table
	p.relays = nil
	if t.Self == 0 {
		return
	}

	type kind struct{ remote, public, relayed bool }
	sampled := map[kind]int{}
	for _, peer := range p.peers {
		if p.isRelayed(peer) && !slices.Contains(p.relays, t.NextHop(peer).Number) {
			p.relays = append(p.relays, t.NextHop(peer).Number)
		}

		k := kind{t.Remote(peer), t.Node(peer).Public.IsValid(), p.isRelayed(peer)}
		if sampled[k] < perKind && t.Impaired[peer] != state.ImpairedDisconnected {
			sampled[k]++
			p.neighbors = append(p.neighbors, peer)
		}
	}

	for _, relay := range p.relays {
		if !p.isNeighbor(relay) && slices.Contains(p.peers, relay) {
			p.neighbors = append(p.neighbors, relay)
		}
	}
}

func (p *Paths) isRelayed(peer int) bool {
	hop := p.table.NextHop(peer)
	return hop != nil && hop.Number != peer
}

// mayReport reports whether a path that has been dead for some rounds is reported, given how many already are.
func (p *Paths) mayReport(peer, rounds, leaseRounds, reported int) bool {
	switch {
	case slices.Contains(p.relays, peer):
		return rounds >= roundsToRelay
	case reported >= maxReported:
		return false
	case p.isRelayed(peer):
		return rounds >= roundsThroughRelay
	}
	return rounds >= isolatedRounds+leasesToReport*leaseRounds
}
