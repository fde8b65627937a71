package reach

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

const (
	// Each round probes the node's neighbors, which are a fixed sample of its peers, the next sweptPeers of all peers,
	// and up to maxSuspects other peers whose paths have lost probes.
	maxNeighbors, sweptPeers, maxSuspects = 8, 8, 4
	// A path gets one probe per round, or burst probes once it has lost one. A burst fails if it loses heavyLoss.
	// On a dead path one less is enough, so that the path does not flap.
	burst, heavyLoss = 10, 4
	// A failed round adds 1 to a path's score, any other subtracts 1, and one without loss subtracts losslessCredit.
	// The path is dead from when its score reaches deadScore until it is 0 again.
	deadScore, losslessCredit = 7, 3
	// A node reports that it is isolated after isolatedRounds. It reports a single path only after a further
	// leasesToReport lease periods, by when the table shows whether the peer has died or is isolated.
	isolatedRounds, leasesToReport = 6, 4
	// maxReported limits the paths that a node reports.
	maxReported = 4
)

// Paths tracks the pod network's paths from one node to its peers.
type Paths struct {
	NodeID string
	Routed bool // the pod network has no tunnels

	table     *state.NetTable
	self      state.NetNode
	peers     []int // by number, like the following fields
	neighbors []int
	relays    []int
	suspects  map[int]*path // the paths with a score above 0
	next      int           // position of the sweep in peers
	isolated  int           // rounds for which the paths to all neighbors have been dead
}

type path struct {
	score    int
	dead     bool
	rounds   int // for which it has been dead without a known cause
	reported bool
}

// Plan returns how many probes to send to which nodes in the next round.
func (p *Paths) Plan(t *state.NetTable) map[int]int {
	p.follow(t)

	counts := map[int]int{}
	for range min(sweptPeers, len(p.peers)) {
		p.next = (p.next + 1) % len(p.peers)
		if peer := p.peers[p.next]; p.suspects[peer] == nil {
			counts[peer] = 1
		}
	}

	for _, peer := range slices.Concat(p.neighbors, p.urgentSuspects()) {
		counts[peer] = 1
		if p.suspects[peer] != nil {
			counts[peer] = burst
		}
	}
	return counts
}

// follow updates the peers and the neighbors.
func (p *Paths) follow(t *state.NetTable) {
	previous := p.table
	p.table = t
	if sameNodes(previous, t) {
		return
	}

	p.peers, p.neighbors = nil, nil
	for _, n := range t.Nodes {
		if n.ID == p.NodeID {
			p.self = n
		} else if n.MTU > 0 && t.Impaired[n.Number] != state.ImpairedDown {
			p.peers = append(p.peers, n.Number)
		}
	}

	// In this order, a node that joins or leaves changes at most one neighbor.
	rank := map[int]uint64{}
	for _, peer := range p.peers {
		rank[peer] = xxhash.Sum64String(p.NodeID + t.Node(peer).ID)
	}
	slices.SortFunc(p.peers, func(a, b int) int { return cmp.Compare(rank[a], rank[b]) })
	p.followSites()
	for _, peer := range p.peers {
		if len(p.neighbors) < maxNeighbors && t.Impaired[peer] != state.ImpairedDisconnected && !p.isNeighbor(peer) {
			p.neighbors = append(p.neighbors, peer)
		}
	}

	kept := map[int]*path{}
	for peer, s := range p.suspects {
		if _, isPeer := rank[peer]; isPeer && previous.Node(peer).HostIP == t.Node(peer).HostIP {
			kept[peer] = s
		}
	}
	p.suspects = kept
}

func sameNodes(previous, t *state.NetTable) bool {
	return previous != nil && netview.SameSlice(previous.Nodes, t.Nodes) &&
		maps.Equal(previous.Impaired, t.Impaired) && maps.Equal(previous.Relays, t.Relays)
}

