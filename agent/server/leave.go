package server

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// readdDelay is how long a removed server is not added again even though it still gossips. It is long enough for a
	// leaving server to exit, and short enough for one that was removed by mistake.
	readdDelay = 10 * time.Second
	// successorTimeout limits how long a leaving server waits for a new leader.
	successorTimeout = 10 * time.Second
)

// Leave asks the leader to remove this server from the Raft configuration. A leader transfers leadership first.
func (s *Server) Leave(ctx context.Context) error {
	member := false
	for _, p := range s.raft.Peers() {
		member = member || p.ID == s.cfg.NodeID
	}
	if !member {
		return nil
	}
	if s.raft.IsLeader() {
		if err := s.awaitRemovable(ctx, s.cfg.NodeID); err != nil {
			return err
		}
		if err := s.raft.Transfer(ctx, ""); err != nil {
			return s.membershipError(err)
		}
		if err := s.awaitNewLeader(ctx); err != nil {
			return err
		}
	}
	return s.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		_, err := peer.RemoveRaftPeer(ctx, s.cfg.NodeID, api.WriteOptions{})
		if errors.Is(err, api.ErrNotFound) {
			return nil // removed by an earlier attempt
		}
		return err
	})
}

// awaitNewLeader waits until another server is the leader.
func (s *Server) awaitNewLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	for {
		if id, _ := s.raft.Leader(); id != "" && id != s.cfg.NodeID {
			return nil
		}
		if pause.For(ctx, 20*time.Millisecond) != nil {
			return api.NewError(api.CodeNoLeader, "try again", "no other server has taken over leadership from %s",
				s.cfg.Name)
		}
	}
}

// recentRemovals records when servers were removed; see readdDelay.
type recentRemovals struct {
	mu sync.Mutex
	at map[string]time.Time
}

func (r *recentRemovals) add(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.at == nil {
		r.at = map[string]time.Time{}
	}
	for old, at := range r.at {
		if time.Since(at) > readdDelay {
			delete(r.at, old)
		}
	}
	r.at[id] = time.Now()
}

func (r *recentRemovals) contains(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, ok := r.at[id]
	return ok && time.Since(at) < readdDelay
}
