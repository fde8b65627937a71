package server

import (
	"context"
	"sync"
	"time"

	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
)

// startTimeout is how long a machine that has joined as a server may take to start its agent.
const startTimeout = 2 * time.Minute

// failedServers returns the IDs of the servers that a joining machine may replace.
func (s *Server) failedServers(ctx context.Context) (failed []string) {
	snap := s.store.Snapshot()
	peers := map[string]consensus.Peer{}
	for _, p := range s.raft.Peers() {
		peers[p.ID] = p
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for m := range snap.TrustedNodes() {
		if !m.Server || m.NodeID == s.cfg.NodeID {
			continue
		}
		wg.Go(func() {
			if s.hasFailed(ctx, m, peers[m.NodeID]) {
				mu.Lock()
				defer mu.Unlock()
				failed = append(failed, m.NodeID)
			}
		})
	}
	wg.Wait()
	return failed
}

// hasFailed reports whether a server has failed. It uses Raft heartbeats for voters, because they are more recent than
// gossip, and gossip for other servers.
func (s *Server) hasFailed(ctx context.Context, m *state.TrustedNode, p consensus.Peer) bool {
	if p.Voter {
		ctx, cancel := context.WithTimeout(ctx, contactTimeout)
		defer cancel()
		return p.LastContact > contactTimeout && !s.respondsAt(ctx, p.ID, p.Addr)
	}
	_, started := s.members.PeerAddr(m.NodeID)
	return !s.members.Alive(m.NodeID) && (started || s.Now()-m.Time > int64(startTimeout))
}

// initWantedServers stores a bootstrap_expect above the default as the wanted number of servers, unless an operator has
// set one.
func (t *term) initWantedServers(ctx context.Context) error {
	snap := t.s.store.Snapshot()
	expect := t.s.cfg.Server.BootstrapExpect
	if snap.WantedServersSet() || expect <= state.DefaultWantedServers {
		return nil
	}
	_, _, err := t.s.commit(ctx, state.SetWantedServers{
		Count: min(expect, state.MaxWantedServers), IfUnset: true, Time: t.clock.Now(),
	})
	return err
}
