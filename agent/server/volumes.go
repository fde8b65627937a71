package server

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
	"github.com/drover-io/drover/volumes/csi/csileader"
	"github.com/drover-io/drover/volumes/dirvolume"
	"github.com/drover-io/drover/volumes/pool/poolleader"
	"github.com/drover-io/drover/volumes/snapleader"
)

// poolIdleFactor is the minimum pause after a scan of the pool volumes or their reports, as a multiple of its duration.
const poolIdleFactor = 10

// SyncPool records what a node has of its pool volumes, and returns its assignments once they have changed.
func (s *Server) SyncPool(ctx context.Context, req *api.PoolSyncRequest) (*api.PoolSyncResponse, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.NodeID); err != nil {
		return nil, err
	}
	snap := s.store.Snapshot()
	// A second machine with the node's ID must neither speak for its data nor get orders about it.
	if n := snap.Node(req.NodeID); n == nil || n.Removed() || n.Boot != req.Boot {
		return nil, api.NewError(api.CodeConflict, "register the node first", "node %.100s is not registered",
			req.NodeID)
	}
	t.pools.Record(snap, req, snap.Date(t.clock.Now()))
	timer := time.NewTimer(min(req.Wait, api.MaxPoolWait))
	defer timer.Stop()
	for expired := false; ; {
		changed := s.store.Watch(state.KeyVolumes(), state.KeyNodes())
		ceilingsChanged := t.pools.CeilingsChanged()
		resp := t.pools.Response(s.store.Snapshot(), req.NodeID)
		if expired || resp.Digest != req.Digest {
			changed.Stop()
			resp.Date = s.store.Snapshot().Date(t.clock.Now())
			return resp, nil
		}
		select {
		case <-changed.C():
		case <-ceilingsChanged:
		case <-timer.C:
			expired = true
		case <-t.done:
			err = api.ErrNotLeader
		case <-ctx.Done():
			err = ctx.Err()
		}
		changed.Stop()
		if err != nil {
			return nil, err
		}
	}
}

// storePoolReports commits the reports about pool volumes that matter, until ctx is canceled.
func (t *term) storePoolReports(ctx context.Context) error {
	for {
		changed := t.s.store.Watch(state.KeyVolumes()) // a move can make an earlier report matter
		start := time.Now()
		cmds := t.pools.Pending(t.s.store.Snapshot(), t.clock.Now(), false)
		took := time.Since(start)
		_, err := t.commitAll(ctx, cmds)
		if err == nil {
			select {
			case <-ctx.Done():
			case <-changed.C():
			case <-t.pools.Changed():
			}
			err = cmp.Or(ctx.Err(), pause.For(ctx, poolIdleFactor*took))
		}
		changed.Stop()
		if err != nil {
			return fmt.Errorf("store reports about pool volumes: %w", err)
		}
	}
}

// takeUpdateSnapshots takes the snapshots that deployments wait for, until ctx is canceled.
func (t *term) takeUpdateSnapshots(ctx context.Context) error {
	return snapleader.RunUpdates(ctx, snapleader.UpdateConfig{
		Store: t.s.store, Term: t.number, Now: t.clock.Now, Log: t.log,
		Send: func(ctx context.Context, n *state.Node, req *api.VolumeDataRequest) (*api.VolumeSnapshots, error) {
			return t.s.peers.To(n.PeerAddr).NodeVolumeSnapshots(ctx, req)
		},
		Commit: t.commit,
	})
}

// restoreSnapshots carries out the restores of snapshots, until ctx is canceled.
func (t *term) restoreSnapshots(ctx context.Context) error {
	c := snapleader.Restorer{
		Store: t.s.store, Term: t.number, Now: t.clock.Now, Node: t.s.peers.To,
		Commit: t.commit,
	}
	return c.Run(ctx)
}

// tendPoolVolumes decides about replicas, moves and failovers. It reads every job, so it pauses between scans that find
// nothing to do, unless a node has changed: the moves of a drain must start before the jobs are reconciled.
func (sc *scheduler) tendPoolVolumes(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	if now < sc.nextPoolScan && snap.NodesIndex() == sc.poolScanNodes {
		return nil, sc.nextPoolScan
	}
	if cmds = sc.pools.Pending(snap, now, true); len(cmds) > 0 {
		return cmds, now
	}
	start := time.Now()
	if cmds, wake = sched.Volumes(snap, now); len(cmds) == 0 {
		sc.nextPoolScan, sc.poolScanNodes = now+int64(poolIdleFactor*time.Since(start)), snap.NodesIndex()
	}
	return cmds, wake
}

