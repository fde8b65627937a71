package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// healthTimeout limits each request of `health`. It exceeds the time for which an agent looks for a leader.
const healthTimeout = 7 * time.Second

// fetchHealth returns the leader's overview. If there is no response from a leader, it returns the problems that any
// server knows of. Such a server may be outdated, so it is never believed that there are none.
func fetchHealth(ctx context.Context, c *api.Client) (*state.Overview, error) {
	leaderCtx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	o, err := c.Overview(leaderCtx)
	timedOut := leaderCtx.Err() != nil
	if err == nil || (!timedOut && !errors.Is(err, api.ErrNoLeader)) {
		return o, err
	}

	staleCtx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	switch o, staleErr := c.StaleOverview(staleCtx); {
	case staleErr == nil && len(o.Problems) > 0:
		return o, nil
	case errors.Is(staleErr, api.ErrNoLeader):
		return nil, staleErr // the agent may have found the cause by now
	case timedOut:
		return c.Overview(ctx) // the leader may only be slow
	}
	return nil, err
}
