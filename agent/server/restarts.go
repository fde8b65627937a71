package server

import (
	"context"

	"github.com/drover-io/drover/apply/restart"
	"github.com/drover-io/drover/apply/restart/restartleader"
	"github.com/drover-io/drover/sched"
)

// restartJobs carries out the restarts and rebalancings that users have requested, until ctx is canceled.
func (t *term) restartJobs(ctx context.Context) error {
	c := restartleader.Controller{
		Scheduler: restart.Scheduler{Explain: sched.Explain, PlanRebalance: t.s.schedOptions().PlanRebalance},
		Store:     t.s.store, Now: t.clock.Now, Commit: t.commit, Node: t.s.peers.To,
	}
	return c.Run(ctx)
}
