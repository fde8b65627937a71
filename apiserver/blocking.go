package apiserver

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// watchFor specifies what a blocking query waits for: the keys that wake it, and a function that reports whether its
// result has changed since an index. changed may return false positives, but no false negatives.
type watchFor struct {
	keys    []state.Key
	changed func(snap *state.Snapshot, since uint64) bool
}

// snapshot returns the state from which to serve a read. Blocking queries and lists wait here.
func (c *call) snapshot(watch func(c *call) watchFor) (*state.Snapshot, error) {
	snap, err := c.awaitChange(watch)
	if err != nil || c.rt.Stream {
		return snap, err
	}
	return snap, c.awaitTurn()
}

func (c *call) awaitChange(watch func(c *call) watchFor) (*state.Snapshot, error) {
	if c.opts.consistent {
		if err := c.s.b.Cluster.VerifyLeader(c.ctx); err != nil {
			return nil, err
		}
	}
	st := c.s.b.State
	if c.opts.index == 0 || watch == nil {
		return st.Snapshot(), nil
	}
	slot := c.sender.slot(c.s.watchers, c.s.b.Limits.MaxWatchers)
	if err := slot.Grow(c.ctx, 1, 0); err != nil {
		return nil, c.sender.refuse(c.ctx, "blocking queries", err)
	}
	defer slot.Release()
	ctx, cancel := context.WithCancelCause(c.ctx)
	defer cancel(nil)
	if !c.opts.stale { // a deposed leader would keep its clients waiting
		pending := c.s.hops.add(c.s.self().PeerAddr, c.s.self().NodeID, cancel)
		defer c.s.hops.remove(pending)
	}
	snap, err := c.catchUpAndWait(ctx, st, watch(c))
	if errors.Is(err, errLeaderMoved) {
		return nil, api.ErrNotLeader
	}
	if err != nil {
		return nil, err
	}
	if !c.opts.stale && !c.s.b.Cluster.IsLeader() {
		return nil, api.ErrNotLeader // leadership was lost during the wait
	}
	return snap, nil
}

func (c *call) catchUpAndWait(ctx context.Context, st State, watch watchFor) (*state.Snapshot, error) {
	if err := c.catchUp(ctx, st); err != nil {
		return nil, err
	}
	return c.await(ctx, st, watch)
}

// catchUp waits until this server has applied the requested index. The caller has already seen that state and must not
// get an older one.
func (c *call) catchUp(ctx context.Context, st State) error {
	deadline := time.NewTimer(min(c.waitLeft(), c.s.b.Limits.LeaderWait))
	defer deadline.Stop()
	for {
		w := st.Watch(state.KeyIndex())
		if st.Snapshot().Index() >= c.opts.index {
			w.Stop()
			return nil
		}
		select {
		case <-w.C():
			continue
		case <-deadline.C:
			w.Stop()
			return api.NewError(api.CodeBehind, "try again, or read without index",
				"this server is at index %d and has not reached index %d yet", st.Snapshot().Index(), c.opts.index)
		case <-ctx.Done():
			w.Stop()
			return context.Cause(ctx)
		case <-c.s.shutdownCtx.Done():
			w.Stop()
			return errStopping()
		}
	}
}

// await blocks until the watched data changes or the wait times out, and returns the latest state.
func (c *call) await(ctx context.Context, st State, watch watchFor) (*state.Snapshot, error) {
	deadline := time.NewTimer(c.waitLeft())
	defer deadline.Stop()
	for {
		w := st.Watch(watch.keys...)
		snap := st.Snapshot()
		if snap.Index() > c.opts.index && (c.opts.index < snap.DirtyFloor() || watch.changed(snap, c.opts.index)) {
			w.Stop()
			return snap, nil
		}
		select {
		case <-w.C():
			continue
		case <-deadline.C:
			w.Stop()
			return st.Snapshot(), nil
		case <-ctx.Done():
			w.Stop()
			return nil, context.Cause(ctx)
		case <-c.s.shutdownCtx.Done():
			w.Stop()
			return nil, errStopping()
		}
	}
}

