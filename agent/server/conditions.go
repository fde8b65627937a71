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
	"github.com/drover-io/drover/status/condition"
)

// raftCheckInterval is how often a server checks its log and, as the leader, the replication of the others.
const raftCheckInterval = time.Second

// watchRaft maintains the conditions RaftLogFailing and NotReplicating until ctx is canceled.
func (s *Server) watchRaft(ctx context.Context) error {
	for pause.Aligned(ctx, raftCheckInterval) == nil {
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

// checkLog returns an error if this server is a follower whose state no longer advances, despite any heartbeats.
func (s *Server) checkLog() error {
	if err := s.raft.StoreError(); err != nil && !s.Leads() {
		return api.NewError(api.CodeUnavailable, "try another server", "this server cannot write its Raft log: %s", err)
	}
	if id, _ := s.Substitute(); id != "" {
		return api.NewError(api.CodeUnavailable, "try another server", "this server's state is outdated")
	}
	return nil
}

// serverConditions returns the known conditions by the ID of the server that they concern, or of a cloned node.
func (s *Server) serverConditions() map[string][]state.Condition {
	reported := map[string][]state.Condition{s.cfg.NodeID: s.conditions.List()}
	for id, resp := range s.voterPoll.Load().responses {
		reported[id] = resp.Conditions
	}

	leader, _ := s.Leader()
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

	duplicates := s.currentDuplicates()
	for _, resp := range s.voterPoll.Load().responses {
		maps.Copy(duplicates, resp.Duplicates)
	}
	for id, c := range duplicates {
		byServer[id] = append(byServer[id], c)
	}
	return byServer
}

const fileCheckInterval = 5 * time.Second

// watchFiles maintains the conditions of the audit log and of Raft's snapshots until ctx is canceled.
func (s *Server) watchFiles(ctx context.Context) error {
	for pause.Aligned(ctx, fileCheckInterval) == nil {
		condition.Observe(ctx, state.ConditionAuditLogFailing, s.path("audit"), s.auditLog.Check())
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "compact the Raft log", s.raft.SnapshotError())
	}
	return ctx.Err()
}
