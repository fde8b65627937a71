package server

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// dirCheckInterval is the time between two checks of all directory volumes.
const dirCheckInterval = 15 * time.Second

// checkVolumeDirs records which directory volumes have disappeared from their nodes, until ctx is canceled.
func (t *term) checkVolumeDirs(ctx context.Context) error {
	for {
		if err := pause.For(ctx, dirCheckInterval); err != nil {
			return err
		}

		snap := t.s.store.Snapshot()
		var g errgroup.Group
		g.SetLimit(maxVolumeOps)
		for v := range snap.Volumes() {
			n := snap.Node(v.NodeID)
			canCheck := n != nil && n.Status == state.NodeStatusReady &&
				min(n.Level, snap.Level()) >= feature.VolumeDirChecks
			if canCheck && v.Pool == nil && v.Dir != "" {
				g.Go(func() error { return t.checkVolumeDir(ctx, v, n) })
			}
		}
		if err := g.Wait(); err != nil {
			return err
		}
	}
}

func (t *term) checkVolumeDir(ctx context.Context, v *state.Volume, n *state.Node) error {
	reqCtx, cancel := context.WithTimeout(ctx, volumeRequestTimeout)
	defer cancel()
	found, err := t.s.peers.To(n.PeerAddr).TendVolume(reqCtx, &api.VolumeOrder{Name: v.Key(), Dir: v.Dir, Check: true})
	if err != nil { // an unreachable node is a problem already
		return ctx.Err()
	}

	missing := found.Path == ""
	if missing == v.Missing {
		return nil
	}
	note := state.NoteVolumeDir{Term: t.number, Key: v.Key(), Dir: v.Dir, Missing: missing, Time: t.clock.Now()}
	if _, _, err := t.s.commit(ctx, note); err != nil {
		return fmt.Errorf("store the status of volume %s: %w", v.Key(), err)
	}
	return nil
}