func errStopping() *api.Error {
	return api.NewError(api.CodeUnavailable, "use another agent", "this agent is stopping")
}

// jobChanged reports whether a job, its allocations or their nodes have changed.
func jobChanged(snap *state.Snapshot, since uint64, key state.JobKey) bool {
	return snap.JobChangedSince(key.Namespace, key.ID, since)
}

// anyJobChanged reports whether any job in the namespace, which may be the wildcard, has changed.
func anyJobChanged(snap *state.Snapshot, since uint64, namespace string) bool {
	for k := range snap.JobsDirtySince(since) {
		if namespace == api.AllNamespaces || k.Namespace == namespace {
			return true
		}
	}
	return false
}

// nodeChanged reports whether a node or its allocations have changed.
func nodeChanged(snap *state.Snapshot, since uint64, id string) bool {
	return snap.NodeChangedSince(id, since)
}

func watchJobs(c *call) watchFor {
	return watchFor{
		keys: []state.Key{state.KeyJobs(), state.KeyAllocs(), state.KeyNodes()},
		changed: func(snap *state.Snapshot, since uint64) bool {
			return anyJobChanged(snap, since, c.opts.namespace)
		},
	}
}

func watchJob(c *call) watchFor {
	ns, id := c.opts.namespace, c.id()
	return watchFor{
		keys: []state.Key{state.KeyJob(ns, id), state.KeyJobAllocs(ns, id), state.KeyNodes()},
		changed: func(snap *state.Snapshot, since uint64) bool {
			return jobChanged(snap, since, state.JobKey{Namespace: ns, ID: id}) ||
				snap.ReleaseChangedSince(ns, id, since)
		},
	}
}

// watchJobAndRuns is like watchJob, but includes the runs that the summary of a job describes.
func watchJobAndRuns(c *call) watchFor {
	ns, id := c.opts.namespace, c.id()
	if j := c.s.b.State.Snapshot().Job(ns, id); j == nil || !j.StartsRuns() {
		return watchJob(c)
	}

	return watchFor{
		keys: watchJobs(c).keys,
		changed: func(snap *state.Snapshot, since uint64) bool {
			for k := range snap.JobsDirtySince(since) {
				if k.Namespace == ns && (k.ID == id || strings.HasPrefix(k.ID, id+"/")) {
					return true
				}
			}
			return snap.ReleaseChangedSince(ns, id, since)
		},
	}
}

func watchNodes(*call) watchFor {
	return watchFor{
		keys: []state.Key{state.KeyNodes(), state.KeyAllocs()},
		changed: func(snap *state.Snapshot, since uint64) bool {
			for range snap.NodesDirtySince(since) {
				return true
			}
			return false
		},
	}
}

func watchNode(c *call) watchFor {
	id := c.id()
	return watchFor{
		keys: []state.Key{state.KeyNode(id), state.KeyNodeAllocs(id)},
		changed: func(snap *state.Snapshot, since uint64) bool {
			return nodeChanged(snap, since, id)
		},
	}
}

func watchAllocs(c *call) watchFor { return watchJobs(c) }

func watchAlloc(c *call) watchFor {
	id := c.id()
	keys := []state.Key{state.KeyAlloc(id)}
	if a := c.s.b.State.Snapshot().Alloc(id); a != nil {
		// the node's status determines whether the allocation is lost or unknown
		keys = append(keys, state.KeyNode(a.NodeID))
	}
	return watchFor{
		keys: keys,
		changed: func(snap *state.Snapshot, since uint64) bool {
			a := snap.Alloc(id)
			if a == nil || a.ModifyIndex > since {
				return true
			}
			n := snap.Node(a.NodeID)
			return n == nil || n.ModifyIndex > since
		},
	}
}
