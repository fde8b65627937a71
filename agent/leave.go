package agent

import (
	"context"
	"errors"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// gossipLeaveTimeout limits how long an agent waits for gossip to broadcast its departure.
	gossipLeaveTimeout = 3 * time.Second
)

// errLeft stops an agent that has left the cluster. Run treats it as success.
var errLeft = errors.New("left the cluster")

// Leave removes this agent from the cluster and makes Run return. A server first gives up its leadership and vote; if
// the others would lose quorum, Leave fails and changes nothing. Leave also fails while allocations are running unless
// force is set, and it never stops them. A node without allocations marks itself down, so the cluster does not wait for
// it.
func (a *Agent) Leave(ctx context.Context, force bool) (*api.LeaveResponse, error) {
	if !a.leaving.TryLock() {
		return nil, api.NewError(api.CodeConflict, "", "agent %s is already leaving", a.cfg.Name)
	}
	resp, err := a.leave(ctx, force)
	if err != nil {
		a.leaving.Unlock()
		return nil, err
	}
	close(a.left) // only once, because the lock is never released
	return resp, nil
}

func (a *Agent) leave(ctx context.Context, force bool) (*api.LeaveResponse, error) {
	resp := &api.LeaveResponse{NodeID: a.self.id.NodeID, Name: a.cfg.Name, Server: a.server != nil,
		Client: a.client != nil}
	if a.client != nil {
		resp.Allocations = a.client.Running()
		if resp.Allocations > 0 && !force {
			return nil, api.NewError(api.CodeConflict,
				"drain the node first (`drover agent leave --drain`), or leave them running unsupervised (--force)",
				"node %s has running allocations: %d", a.cfg.Name, resp.Allocations)
		}
	}
	if a.server != nil {
		if err := a.server.Leave(ctx); err != nil {
			return nil, err
		}
	}
	if a.client != nil {
		a.client.StopPolling()
		resp.Down = resp.Allocations == 0 && a.markDown(ctx)
	}
	if err := a.members.leave(); err != nil {
		a.log.Warn("left the cluster, but could not notify every agent", "error", err)
	}
	a.log.Info("left the cluster", "allocations_running_on", resp.Allocations)
	return resp, nil
}

// markDown tells the servers that this idle node is down, and reports whether that succeeded.
func (a *Agent) markDown(ctx context.Context) bool {
	err := a.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		_, err := peer.DeclareNodeLost(ctx, a.self.id.NodeID, api.WriteOptions{})
		return err
	})
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		a.log.Warn("could not report this node as down; the servers will detect it automatically", "error", err)
	}
	return err == nil
}

// Left reports whether this agent has left the cluster.
func (a *Agent) Left() bool {
	select {
	case <-a.left:
		return true
	default:
		return false
	}
}

// Vacate stops the helpers that normally outlive the agent to keep tasks running. If tasks remain, it does nothing and
// returns false. Call it between Run and Close.
func (a *Agent) Vacate(ctx context.Context) (vacant bool, err error) {
	if a.client == nil {
		return true, nil
	}
	return a.client.Vacate(ctx)
}

// HasJobs reports whether this server knows of a running or pending job.
func (a *Agent) HasJobs() bool {
	if a.server == nil {
		return false
	}
	snap := a.server.Store().Snapshot()
	for j := range snap.Jobs() {
		if snap.JobStatus(j) != state.JobStatusDead {
			return true
		}
	}
	return false
}

// awaitLeaving returns errLeft once the agent has left the cluster.
func (a *Agent) awaitLeaving(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-a.left:
		return errLeft
	}
}

// notifyReady calls Options.Ready once the API responds, then blocks until ctx is canceled.
func (a *Agent) notifyReady(ctx context.Context) error {
	for a.opts.Ready != nil && ctx.Err() == nil {
		if _, err := a.peers.To(a.addrs.peer).Ping(ctx); err == nil {
			a.opts.Ready()
			break
		}
		_ = pause.For(ctx, 20*time.Millisecond) // the loop condition checks ctx
	}
	<-ctx.Done()
	return ctx.Err()
}