// urgentSuspects returns the suspects to probe besides the neighbors: one at random, and those that are closest to
// being found dead or repaired.
func (p *Paths) urgentSuspects() []int {
	all := slices.DeleteFunc(slices.Collect(maps.Keys(p.suspects)), p.isNeighbor)
	if len(all) <= maxSuspects {
		return all
	}

	distance := func(peer int) int {
		s := p.suspects[peer]
		if s.dead {
			return s.score
		}
		return deadScore - s.score
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	slices.SortFunc(all[1:], func(a, b int) int { return distance(a) - distance(b) })
	return all[:maxSuspects]
}

func (p *Paths) isNeighbor(peer int) bool { return slices.Contains(p.neighbors, peer) }

// Record takes the results of the round that Plan returned.
func (p *Paths) Record(counts, replies map[int]int) {
	repaired := false
	for peer, sent := range counts {
		s := cmp.Or(p.suspects[peer], &path{})
		s.record(sent, sent-replies[peer])
		p.suspects[peer] = s
		if s.score == 0 {
			delete(p.suspects, peer)
			repaired = repaired || s.dead && p.isNeighbor(peer)
		}
	}

	// After a partition, thousands of paths may be suspects. Probing them all again would take many minutes.
	if repaired && len(p.suspects) > maxNeighbors+maxSuspects {
		maps.DeleteFunc(p.suspects, func(peer int, _ *path) bool { return !p.isNeighbor(peer) })
	}
	if !p.reachesNone() {
		p.isolated = 0
	}
}

func (s *path) record(sent, lost int) {
	limit := min(sent, heavyLoss)
	if s.dead {
		limit--
	}

	switch {
	case lost <= 0:
		s.score = max(0, s.score-losslessCredit)
	case lost < limit:
		s.score--
	default:
		s.score = min(deadScore, s.score+1)
	}
	s.dead = s.dead || s.score == deadScore
}

func (p *Paths) reachesNone() bool {
	works := func(peer int) bool { return p.suspects[peer] == nil || !p.suspects[peer].dead }
	return len(p.neighbors) > 0 && !slices.ContainsFunc(p.neighbors, works)
}

// Dead returns the sorted numbers of the nodes whose pods this node should avoid.
func (p *Paths) Dead() (dead []int) {
	none := p.reachesNone()
	for _, peer := range p.peers {
		s := p.suspects[peer]
		replies := s == nil && p.isNeighbor(peer) // the table may be out of date
		isolated := p.table.Impaired[peer] == state.ImpairedIsolated && !replies
		if none || isolated || s != nil && s.dead || p.table.NextHop(peer) == nil {
			dead = append(dead, peer)
		}
	}
	slices.Sort(dead)
	return dead
}

// Confirm counts the last round toward reporting the dead paths. The caller omits it while the node has no contact with
// a leader, because the table then does not show which peers are down. leaseRounds is the lease period in rounds.
func (p *Paths) Confirm(leaseRounds int) {
	if p.reachesNone() {
		p.isolated++
	}

	reported := 0
	for peer, s := range p.suspects {
		causeIsKnown := p.isolated >= isolatedRounds || p.table.Impaired[peer] != "" && !slices.Contains(p.relays, peer)
		switch {
		case causeIsKnown:
			s.rounds, s.reported = 0, false
		case s.reported:
			reported++
		case s.dead:
			s.rounds++
		}
	}

	for peer, s := range p.suspects {
		if s.score == deadScore && !s.reported && p.mayReport(peer, s.rounds, leaseRounds, reported) {
			s.reported = true
			reported++
		}
	}
}

// Failures returns the errors by subject for the conditions PodNetworkIsolated and PodPathFailing.
func (p *Paths) Failures() (isolated, paths map[string]error) {
	if p.isolated >= isolatedRounds {
		return map[string]error{"": p.lossTo(p.neighbors...)}, nil
	}

	paths = map[string]error{}
	for peer, s := range p.suspects {
		if s.reported {
			paths[p.table.Node(peer).ID] = p.lossTo(peer)
		}
	}
	return nil, paths
}

// lossTo returns an error that names what must pass between this node and the peers.
func (p *Paths) lossTo(peers ...int) error {
	encrypted := 0
	for _, peer := range peers {
		other := p.table.Node(peer)
		wanted := p.table.Settings.Encryption != state.EncryptionOff ||
			p.self.Public.IsValid() != other.Public.IsValid()
		if p.table.Remote(peer) || wanted && p.self.Key != "" && other.Key != "" {
			encrypted++
		}
	}

	switch {
	case p.Routed:
		return fmt.Errorf("packets that are routed to %s are lost", p.table.Range)
	case len(peers) == 1 && p.table.NextHop(peers[0]) == nil:
		return errors.New("their sites have no relay")
	case encrypted == 0:
		return fmt.Errorf("packets on UDP port %d are lost", state.OverlayPort)
	case encrypted == len(peers):
		return fmt.Errorf("packets on UDP port %d are lost", state.EncryptedOverlayPort)
	}
	return fmt.Errorf("packets on UDP ports %d and %d are lost", state.OverlayPort, state.EncryptedOverlayPort)
}
