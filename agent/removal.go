package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// removalCheckInterval is how often an agent checks whether it or another node was removed.
	removalCheckInterval = time.Second
	// retireTimeout limits how long a removed agent waits for its tasks to stop and for the removal to complete.
	retireTimeout = 5 * time.Minute
	// removalPollTimeout is how long after a request for its removal status an agent expects the next one.
	removalPollTimeout = 20 * time.Second
)

// ownRemoval tracks the status of this agent's removal. When `drover node remove` talks to the agent that it is
// removing, only that agent can report the result, so the agent keeps running until the result has been read.
type ownRemoval struct {
	mu       sync.Mutex
	status   api.RemovalStatus
	readAt   time.Time
	reported bool // the final status has been read
}

func (r *ownRemoval) get() api.RemovalStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.status
}

func (r *ownRemoval) set(status api.RemovalStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status = status
}

// read is like get, but records that a client is polling the status.
func (r *ownRemoval) read() api.RemovalStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.readAt = time.Now()
	r.reported = r.status.Removed && r.status.Pending == ""
	return r.status
}

// awaited reports whether a client is waiting for the result.
func (r *ownRemoval) awaited() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.reported && time.Since(r.readAt) < removalPollTimeout
}

// Removed reports whether this agent has learned that an operator removed it from its cluster. Run then stops the
// node's tasks and returns nil: a service manager must not restart the agent.
func (a *Agent) Removed() bool { return a.removal.get().Removed }

// RemovalAdvice returns the next steps for the operator of a removed node.
func (a *Agent) RemovalAdvice() string {
	rejoin := "run `drover invite` on a server, then run the printed command on this machine"
	if !a.Secured() {
		rejoin = "start the agent with an empty data directory"
	}
	return "To remove Drover from this machine, run `drover uninstall`. To join again, " + rejoin + "."
}

// queryRemoved asks the leader which of the given nodes were removed. A server cannot rely on its local state, which
// stops updating when it is removed from Raft and, during log replay, may contain a removal that was later undone.
func (a *Agent) queryRemoved(ctx context.Context, ids ...string) (map[string]api.RemovalStatus, error) {
	addrs := a.serverAddrs()
	if a.server != nil {
		// A removed server cannot gossip, and the one that created the cluster has no join address either.
		for _, peer := range a.server.RaftPeers() {
			if !slices.Contains(addrs, peer.Address) {
				addrs = append(addrs, peer.Address)
			}
		}
	}
	others := slices.DeleteFunc(addrs, func(addr string) bool { return addr == a.addrs.peer })
	var got *api.RemovedResponse
	err := a.peers.EachOf(ctx, others, serverQueryTimeout, func(ctx context.Context, peer *api.Client) (err error) {
		got, err = peer.RemovedNodes(ctx, &api.RemovedRequest{NodeIDs: ids})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("query removed nodes: %w", err)
	}
	return got.Nodes, nil
}

// checkRemoved reports whether this node was removed and records the status.
func (a *Agent) checkRemoved(ctx context.Context) (bool, error) {
	nodes, err := a.queryRemoved(ctx, a.self.id.NodeID)
	if errors.Is(err, api.ErrForbidden) || a.IsLeader() {
		return false, nil
	}
	status, removed := nodes[a.self.id.NodeID]
	if removed {
		a.removal.set(status)
	}
	return removed, err
}

// watchRemoval stops the agent once it has been removed. A client checks when the servers reject it, and a server
// checks while it has no leader.
func (a *Agent) watchRemoval(ctx context.Context) error {
	for !a.Removed() || !a.leaving.TryLock() {
		if err := pause.Aligned(ctx, removalCheckInterval); err != nil {
			return err
		}
		if a.server == nil || !a.server.MayBeRemoved() {
			continue
		}
		if _, err := a.checkRemoved(ctx); err != nil {
			a.log.Trace("cannot determine whether this server was removed", "error", err)
		}
	}
	a.log.Warn("this node was removed from its cluster: stopping its tasks and the agent. " + a.RemovalAdvice())
	a.retire(ctx)
	close(a.left)
	return nil
}

// retire stops the node's tasks, which the cluster has already replaced.
func (a *Agent) retire(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, retireTimeout)
	defer cancel()
	if a.opts.Ready != nil {
		a.opts.Ready() // systemd restarts a service that exits before it was ready
	}
	if a.client != nil {
		a.client.StopPolling()
		a.client.StopAll()
	}
	if err := a.members.leave(); err != nil {
		a.log.Debug("could not notify every agent that this agent is leaving", "error", err)
	}
	for done := false; !done && ctx.Err() == nil; {
		done = (a.client == nil || a.client.StopAll() == 0) && !a.removal.awaited()
		if !done && a.removal.get().Pending != "" {
			_, _ = a.checkRemoved(ctx) // retried in the next iteration
		}
		_ = pause.For(ctx, removalCheckInterval/4) // the loop condition checks ctx
	}
}

// forgetRemoved drops removed nodes from gossip's list of failed members, where they would otherwise stay for a day.
func (a *Agent) forgetRemoved(ctx context.Context) error {
	var checked []string
	var checkedIndex uint64
	for pause.Aligned(ctx, removalCheckInterval) == nil {
		index := a.removalsIndex()
		if index == 0 {
			continue
		}
		var failed []string
		for _, m := range a.members.all() {
			if m.Status != gossip.Alive {
				failed = append(failed, m.ID)
			}
		}
		if len(failed) == 0 || index == checkedIndex && slices.Equal(failed, checked) {
			continue
		}
		removed, err := a.removedAmong(ctx, failed)
		if err != nil {
			a.log.Debug("cannot determine which failed members were removed", "error", err)
			continue
		}
		checked = slices.DeleteFunc(failed, func(id string) bool {
			return removed(id) && a.members.forget(id)
		})
		checkedIndex = index
	}
	return ctx.Err()
}

// removalsIndex returns a number that changes whenever a node is removed, or 0 if none has been.
func (a *Agent) removalsIndex() uint64 {
	if a.server != nil {
		return a.server.Store().Snapshot().RemovalsIndex()
	}
	return a.client.Removals()
}

// removedAmong returns a function that reports whether one of the given nodes was removed.
func (a *Agent) removedAmong(ctx context.Context, ids []string) (func(id string) bool, error) {
	if a.server != nil {
		return a.hasTombstone, nil
	}
	nodes, err := a.queryRemoved(ctx, ids...)
	return func(id string) bool { return nodes[id].Removed }, err
}

// hasTombstone reports whether this server knows that another node was removed.
func (a *Agent) hasTombstone(id string) bool {
	return a.server != nil && id != a.self.id.NodeID && a.server.Store().Snapshot().RemovedNode(id) != nil
}
