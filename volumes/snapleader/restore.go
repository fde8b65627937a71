package snapleader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/volumes/snaprestore"
)

const (
	// pollInterval is the delay between two looks at a restore that waits for allocations or preparations.
	pollInterval = 100 * time.Millisecond
	// quietFailures is how many attempts may fail without a record. A node often lags behind by a moment.
	quietFailures = 3
)

// Restorer carries out the restores during one term. Set all its fields before calling Run.
type Restorer struct {
	Store *state.Store
	Term  uint64
	Now   func() int64 // cluster time
	// Commit proposes a command. An error ends Run.
	Commit func(context.Context, state.Command) error
	// Node returns a client for the agent at a peer address.
	Node func(addr string) *api.Client
}

// Run follows every restore in progress until ctx is canceled. A slow node delays only its own restores.
func (c *Restorer) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	var following sync.Map
	for ctx.Err() == nil {
		changed := c.Store.Watch(state.KeyVolumes(), state.KeyMeta())
		for _, r := range c.Store.Snapshot().ActiveSnapshotRestores() {
			if _, known := following.LoadOrStore(r.CreateIndex, true); !known {
				g.Go(func() error {
					defer following.Delete(r.CreateIndex)
					return c.follow(ctx, r.Volumes[0].Volume, r.CreateIndex)
				})
			}
		}

		select {
		case <-ctx.Done():
		case <-changed.C():
		}
		changed.Stop()
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// follow takes the steps of one restore until it has ended.
func (c *Restorer) follow(ctx context.Context, key string, id uint64) error {
	backoff := pause.Backoff{Initial: pollInterval, Max: 5 * time.Second}
	for failures := 0; ; {
		snap := c.Store.Snapshot()
		r := snap.RestoreOf(key)
		if r == nil || r.CreateIndex != id {
			return nil
		}

		stepCtx, cancel := context.WithCancel(ctx)
		go c.cancelIfObsolete(stepCtx, cancel, snap, r) // ends with stepCtx
		next, err := c.step(stepCtx, snap, r)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}

		delay := pollInterval
		if err != nil {
			next, delay, failures = failure(r, err), backoff.Next(), failures+1
		} else if next.Phase != "" {
			delay, failures = 0, 0
			backoff.Reset()
		}

		isNews := next.Problem != r.Problem && (err == nil || failures > quietFailures)
		if next.Phase != "" || isNews {
			next.Term, next.Time, next.Phase = c.Term, c.Now(), cmp.Or(next.Phase, r.Phase)
			next.CreateIndex, next.ModifyIndex = r.CreateIndex, r.ModifyIndex
			if err := c.Commit(ctx, next); err != nil {
				return fmt.Errorf("record the restore of volume %s: %w", key, err)
			}
		}
		if err := pause.For(ctx, delay); err != nil {
			return err
		}
	}
}

// cancelIfObsolete ends a step that may be waiting for a dead node, once the restore has ended or a volume has lost the
// primary that it had in snap.
func (c *Restorer) cancelIfObsolete(ctx context.Context, cancel func(), snap *state.Snapshot,
	r *state.SnapshotRestore) {
	defer cancel()
	for pause.For(ctx, time.Second) == nil {
		now := c.Store.Snapshot()
		lost := func(restored state.RestoredSnapshot) bool {
			was, is := snap.Volume(restored.Volume), now.Volume(restored.Volume)
			return was == nil || is == nil || was.NodeID != is.NodeID
		}
		if now.RestoreOf(r.Volumes[0].Volume) != r || slices.ContainsFunc(r.Volumes, lost) ||
			c.checkPrimaries(now, r) != nil {
			return
		}
	}
}

// checkPrimaries returns why the primary node of one of the volumes cannot take part.
func (c *Restorer) checkPrimaries(snap *state.Snapshot, r *state.SnapshotRestore) error {
	for _, v := range r.Volumes {
		if _, _, err := c.primary(snap, r, v); err != nil {
			return err
		}
	}
	return nil
}

// failure returns the command that records an error. A restore that cannot succeed is canceled if it has replaced
// nothing, so that its jobs return.
func failure(r *state.SnapshotRestore, err error) state.AdvanceSnapshotRestore {
	next := state.AdvanceSnapshotRestore{Problem: err.Error()}
	refusal, _ := errors.AsType[*api.Error](err)
	touched := slices.ContainsFunc(r.Volumes, func(v state.RestoredSnapshot) bool { return v.RestoredIn != 0 })
	if refusal != nil && refusal.Cause == cause.Unrestorable && !touched {
		next.Phase, next.Untouched = state.RestoreCanceled, true
	}
	return next
}

// step does the next piece of work, and returns what to record. The phase is "" if the restore has to wait.
func (c *Restorer) step(ctx context.Context, snap *state.Snapshot,
	r *state.SnapshotRestore) (next state.AdvanceSnapshotRestore, err error) {
	unready, failed := preparations(snap, r)
	stopping := snap.StoppedByRestore(r)

	switch {
	case r.Generation != snap.Generation():
		next.Phase, next.Problem = state.RestoreCanceled, "the cluster's state was restored from a backup"
	case r.Phase == state.RestorePreparing && failed != nil:
		next.Phase = state.RestoreCanceled
		next.Problem = "the reverted version cannot start: " + status.DescribePreparation(snap, failed)
	case r.Phase == state.RestorePreparing && unready:
	case r.Phase == state.RestorePreparing:
		next.Phase, err = state.RestoreStopping, c.check(ctx, snap, r)
	case slices.ContainsFunc(stopping, (*state.Alloc).IsToRun): // a plan from before the stop has placed it
		next.Phase = r.Phase
	case len(stopping) > 0:
		err = c.checkPrimaries(snap, r)
	case r.Phase == state.RestoreStopping && snaprestore.Acknowledged(snap, r) != "":
		next.Phase, next.Problem = state.RestoreCanceled, snaprestore.Acknowledged(snap, r)
	case r.Phase == state.RestoreStopping:
		next.Phase, err = state.RestoreReplacing, c.check(ctx, snap, r)
	default:
		return c.replaceNext(ctx, snap, r)
	}
	return next, err
}

