package offsite

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// locateDirectory ends the standby of a directory volume whose node has returned, once some node has the directory.
// Unlike pool volumes and named volumes, nodes do not report their directory volumes.
func (s *Service) locateDirectory(ctx context.Context, snap *state.Snapshot, r *state.VolumeRestore) error {
	target, drop := snap.RestoreTarget(r), state.UpdateRestore{Op: state.RestoreDrop}
	n := snap.Node(target.NodeID)
	if n.Level < feature.Backups { // it cannot be asked
		return s.updateRestore(ctx, r.Ref(), drop)
	}

	switch dir, err := s.findDirectory(ctx, n, api.VolumeOrder{Name: r.Key, Dir: target.Dir}); {
	case err != nil:
		return err
	case dir != "":
		return s.updateRestore(ctx, r.Ref(), drop)
	}

	if found, err := s.adoptMovedDirectory(ctx, snap, r); found || err != nil || r.Problem == "" {
		return err
	}
	// No member has it. Its disk may only be unmounted, so an operator decides whether to use the backup.
	return s.updateRestore(ctx, r.Ref(), state.UpdateRestore{Op: state.RestoreReport})
}

// adoptMovedDirectory ends a restore if a node got the volume after the backup. Otherwise it returns an error while a
// node that may have it cannot be asked.
func (s *Service) adoptMovedDirectory(ctx context.Context, snap *state.Snapshot,
	r *state.VolumeRestore) (found bool, unknown error) {
	after := r.From.Time
	for _, b := range snap.Backups() {
		if b.ID == r.Backup { // its state is from its start, and lacks a move while it ran
			after = min(after, b.Time)
		}
	}

	var absent []string
	for n := range snap.PresentNodes() {
		// A node that the backup does not know may have the data of a rehearsal. It counts only if the volume's own
		// node has shown that the volume has left.
		stranger := n.CreateIndex >= r.CreateIndex && snap.RestoreNeedsNode(r)
		if stranger || n.Level < feature.Backups {
			continue
		}
		if snap.AwaitsNode(n.ID) || n.Status != state.NodeStatusReady {
			absent = append(absent, n.Name)
			continue
		}

		dir, err := s.findDirectory(ctx, n, api.VolumeOrder{Name: r.Key, After: after})
		at := state.VolumeDir{NodeID: n.ID, Dir: path.Base(dir)}
		if dir != "" && !slices.Contains(snap.Volume(r.Key).Old, at) {
			return true, s.updateRestore(ctx, r.Ref(), state.UpdateRestore{Op: state.RestoreAdopt, Path: dir,
				Target: state.RestoreTarget{NodeID: n.ID, Dir: at.Dir}})
		}
		unknown = errs.First(unknown, err)
	}

	if len(absent) > 0 {
		return false, errMayHaveMoved(snap, absent)
	}
	return false, unknown
}

func errMayHaveMoved(snap *state.Snapshot, nodes []string) error {
	remove := suggest.Inline("node remove", "", nodes[0])
	if len(snap.AwaitedNodes()) > 0 {
		remove = suggest.Inline("backup restore --lost-nodes", "")
	}
	return fmt.Errorf("the volume may have been moved to node %.250s after the backup; start every node that has "+
		"survived, and only then run %s", strings.Join(nodes, " or "), remove)
}

// findDirectory returns the path of a volume on a node, or "".
func (s *Service) findDirectory(ctx context.Context, n *state.Node, order api.VolumeOrder) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	order.Check = true
	dir, err := s.cfg.Peer(n.PeerAddr).TendVolume(ctx, &order)
	if err != nil {
		return "", fmt.Errorf("look for newer data on %w", nodeError(n.Name, err))
	}
	return dir.Path, nil
}
