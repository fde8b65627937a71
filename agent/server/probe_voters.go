package server

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/server/internal/liveness"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/sched"
)

// askVoters gives each probe so much time.
func (s *Server) askVoters(
	ctx context.Context, targets []api.ProbeTarget, timeout time.Duration,
) map[string]sched.Evidence {
	out := make(map[string]sched.Evidence, len(targets))
	votes := map[string]int{} // node → voters that hear nothing
	voters := s.voters()
	var mu sync.Mutex
	count := func(results []api.ProbeResult, own bool) {
		mu.Lock()
		defer mu.Unlock()
		for _, r := range results {
			switch {
			case r.Outcome == api.ProbeSilent:
				votes[r.NodeID]++
			case own || out[r.NodeID] == sched.EvidenceNone:
				out[r.NodeID] = evidenceOf(r.Outcome)
			}
		}
	}
	var g errgroup.Group
	g.Go(func() error {
		count(s.prober.Probe(ctx, targets, timeout), true)
		return nil
	})
	asked := map[string]bool{s.cfg.NodeID: true}
	for _, t := range targets {
		asked[t.NodeID] = true // who may be dead cannot be a witness, and would hold up the round
	}
	for id, addr := range voters {
		if asked[id] {
			continue
		}
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, liveness.MaxProbeDuration(len(targets))+liveness.ProbeTimeout)
			defer cancel()
			resp, err := s.peers.Server(addr).Probe(ctx, &api.ProbeRequest{Targets: targets, Timeout: timeout})
			if err == nil {
				count(resp.Results, false)
			}
			return nil // a voter that cannot be asked has no vote
		})
	}
	_ = g.Wait() // the functions return nil: a voter's answer is its result
	for _, t := range targets {
		if votes[t.NodeID] > len(voters)/2 {
			out[t.NodeID] = sched.EvidenceSilent
		}
	}
	return out
}

// vanished reports whether a majority of the voters hears nothing from a server's machine.
func (s *Server) vanished(ctx context.Context, id string) bool {
	target := api.ProbeTarget{NodeID: id, PeerAddr: s.voters()[id]}
	return s.askVoters(ctx, []api.ProbeTarget{target}, vanishedTimeout)[id] == sched.EvidenceSilent
}

func evidenceOf(outcome string) sched.Evidence {
	switch outcome {
	case api.ProbeAnswers:
		return sched.EvidenceAnswers
	case api.ProbeAccepts:
		return sched.EvidenceAccepts
	case api.ProbeRefused:
		return sched.EvidenceRefused
	}
	return sched.EvidenceNone
}

// voters are the servers whose word counts, with their peer addresses.
func (s *Server) voters() map[string]string {
	out := map[string]string{}
	for _, p := range s.raft.Peers() {
		if p.Voter {
			out[p.ID] = s.peerAddr(p.ID, p.Addr)
		}
	}
	return out
}

// peerAddr is a server's present peer address, or the fallback.
func (s *Server) peerAddr(id, fallback string) string {
	if addr, ok := s.members.PeerAddr(id); ok {
		return addr
	}
	return fallback
}

// probeNodes calls probeFromVoters with the default timeout.
func (s *Server) probeNodes(ctx context.Context, targets []api.ProbeTarget) map[string]sched.Evidence {
	return s.askVoters(ctx, targets, liveness.ProbeTimeout)
}

// vanishedTimeout is shorter: clients of a dead leader wait, and being wrong changes nothing while that speaks.
const vanishedTimeout = 250 * time.Millisecond
