package dirvolume

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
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

// Controller makes nodes perform the pending operations in the volume rows. It keeps only retry counts in memory,
// so a new leader continues from the rows. Set all its exported fields before calling its methods.
type Controller struct {
	Store  *state.Store
	Term   uint64
	Now    func() int64 // cluster time
	Commit func(context.Context, state.Command) error
	// Node returns a client for the agent at a peer address.
	Node func(addr string) *api.Client
	// NoteDeleted records that a node has kept the data of a deleted volume.
	NoteDeleted func(nodeID string, kept api.DeletedCopy, date int64)
	Log         hclog.Logger

	mu       sync.Mutex
	failures map[string]int // interrupted copies by directory
}

// countFailure increments and returns the number of interrupted copies into dir.
func (c *Controller) countFailure(dir string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures[dir]++
	return c.failures[dir]
}

// Run performs the pending operations until ctx is canceled.
func (c *Controller) Run(ctx context.Context) error {
	c.failures = map[string]int{}
	for {
		changed := c.Store.Watch(state.KeyVolumes(), state.KeyNodes())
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
func (c *Controller) round(ctx context.Context) (busy bool, err error) {
	snap := c.Store.Snapshot()
	var g errgroup.Group
	g.SetLimit(maxVolumeOps)
	for v := range snap.Volumes() {
		busy = busy || (v.Copy != nil && snap.MayHaveMoved(v.Key())) // no watch fires when that ends
		for _, op := range pendingOps(snap, v) {
			busy = true
			g.Go(func() error { return c.perform(ctx, op) })
		}
	}
	return busy, g.Wait()
}

// pendingOp is a request to a node, or a result that is known without one.
type pendingOp struct {
	addr   string
	nodeID string // set for a removal
	order  api.VolumeOrder
	result *state.TendVolume
	// retried is set for a creation whose failure is already stored. It continues because allocations wait for it.
	retried bool
}

// pendingOps returns the pending operations of a volume. Operations on an offline node wait for it, except that a
// copy fails and leaves the volume where it is.
func pendingOps(snap *state.Snapshot, v *state.Volume) (out []pendingOp) {
	if c := v.Copy; c != nil {
		op := pendingOp{order: api.VolumeOrder{Name: v.Key(), Dir: c.Dir, Mode: v.Mode, UID: v.UID, GID: v.GID}}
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
		case to == nil || (v.NodeID != "" && to.Status == state.NodeStatusDown):
			op.result = &state.TendVolume{Problem: "the destination node is down"}
			out = append(out, op)
		}
	}
	for _, old := range v.Old {
		op := pendingOp{order: api.VolumeOrder{Name: v.Key(), Dir: old.Dir, Remove: true, Named: old.Named()}}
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

// perform carries out an operation and commits any progress.
func (c *Controller) perform(ctx context.Context, op pendingOp) error {
	update := op.result
	if update == nil {
		reqCtx, cancel := context.WithTimeout(ctx, volumeRequestTimeout)
		defer cancel()
		work, err := c.Node(op.addr).TendVolume(reqCtx, &op.order)
		condition.ObserveVolume(ctx, op.order.Name, "reach its node", err)
		if err != nil {
			c.Log.Debug("volume request failed", "volume", op.order.Name, "node", op.addr, "error", err)
			return ctx.Err()
		}
		if op.order.Remove && (work.Done || work.Problem != "") {
			condition.ObserveVolume(ctx, op.order.Name, "remove its data", condition.Failure(work.Problem))
		}
		if work.Kept != nil { // a user may undo the deletion before the node's next report
			c.NoteDeleted(op.nodeID, *work.Kept, c.Store.Snapshot().Date(c.Now()))
		}
		if update = c.statusUpdate(&op.order, work); update == nil {
			return nil
		}
	}
	if update.Problem != "" && op.retried {
		return nil
	}

	update.Term, update.Time = c.Term, c.Now()
	update.Name, update.Dir = op.order.Name, op.order.Dir
	if err := c.Commit(ctx, *update); err != nil {
		return fmt.Errorf("store the status of volume %s: %w", update.Name, err)
	}
	return nil
}

// statusUpdate converts a node's response into a command, or returns nil if there is nothing to record.
func (c *Controller) statusUpdate(order *api.VolumeOrder, work *api.VolumeWork) *state.TendVolume {
	switch {
	case order.Remove && work.Done:
		return &state.TendVolume{Gone: true}
	case order.Remove:
		if work.Problem != "" {
			c.Log.Warn("cannot remove a volume's data", "volume", order.Name, "dir", order.Dir, "error", work.Problem)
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