// recordPoolChange logs and counts a committed decision about pool volumes.
func (t *term) recordPoolChange(cmd state.ChangePoolVolumes, r state.ChangePoolVolumesResult) {
	if r.Rejected != "" {
		t.log.Debug("a change of volumes was rejected", "operation", cmd.Op, "reason", r.Rejected)
		return
	}
	for _, ref := range cmd.Volumes {
		t.s.counters.poolChanges.WithLabelValues(cmd.Op).Inc()
		t.log.Info("changed a pool volume", "volume", ref.Key, "operation", cmd.Op, "node", cmd.NodeID,
			"reason", cmd.Reason)
	}
}

// liveVolume returns a volume with the reports that only the leader's memory has.
func (s *Server) liveVolume(v *state.Volume) *state.Volume {
	if t := s.term.Load(); t != nil {
		return t.pools.Live(v)
	}
	return v
}

// orphans returns the images that belong to no volume. Only the leader knows them.
func (s *Server) orphans(snap *state.Snapshot) []api.OrphanedImage {
	if t := s.term.Load(); t != nil {
		return t.pools.Orphans(snap)
	}
	return nil
}

// deletedVolumes returns what nodes have kept of deleted volumes. Only the leader knows that.
func (s *Server) deletedVolumes(snap *state.Snapshot) []api.DeletedCopy {
	if t := s.term.Load(); t != nil {
		return t.pools.Deleted(snap)
	}
	return nil
}

// orphanWarning returns warnings if nodes have images of visible namespaces that belong to no volume.
func (s *Server) orphanWarning(snap *state.Snapshot, visible func(namespace string) bool) []state.Problem {
	var names []string
	var orphans []api.OrphanedImage
	for _, o := range s.orphans(snap) {
		if visible == nil || visible(o.Namespace) {
			names = append(names, fmt.Sprintf("%.128q on node %s", o.Name, o.NodeName))
			orphans = append(orphans, o)
		}
	}
	if len(names) == 0 {
		return nil
	}

	const maxNames = 10
	hidden := poolleader.HiddenImages(snap, orphans)
	return append(hidden[:min(len(hidden), maxNames)], state.Problem{
		Kind: state.ProblemVolume, Subject: state.Subject{Type: "cluster", Name: "Storage"},
		What: "storage pools contain images that belong to no volume",
		Why: "Their volumes were deleted with --force, are newer than a restored backup, or are from another " +
			"cluster. They are never deleted automatically, and `drover volume adopt` gets their data back. " +
			"They include " + strings.Join(names[:min(len(names), maxNames)], ", ") + ".",
		Suggestions: []state.Suggested{{Text: "List the images", Command: "drover volume orphans"}},
	})
}

// directoryController returns the controller of directory volumes.
func (t *term) directoryController() *dirvolume.Controller {
	return &dirvolume.Controller{
		Store: t.s.store, Term: t.number, Now: t.clock.Now, Commit: t.commit, Node: t.s.peers.To,
		NoteDeleted: t.pools.NoteDeleted, Log: t.log,
	}
}

// manageCSIVolumes creates, attaches, detaches and deletes CSI volumes until ctx is canceled.
func (t *term) manageCSIVolumes(ctx context.Context) error {
	return csileader.Run(ctx, csileader.Config{
		Store: t.s.store, Term: t.number, Now: t.clock.Now, Dial: t.s.dialController, Open: trust.Open,
		Log:    t.log.Named("csi"),
		Commit: t.commit,
	})
}

// dialController returns a client whose calls reach a plugin task through the agent of its node.
func (s *Server) dialController(task *state.CSIPluginTask) csi.Controller {
	return csi.Controller{Transport: s.peers.To(task.HostAddr).CSITransport(task.AllocID, task.ID)}
}

// CSISnapshots returns the client for the snapshot calls of CSI plugins.
func (s *Server) CSISnapshots() apiserver.CSISnapshots { return csileader.Dialer(s.dialController) }
