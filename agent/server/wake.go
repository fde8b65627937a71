package server

import (
	"context"
	"errors"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/state"
)

// wakeCommitTimeout limits the commit of a wake, which continues if the node that requested it stops waiting.
const wakeCommitTimeout = 10 * time.Second

// Wake scales the sleeping groups of the requested services to 1, and returns the services that will not start soon.
func (s *Server) Wake(ctx context.Context, req *api.WakeRequest) (*api.WakeResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.NodeID); err != nil {
		return nil, err
	}
	resp := &api.WakeResponse{}
	for _, k := range req.Services {
		cmds, refusal := autoscale.Wake(s.store.Snapshot(), k, t.clock.Now())
		if refusal != "" {
			resp.Refused = append(resp.Refused, api.WakeRefusal{Service: k, Reason: refusal})
		}
		if len(cmds) > 0 {
			if err := t.wake(ctx, k); err != nil {
				return nil, err
			}
		}
	}
	return resp, nil
}

// wake commits the commands that wake a service. Wakes take turns and decide again, so that concurrent requests from
// any number of nodes make one log entry.
func (t *term) wake(ctx context.Context, service state.ServiceKey) error {
	select {
	case t.waking <- struct{}{}:
		defer func() { <-t.waking }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wakeCommitTimeout)
	defer cancel()
	cmds, _ := autoscale.Wake(t.s.store.Snapshot(), service, t.clock.Now())
	for _, cmd := range cmds {
		cmd.Term = t.number
		switch _, index, err := t.s.commit(ctx, cmd); {
		case err == nil:
			t.log.Info("woke a task group", "namespace", cmd.Namespace, "job", cmd.JobID, "group", cmd.Group)
		case errors.Is(err, state.ErrStaleTerm):
			return api.ErrNotLeader
		case index == 0: // otherwise the job has changed in the meantime, and the node repeats its request
			return err
		}
	}
	return nil
}
