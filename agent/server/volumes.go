package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	// volumePollInterval is the delay between requests to a node that is working on a volume, and after a failed
	// request.
	volumePollInterval = time.Second
	// volumeRequestTimeout limits one request to a node.
	volumeRequestTimeout = 10 * time.Second
	// maxCopyAttempts is how often an interrupted copy is started before it fails.
	maxCopyAttempts = 5
	// maxVolumeOps limits concurrent volume operations.
	maxVolumeOps = 64
)

// volumeController makes nodes perform the pending operations in the volume rows. It keeps only retry counts in memory,
// so a new leader continues from the rows.
type volumeController struct {
	*term
	mu       sync.Mutex
	failures map[string]int // interrupted copies by directory
}

// countFailure increments and returns the number of interrupted copies into dir.
func (c *volumeController) countFailure(dir string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures[dir]++
	return c.failures[dir]
}

// manageVolumes runs the volume controller until ctx is canceled.
func (t *term) manageVolumes(ctx context.Context) error {
	c := &volumeController{term: t, failures: map[string]int{}}
	for {
		changed := t.s.store.Watch(state.KeyVolumes(), state.KeyNodes())
		busy, err := c.round(ctx)
		if err == nil && busy {
			err = pause.For(ctx, volumePollInterval)
		} else if err == nil {
			select {
			case <-ctx.Done():
				err = ctx.Err()
			case <-changed.C():
			}
		}
		changed.Stop()
		if err != nil {
			return err
		}
	}
}

// round sends one request for each pending operation. busy is true if another round is needed.
func (c *volumeController) round(ctx context.Context) (busy bool, err error) {
	snap := c.s.store.Snapshot()
	var g errgroup.Group
	g.SetLimit(maxVolumeOps)
	for v := range snap.Volumes() {
		busy = busy || v.Copy != nil && snap.MayHaveMoved(v.Key()) // no watch fires when that ends
		for _, op := range pendingVolumeOps(snap, v) {
			busy = true
			g.Go(func() error { return c.run(ctx, op) })
		}
	}
	return busy, g.Wait()
}

// volumeOp is a request to a node, or a result that is known without one.
type volumeOp struct {
	addr   string
	nodeID string // set for a removal
	order  api.VolumeOrder
	result *state.TendVolume
	// retried is set for a creation whose failure is already stored. It continues because allocations wait for it.
	retried bool
}

// pendingVolumeOps returns the pending operations of a volume. Operations on an offline node wait for it, except that a
// copy fails and leaves the volume where it is.
func pendingVolumeOps(snap *state.Snapshot, v *state.Volume) (out []volumeOp) {
	if c := v.Copy; c != nil {
		op := volumeOp{order: api.VolumeOrder{Name: v.Key(), Dir: c.Dir, Mode: v.Mode, UID: v.UID, GID: v.GID}}
		op.order.Undelete = c.Undelete
		op.retried = v.NodeID == "" && v.Problem != "" && len(snap.VolumeUsers(v)) > 0
		to, from := snap.Node(c.NodeID), snap.Node(v.NodeID)
		if from != nil {
			op.order.FromAddr = from.PeerAddr
			op.order.FromDir = v.Dir
		}
		switch {
		case to != nil && to.Status == state.NodeStatusReady:
			op.addr = to.PeerAddr
			out = append(out, op)
		case snap.MayHaveMoved(v.Key()): // a failure would delete the copy, which may be the only one by now
		case to == nil || v.NodeID != "" && to.Status == state.NodeStatusDown:
			op.result = &state.TendVolume{Problem: "the destination node is down"}
			out = append(out, op)
		}
	}
	for _, old := range v.Old {
		op := volumeOp{order: api.VolumeOrder{Name: v.Key(), Dir: old.Dir, Remove: true, Named: old.Named()}}
		op.nodeID, op.order.Keep = old.NodeID, snap.DeletedVolume(v, old.NodeID, old.Dir)
		switch n := snap.Node(old.NodeID); {
		case n == nil:
			op.result = &state.TendVolume{Gone: true}
		case n.Status != state.NodeStatusReady:
			continue
		default:
			op.addr = n.PeerAddr
		}
		out = append(out, op)
	}
	return out
}

// run performs an operation and commits any progress.
func (c *volumeController) run(ctx context.Context, op volumeOp) error {
	update := op.result
	if update == nil {
		reqCtx, cancel := context.WithTimeout(ctx, volumeRequestTimeout)
		defer cancel()
		work, err := c.s.peers.To(op.addr).TendVolume(reqCtx, &op.order)
		condition.ObserveVolume(ctx, op.order.Name, "reach its node", err)
		if err != nil {
			c.log.Debug("volume request failed", "volume", op.order.Name, "node", op.addr, "error", err)
			return ctx.Err()
		}
		if op.order.Remove && (work.Done || work.Problem != "") {
			condition.ObserveVolume(ctx, op.order.Name, "remove its data", condition.Failure(work.Problem))
		}
		if work.Kept != nil { // a user may undo the deletion before the node's next report
			c.pools.NoteDeleted(op.nodeID, *work.Kept, c.s.store.Snapshot().Date(c.clock.Now()))
		}
		if update = c.statusUpdate(&op.order, work); update == nil {
			return nil
		}
	}
	if update.Problem != "" && op.retried {
		return nil
	}

	update.Term, update.Time = c.number, c.clock.Now()
	update.Name, update.Dir = op.order.Name, op.order.Dir
	if _, _, err := c.s.commit(ctx, *update); err != nil {
		return fmt.Errorf("store the status of volume %s: %w", update.Name, err)
	}
	return nil
}

// statusUpdate converts a node's response into a command, or returns nil if there is nothing to record.
func (c *volumeController) statusUpdate(order *api.VolumeOrder, work *api.VolumeWork) *state.TendVolume {
	switch {
	case order.Remove && work.Done:
		return &state.TendVolume{Gone: true}
	case order.Remove:
		if work.Problem != "" {
			c.log.Warn("cannot remove a volume's data", "volume", order.Name, "dir", order.Dir, "error", work.Problem)
		}
		return nil
	case work.Done:
		return &state.TendVolume{Path: work.Path, Capacity: work.Capacity}
	case work.Problem != "" && work.Again && c.countFailure(order.Dir) < maxCopyAttempts:
		return nil
	case work.Problem != "":
		return &state.TendVolume{Problem: work.Problem}
	case work.Total == 0:
		return nil
	}
	return &state.TendVolume{Copied: work.Copied, Total: work.Total}
}
