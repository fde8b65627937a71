package server

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/nodes/liveness"
	"github.com/drover-io/drover/state/site"
)

// probeFromVoters probes the targets from this server and from the other voters, with the given timeout per probe. A
// node counts as unreachable only if a quorum of voters cannot reach it.
func (s *Server) probeFromVoters(
	ctx context.Context, targets []api.ProbeTarget, timeout time.Duration,
) map[string]nodes.Evidence {
	allowance := s.probeAllowance(targets)
	timeout += allowance
	limit := liveness.MaxProbeDuration(len(targets)) + liveness.ProbeTimeout + allowance
	if s.usesSites() {
		limit += site.PingRequestTimeout / 2 // pings between sites wait longer
	}

	out := make(map[string]nodes.Evidence, len(targets))
	votes := map[string]int{} // by node ID, the number of voters that cannot reach it
	voters := s.voters()
	var mu sync.Mutex
	count := func(results []api.ProbeResult, local bool) {
		mu.Lock()
		defer mu.Unlock()
		for _, r := range results {
			switch {
			case r.Outcome == api.ProbeSilent:
				votes[r.NodeID]++
			case local || out[r.NodeID] == nodes.EvidenceNone:
				out[r.NodeID] = evidenceOf(r.Outcome)
			}
		}
	}
	var g errgroup.Group
	g.Go(func() error {
		count(s.prober.Probe(ctx, targets, timeout), true)
		return nil
	})
	skip := map[string]bool{s.cfg.NodeID: true}
	for _, t := range targets {
		skip[t.NodeID] = true // a suspect cannot vote, and would delay the round
	}
	for id, addr := range voters {
		if skip[id] {
			continue
		}
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			resp, err := s.peers.Server(addr).Probe(ctx, &api.ProbeRequest{Targets: targets, Timeout: timeout})
			if err == nil {
				count(resp.Results, false)
			}
			return nil // an unreachable voter abstains
		})
	}
	_ = g.Wait() // always nil
	for _, t := range targets {
		if votes[t.NodeID] > len(voters)/2 {
			out[t.NodeID] = nodes.EvidenceSilent
		}
	}
	return out
}

// serverUnreachable reports whether a quorum of voters cannot reach a server's host.
func (s *Server) serverUnreachable(ctx context.Context, id string) bool {
	target := api.ProbeTarget{NodeID: id, PeerAddr: s.voters()[id]}
	return s.probeFromVoters(ctx, []api.ProbeTarget{target}, leaderProbeTimeout)[id] == nodes.EvidenceSilent
}

func evidenceOf(outcome string) nodes.Evidence {
	switch outcome {
	case api.ProbeAnswers:
		return nodes.EvidenceAnswers
	case api.ProbeAccepts:
		return nodes.EvidenceAccepts
	case api.ProbeRefused:
		return nodes.EvidenceRefused
	}
	return nodes.EvidenceNone
}

// voters returns the peer addresses of the voters by node ID.
func (s *Server) voters() map[string]string {
	out := map[string]string{}
	for _, p := range s.raft.Peers() {
		if p.Voter {
			out[p.ID] = s.peerAddr(p.ID, p.Addr)
		}
	}
	return out
}

// peerAddr returns a server's current peer address from gossip, or fallback if it is unknown.
func (s *Server) peerAddr(id, fallback string) string {
	if addr, ok := s.members.PeerAddr(id); ok {
		return addr
	}
	return fallback
}

// gossipPing reports whether a target's host responds to a gossip ping. Gossip finds a node by its ID, so the response
// of a node that has moved says nothing about the host at the target's address.
func (s *Server) gossipPing(t api.ProbeTarget) bool {
	snap := s.store.Snapshot()
	moved := s.peerAddr(t.NodeID, t.PeerAddr) != t.PeerAddr

	switch n := snap.Node(t.NodeID); {
	case n == nil || !s.needsCallback(n):
		return !moved && s.members.Ping(t.NodeID)
	case moved && s.members.Alive(t.NodeID): // a clone would respond to pings, with the same WireGuard key
		return s.refusesInSite(snap, n)
	default:
		refuses := make(chan bool, 1)                       // also works if the pod network does not
		go func() { refuses <- s.refusesInSite(snap, n) }() // ends before the return
		replies := s.mayBeRunning(snap, n)
		return <-refuses || replies
	}
}

// probeNodes calls probeFromVoters with the default timeout.
func (s *Server) probeNodes(ctx context.Context, targets []api.ProbeTarget) map[string]nodes.Evidence {
	return s.probeFromVoters(ctx, targets, liveness.ProbeTimeout)
}

// leaderProbeTimeout is shorter than the default, because clients wait while a leader is dead, and a false positive has
// no effect as long as the leader keeps sending heartbeats.
const leaderProbeTimeout = 250 * time.Millisecond
