package dirvolume

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// dirCheckInterval is the time between two checks of all directory volumes.
const dirCheckInterval = 15 * time.Second

// CheckDirectories records which directory volumes have disappeared from their nodes, which have other copies since a
// restore, and how large they are, until ctx is canceled.
func (c *Controller) CheckDirectories(ctx context.Context) error {
	for round := 0; ; round++ {
		if err := pause.For(ctx, dirCheckInterval); err != nil {
			return err
		}

		if err := c.findOtherCopies(ctx); err != nil {
			return err
		}

		snap := c.Store.Snapshot()
		var g errgroup.Group
		g.SetLimit(maxVolumeOps)
		for v := range snap.Volumes() {
			n := snap.Node(v.NodeID)
			if checksDirs(n) && v.Pool == nil && v.Dir != "" {
				g.Go(func() error { return c.checkVolumeDir(ctx, snap, v, n) })
			}
		}
		if err := g.Wait(); err != nil {
			return err
		}

		if err := c.updateDirectorySizes(ctx, round%checksPerMeasurement == 0); err != nil {
			return err
		}
	}
}

// checksDirs reports whether a node can be asked. An agent that is too old would create a missing directory.
func checksDirs(n *state.Node) bool {
	return n != nil && n.Status == state.NodeStatusReady && n.Level >= feature.MinLevel
}

func (c *Controller) checkVolumeDir(ctx context.Context, snap *state.Snapshot, v *state.Volume, n *state.Node) error {
	order := &api.VolumeOrder{Name: v.Key(), Dir: v.Dir, Check: true, Confirm: v.Chosen}
	// A check can overlap with a deletion, so only a directory that is known to be missing leaves the trash.
	order.Undelete = v.Missing && !v.Deleted && n.Level >= feature.UndoDelete

	reqCtx, cancel := context.WithTimeout(ctx, volumeRequestTimeout)
	defer cancel()
	found, err := c.Node(n.PeerAddr).TendVolume(reqCtx, order)
	if err != nil { // an unreachable node is a problem already
		return ctx.Err()
	}

	missing := found.Path == ""
	sent := found.Sent && found.SentIn < snap.Generation()
	if missing == v.Missing && sent == v.Sent {
		return nil
	}
	note := state.NoteVolumeDir{Term: c.Term, Key: v.Key(), Dir: v.Dir, Missing: missing, Sent: sent,
		Time: c.Now()}
	if err := c.Commit(ctx, note); err != nil {
		return fmt.Errorf("store the status of volume %s: %w", v.Key(), err)
	}
	return nil
}

// findOtherCopies updates Volume.OtherCopies and VolumeOwner.Unlisted in a cluster that has been restored. A node may
// return at any time.
func (c *Controller) findOtherCopies(ctx context.Context) error {
	snap := c.Store.Snapshot()
	directories := slices.DeleteFunc(slices.Collect(snap.Volumes()), func(v *state.Volume) bool {
		return v.Deleted || v.Type() != state.VolumeTypeCreated
	})
	unlisted := slices.DeleteFunc(slices.Collect(snap.VolumeOwners()), func(o *state.VolumeOwner) bool {
		return snap.Volume(o.Key) != nil
	})
	if snap.Generation() == 0 || len(directories)+len(unlisted) == 0 {
		return nil
	}

	var g errgroup.Group
	g.SetLimit(maxVolumeOps)
	for n := range snap.PresentNodes() {
		if checksDirs(n) && !snap.AwaitsNode(n.ID) {
			g.Go(func() error { return c.findOtherCopiesOn(ctx, n, directories, unlisted) })
		}
	}
	return g.Wait()
}

func (c *Controller) findOtherCopiesOn(ctx context.Context, n *state.Node, volumes []*state.Volume,
	unlisted []*state.VolumeOwner) error {
	reqCtx, cancel := context.WithTimeout(ctx, volumeRequestTimeout)
	defer cancel()
	found, err := c.Node(n.PeerAddr).TendVolume(reqCtx, &api.VolumeOrder{Check: true})
	if err != nil { // an unreachable node is a problem already
		return ctx.Err()
	}

	for _, v := range volumes {
		note, changed := v.NoteCopy(n.ID, found.PathOf(v.Key()))
		if !changed {
			continue
		}

		note.Term, note.Time = c.Term, c.Now()
		if err := c.Commit(ctx, note); err != nil {
			return fmt.Errorf("store a copy of volume %s: %w", v.Key(), err)
		}
	}

	for _, o := range unlisted {
		note, changed := o.NoteUnlisted(n.ID, found.PathOf(o.Key))
		if !changed {
			continue
		}

		note.Term, note.Time = c.Term, c.Now()
		if err := c.Commit(ctx, note); err != nil {
			return fmt.Errorf("store a copy of volume %s: %w", o.Key, err)
		}
	}
	return nil
}