// preparations reports whether a node is still fetching what a reverted job needs, and returns one that has failed.
func preparations(snap *state.Snapshot, r *state.SnapshotRestore) (unready bool, failed *state.Preparation) {
	for _, job := range r.Jobs {
		j := snap.Job(job.Namespace, job.ID)
		if j == nil {
			continue
		}
		for _, p := range snap.Preparations(j) {
			n := snap.Node(p.NodeID)
			if p.JobVersion != j.Version || n == nil || n.Status == state.NodeStatusDown {
				continue
			}
			unready = unready || !p.Status.Ready
			if p.Status.Failed {
				failed = p
			}
		}
	}
	return unready, failed
}

// check has the nodes confirm that they have the snapshots, and the space to keep the current contents.
func (c *Restorer) check(ctx context.Context, snap *state.Snapshot, r *state.SnapshotRestore) error {
	var earlier []string
	for _, v := range r.Volumes {
		node, req, err := c.primary(snap, r, v)
		if err != nil {
			return err
		}

		req.Action, req.With = api.VolumeCheckRestore, strings.Join(earlier, " ")
		if _, err := node.NodeVolumeSnapshots(ctx, req); err != nil {
			return describe(snap, v, err)
		}
		earlier = append(earlier, v.PoolID)
	}
	return nil
}

// replaceNext restores the first volume that its current primary has not restored.
func (c *Restorer) replaceNext(ctx context.Context, snap *state.Snapshot,
	r *state.SnapshotRestore) (next state.AdvanceSnapshotRestore, err error) {
	i := slices.IndexFunc(r.Volumes, func(v state.RestoredSnapshot) bool { return !snap.IsRestored(v) })
	if i < 0 {
		return state.AdvanceSnapshotRestore{Phase: state.RestoreDone}, nil
	}

	v := r.Volumes[i]
	node, req, err := c.primary(snap, r, v)
	if err != nil {
		return next, err
	}
	req.Action = api.VolumeRestoreSnapshot
	if req.Snapshot != "" {
		_, err = node.NodeVolumeSnapshots(ctx, req)
	} else {
		err = c.copyFromNode(ctx, snap, v, node, req)
	}
	if err != nil {
		return next, describe(snap, v, err)
	}

	req.Action = api.VolumeListSnapshots
	list, err := node.NodeVolumeSnapshots(ctx, req)
	if err != nil {
		return next, describe(snap, v, err)
	}
	v.RestoredIn = req.Generation
	for _, s := range list.Snapshots {
		if s.Name == r.KeepAs {
			v.KeptID, v.KeptTime = s.ID, s.Time
		}
	}

	next.Phase, next.Volumes = r.Phase, slices.Clone(r.Volumes)
	next.Volumes[i] = v
	return next, nil
}

// copyFromNode restores a snapshot that the primary lacks, by importing an export of it.
func (c *Restorer) copyFromNode(ctx context.Context, snap *state.Snapshot, v state.RestoredSnapshot,
	primary *api.Client, req *api.VolumeDataRequest) error {
	from := snap.Node(v.FromNode)
	if from == nil || from.Status != state.NodeStatusReady {
		return fmt.Errorf("the node that has snapshot %q is not ready", v.Name)
	}

	archive, err := c.Node(from.PeerAddr).NodeExportVolume(ctx,
		&api.VolumeDataRequest{Key: v.Volume, PoolID: v.PoolID, Generation: req.Generation, Snapshot: v.Name})
	if err != nil {
		return fmt.Errorf("read the snapshot from node %s: %w", from.Name, err)
	}
	defer archive.Close() // read-only
	_, err = primary.NodeImportVolume(ctx, req, archive)
	return err
}

// primary returns the primary node of a volume, and a request for it. That names no snapshot if another node has it.
func (c *Restorer) primary(snap *state.Snapshot, r *state.SnapshotRestore,
	restored state.RestoredSnapshot) (*api.Client, *api.VolumeDataRequest, error) {
	v := snap.Volume(restored.Volume)
	if v == nil || v.Pool == nil {
		return nil, nil, fmt.Errorf("volume %s no longer exists", restored.Volume)
	}

	if err := snaprestore.CheckPrimary(snap, v); err != nil {
		return nil, nil, err
	}

	n := snap.Node(v.NodeID)
	req := &api.VolumeDataRequest{Key: v.Key(), PoolID: restored.PoolID, Generation: v.Pool.Generation,
		KeepAs: r.KeepAs, Restore: r.CreateIndex}
	if cmp.Or(restored.FromNode, n.ID) == n.ID {
		req.Snapshot, req.SnapshotID = restored.Name, restored.ID
	}
	return c.Node(n.PeerAddr), req, nil
}

func describe(snap *state.Snapshot, restored state.RestoredSnapshot, err error) error {
	v := snap.Volume(restored.Volume)
	return fmt.Errorf("restore volume %s on node %s: %w", v.Name, snap.Node(v.NodeID).Name, err)
}
