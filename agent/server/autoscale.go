package server

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/autoscale/load"
	"github.com/drover-io/drover/state"
)

// scalerConfig returns the configuration of the autoscaling loops.
func (t *term) scalerConfig() load.Config {
	return load.Config{
		Snapshot: t.s.store.Snapshot, Term: t.number, Now: t.clock.Now, Fetch: t.s.fetchLoad, Commit: t.commit,
		NewGrant: func(snap *state.Snapshot, now int64) autoscale.GrowthLimit {
			return t.s.schedOptions().NewGrowthPlanner(snap, now).Grant
		},
		Log: t.log,
	}
}

// currentLoads returns the result of the last round. It is empty on a follower.
func (s *Server) currentLoads() load.Loads {
	if t := s.term.Load(); t != nil {
		return t.scaler.Loads()
	}
	return nil
}

// ScalingLoad returns the autoscaler's view of a group, or nil if this server has none.
func (s *Server) ScalingLoad(namespace, jobID, group string) *state.ScalingLoad {
	return s.currentLoads()[autoscale.Key{Namespace: namespace, Job: jobID, Group: group}]
}

// verticalProblems returns the problems of the last round in the visible namespaces. It is empty on a follower.
func (s *Server) verticalProblems(visible func(namespace string) bool) []state.Problem {
	if t := s.term.Load(); t != nil {
		return t.scaler.VerticalProblems(visible)
	}
	return nil
}

func (s *Server) fetchLoad(ctx context.Context, n *state.Node, req *api.LoadRequest) (*api.LoadResponse, error) {
	return s.peers.To(n.PeerAddr).NodeLoad(ctx, req)
}

// Advice recommends resources for the tasks of the jobs from the usage history on their nodes.
func (s *Server) Advice(ctx context.Context, snap *state.Snapshot, jobs []*state.Job) []api.TaskAdvice {
	return load.Advice(ctx, s.fetchLoad, snap, jobs)
}
