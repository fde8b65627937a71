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
	// removalEvery is how often an agent looks for signs that it, or another one, was removed.
	removalEvery = time.Second
	// retireWithin bounds how long a removed agent waits for its tasks to stop and for the removal to complete.
	retireWithin = 5 * time.Minute
	// watchedFor is how long after a request for its removal status an agent expects the next one.
	watchedFor = 20 * time.Second
)

// ownRemoval is what an agent knows of its own removal. A `drover node remove` that uses the agent of the machine that
// it removes can learn the result only from that agent, which therefore stays until the result was read.
type ownRemoval struct {
	mu       sync.Mutex
	status   api.RemovalStatus
	readAt   time.Time
	reported bool // the complete removal was read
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

// read is get for a user.
func (r *ownRemoval) read() api.RemovalStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.readAt = time.Now()
	r.reported = r.status.Removed && r.status.Pending == ""
	return r.status
}

// awaited reports whether a user is waiting for the result.
func (r *ownRemoval) awaited() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.reported && time.Since(r.readAt) < watchedFor
}

// Removed reports whether this agent has learned that an operator removed it from its cluster. Run then stops the
// node's tasks and returns nil: a service manager must not restart the agent.
func (a *Agent) Removed() bool { return a.removal.get().Removed }

// RemovalAdvice says what to do with a machine that was removed.
func (a *Agent) RemovalAdvice() string {
	again := "run `drover invite` on a server, and here the command that it prints"
	if !a.Secured() {
		again = "start the agent with an empty data directory"
	}
	return "To remove Drover and its data from this machine, run `drover uninstall`. To join again, " + again + "."
}

// askRemoved asks the leader which of some machines were removed. This server's own state is no proof: it stops at
// the server's removal from Raft, and while the log is replayed it may hold a removal that was undone since.
func (a *Agent) askRemoved(ctx context.Context, ids ...string) (map[string]api.RemovalStatus, error) {
	others := slices.DeleteFunc(a.serverAddrs(), func(addr string) bool { return addr == a.addrs.peer })
	var got *api.RemovedResponse
	err := a.peers.EachOf(ctx, others, vouchWithin, func(ctx context.Context, peer *api.Client) (err error) {
		got, err = peer.RemovedNodes(ctx, &api.RemovedRequest{NodeIDs: ids})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("ask the servers which nodes were removed: %w", err)
	}
	return got.Nodes, nil
}

// checkRemoved asks whether this machine was removed, and notes it.
func (a *Agent) checkRemoved(ctx context.Context) (bool, error) {
	nodes, err := a.askRemoved(ctx, a.self.id.NodeID)
	if errors.Is(err, &api.Error{Code: api.CodeNoRoute}) || errors.Is(err, api.ErrForbidden) || a.IsLeader() {
		return false, nil // servers of level 3 do not say
	}
	status, removed := nodes[a.self.id.NodeID]
	if removed {
		a.removal.set(status)
	}
	return removed, err
}

// watchRemoval ends the agent once it was removed. A client asks when the servers refuse it, a server while it has no
// leader.
func (a *Agent) watchRemoval(ctx context.Context) error {
	for !a.Removed() || !a.leaving.TryLock() {
		if err := pause.For(ctx, removalEvery); err != nil {
			return err
		}
		if a.server == nil || !a.server.MayBeRemoved() {
			continue
		}
		if _, err := a.checkRemoved(ctx); err != nil {
			a.log.Trace("cannot tell whether this server was removed", "error", err)
		}
	}
	a.log.Warn("this node was removed from its cluster: stopping its tasks and the agent. " + a.RemovalAdvice())
	a.retire(ctx)
	close(a.left)
	return nil
}

// retire stops the node's tasks, which the cluster has replaced.
func (a *Agent) retire(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, retireWithin)
	defer cancel()
	if a.opts.Ready != nil {
		a.opts.Ready() // systemd restarts a service that exits before it was ready
	}
	if a.client != nil {
		a.client.StopPolling()
		a.client.StopAll()
	}
	if err := a.members.gossip.Leave(farewell); err != nil {
		a.log.Debug("not every agent was told that this one leaves", "error", err)
	}
	for done := false; !done && ctx.Err() == nil; {
		done = (a.client == nil || a.client.StopAll() == 0) && !a.removal.awaited()
		if !done && a.removal.get().Pending != "" {
			_, _ = a.checkRemoved(ctx) // asked again in the next pass
		}
		_ = pause.For(ctx, removalEvery/4) // ctx is looked at next
	}
}

// forgetRemoved drops removed machines from gossip's list of failed members, where they would stay for a day.
func (a *Agent) forgetRemoved(ctx context.Context) error {
	var asked []string
	var askedAt uint64
	for pause.For(ctx, removalEvery) == nil {
		at := a.removalsIndex()
		if at == 0 {
			continue
		}
		var gone []string
		for _, m := range a.members.gossip.Members() {
			if m.Status != gossip.Alive {
				gone = append(gone, m.ID)
			}
		}
		if len(gone) == 0 || at == askedAt && slices.Equal(gone, asked) {
			continue
		}
		removed, err := a.removedAmong(ctx, gone)
		if err != nil {
			a.log.Debug("cannot tell which failed members were removed", "error", err)
			continue
		}
		asked = slices.DeleteFunc(gone, func(id string) bool {
			return removed(id) && a.members.gossip.Forget(id)
		})
		askedAt = at
	}
	return ctx.Err()
}

// removalsIndex changes when a machine is removed; 0 while none was.
func (a *Agent) removalsIndex() uint64 {
	if a.server != nil {
		return a.server.Store().Snapshot().RemovalsIndex()
	}
	return a.client.Removals()
}

// removedAmong returns a function that tells which of some machines were removed.
func (a *Agent) removedAmong(ctx context.Context, ids []string) (func(id string) bool, error) {
	if a.server != nil {
		return a.hasTombstone, nil
	}
	nodes, err := a.askRemoved(ctx, ids...)
	return func(id string) bool { return nodes[id].Removed }, err
}

// hasTombstone reports whether this server knows that another machine was removed.
func (a *Agent) hasTombstone(id string) bool {
	return a.server != nil && id != a.self.id.NodeID && a.server.Store().Snapshot().RemovedNode(id) != nil
}
