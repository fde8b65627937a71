package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// raftCheckInterval is how often a server checks its log and, as the leader, the replication of the others.
	raftCheckInterval = time.Second
	// conditionsPollInterval is how often a server fetches the conditions of the others. They are not in the state,
	// because they must also be visible when nothing can be committed.
	conditionsPollInterval = 5 * time.Second
)

// watchRaft maintains the conditions RaftLogFailing and NotReplicating until ctx is canceled.
func (s *Server) watchRaft(ctx context.Context) error {
	for pause.For(ctx, raftCheckInterval) == nil {
		s.conditions.Observe(state.ConditionRaftLogFailing, s.path("raft"), s.raft.StoreError())
		if s.checkLog() != nil {
			s.net.Wake() // nodes that wait for a new table must turn to another server
		}

		var followers []string
		for id, addr := range s.voters() {
			if !s.Leads() || id == s.cfg.NodeID || !s.members.Alive(id) { // a dead server is reported as such
				continue
			}

			var err error
			if !s.raft.CaughtUp(id) {
				err = fmt.Errorf("it does not acknowledge the entries that the leader %s sends to %s", s.cfg.Name, addr)
			}
			s.conditions.Observe(state.ConditionNotReplicating, id, err)
			followers = append(followers, id)
		}
		s.conditions.Retain(state.ConditionNotReplicating, followers...)
	}
	return ctx.Err()
}

// checkLog returns an error if this server is a follower that cannot append to its log. It still receives heartbeats,
// but its state no longer advances.
func (s *Server) checkLog() error {
	if err := s.raft.StoreError(); err != nil && !s.Leads() {
		return api.NewError(api.CodeUnavailable, "try another server", "this server cannot write its Raft log: %s", err)
	}
	return nil
}

// pollConditions fetches the conditions of the other live voters until ctx is canceled.
func (s *Server) pollConditions(ctx context.Context) error {
	for pause.For(ctx, conditionsPollInterval) == nil {
		reported := map[string][]state.Condition{}
		for id, addr := range s.voters() {
			if id == s.cfg.NodeID || !s.members.Alive(id) {
				continue
			}

			reqCtx, cancel := context.WithTimeout(ctx, conditionsPollInterval)
			resp, err := s.peers.Server(addr).Progress(reqCtx)
			cancel()
			if err == nil { // a server that cannot be reached gets NotReplicating
				reported[id] = resp.Conditions
			}
		}
		s.peerConditions.Store(&reported)
	}
	return ctx.Err()
}

// serverConditions returns the known conditions by the ID of the server that they concern.
func (s *Server) serverConditions() map[string][]state.Condition {
	reported := map[string][]state.Condition{s.cfg.NodeID: s.conditions.List()}
	if peers := s.peerConditions.Load(); peers != nil {
		maps.Copy(reported, *peers)
	}

	leader, _ := s.raft.Leader()
	byServer := map[string][]state.Condition{}
	for _, reporter := range slices.Sorted(maps.Keys(reported)) {
		for _, c := range reported[reporter] {
			switch {
			case c.Code != state.ConditionNotReplicating:
				byServer[reporter] = append(byServer[reporter], c)
			case reporter == leader:
				byServer[c.Subject] = append(byServer[c.Subject], c)
			}
		}
	}
	return byServer
}
