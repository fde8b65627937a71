package backupleader

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// locateDirectory ends the standby of a directory volume whose node has returned, once some node has the directory.
// Unlike pool volumes and named volumes, nodes do not report their directory volumes.
func (s *Service) locateDirectory(ctx context.Context, snap *state.Snapshot, r *state.VolumeRestore) error {
	target, drop := snap.RestoreTarget(r), state.UpdateRestore{Op: state.RestoreDrop}
	n := snap.Node(target.NodeID)
	own, err := s.findDirectory(ctx, n, api.VolumeOrder{Name: r.Key, Dir: target.Dir})
	switch {
	case err != nil:
		return err
	case own.Path != "" && !own.Sent:
		return s.updateRestore(ctx, r.Ref(), drop)
	case own.Sent && !r.Sent:
		if err := s.updateRestore(ctx, r.Ref(), state.UpdateRestore{Op: state.RestoreSent}); err != nil {
			return err
		}
	}

	switch found, err := s.adoptMovedDirectory(ctx, snap, r); {
	case found || err != nil:
		return err
	case own.Sent:
		return fmt.Errorf("node %s has sent the volume to another node, and no member has that copy; if the move was "+
			"completed, let the node with the newer data join", n.Name)
	case r.Problem == "":
		return nil
	}
	// No member has it. Its disk may only be unmounted, so an operator decides whether to use the backup.
	return s.updateRestore(ctx, r.Ref(), state.UpdateRestore{Op: state.RestoreReport})
}

// survivingCopy is a directory of a volume that the restored state does not have as the volume's data.
type survivingCopy struct {
	node *state.Node
	path string
	last bool // the volume was moved there after the backup, and not sent on
}

// adoptMovedDirectory ends a restore if exactly one node got the volume after the backup and kept it. Otherwise it
// returns an error while a user has to choose among the copies, or a node that may have one cannot be asked.
func (s *Service) adoptMovedDirectory(ctx context.Context, snap *state.Snapshot,
	r *state.VolumeRestore) (found bool, unknown error) {
	var absent []string
	var copies, last []survivingCopy
	for n := range snap.PresentNodes() {
		if snap.AwaitsNode(n.ID) || n.Status != state.NodeStatusReady {
			absent = append(absent, n.Name)
			continue
		}

		c, err := s.findSurvivingCopy(ctx, snap, r, n)
		unknown = errs.First(unknown, err)
		if c.path != "" {
			copies = append(copies, c)
		}
		if c.last {
			last = append(last, c)
		}
	}

	switch {
	case len(last) == 1:
		return true, s.updateRestore(ctx, r.Ref(), state.UpdateRestore{Op: state.RestoreAdopt, Path: last[0].path,
			Target: state.RestoreTarget{NodeID: last[0].node.ID}})
	case len(copies) > 0:
		return false, errs.First(s.noteCopies(ctx, r.Key, copies), fmt.Errorf("node %s has a copy that may be newer "+
			"than the backup; choose the data to use as `drover health` says", copies[0].node.Name))
	case len(absent) > 0:
		return false, errMayHaveMoved(snap, absent)
	}
	return false, unknown
}

// findSurvivingCopy returns the zero value if a node has no copy that may be newer than the backup.
func (s *Service) findSurvivingCopy(ctx context.Context, snap *state.Snapshot, r *state.VolumeRestore,
	n *state.Node) (none survivingCopy, _ error) {
	dir, err := s.findDirectory(ctx, n, api.VolumeOrder{Name: r.Key})
	if err != nil || dir.Path == "" {
		return none, err
	}

	v, at := snap.Volume(r.Key), state.VolumeDir{NodeID: n.ID, Dir: path.Base(dir.Path)}
	own := at == state.VolumeDir{NodeID: v.NodeID, Dir: v.Dir}
	declined := v.OtherCopyOn(n.ID) == state.DirectoryCopy{NodeID: n.ID, Path: dir.Path, Declined: true}
	if own || declined || slices.Contains(v.Old, at) {
		return none, nil
	}

	// A node that the backup does not know may have the data of a rehearsal. It is chosen without a user only if the
	// volume's own node has shown that the volume has left.
	stranger := n.CreateIndex >= r.CreateIndex && snap.RestoreNeedsNode(r)
	recent, err := s.findDirectory(ctx, n, api.VolumeOrder{Name: r.Key, After: stateTime(snap, r)})
	if err != nil {
		return none, err
	}

	arrived := recent.Path != "" || v.Copy != nil && v.Copy.Dir == at.Dir
	return survivingCopy{node: n, path: dir.Path, last: arrived && !dir.Sent && !stranger}, nil
}

// stateTime returns the wall-clock time up to which the restored state has the moves of a volume.
func stateTime(snap *state.Snapshot, r *state.VolumeRestore) int64 {
	for _, b := range snap.Backups() {
		if b.ID == r.Backup { // its state is from its start, and lacks a move while it ran
			return min(r.From.Time, b.Time)
		}
	}
	return r.From.Time
}

// noteCopies adds to the copies of a volume among which a user can choose.
func (s *Service) noteCopies(ctx context.Context, key string, copies []survivingCopy) error {
	for _, c := range copies {
		v := s.cfg.Store.Snapshot().Volume(key)
		if v == nil {
			break
		}

		if note, changed := v.NoteCopy(c.node.ID, c.path); changed {
			note.Term, note.Time = s.cfg.Term, s.cfg.Now()
			if err := s.cfg.Commit(ctx, note); err != nil {
				return err
			}
		}
	}
	return nil
}

func errMayHaveMoved(snap *state.Snapshot, nodes []string) error {
	remove := wording.InlineCommand("node remove", "", nodes[0])
	if len(snap.AwaitedNodes()) > 0 {
		remove = wording.InlineCommand("backup restore --lost-nodes", "")
	}
	return fmt.Errorf("the volume may have been moved to node %.250s after the backup; start every node that has "+
		"survived, and only then run %s", strings.Join(nodes, " or "), remove)
}

// findDirectory returns a volume's directory on a node. Its path is "" if the node has none.
func (s *Service) findDirectory(ctx context.Context, n *state.Node, order api.VolumeOrder) (*api.VolumeWork, error) {
	if n.Level < feature.MinLevel { // it may ignore Check, and create an empty directory
		return nil, fmt.Errorf("look for newer data: %w", errOldAgent(n))
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	order.Check = true
	dir, err := s.cfg.Peer(n.PeerAddr).TendVolume(ctx, &order)
	if err != nil {
		return nil, fmt.Errorf("look for newer data on %w", nodeError(n.Name, err))
	}
	return dir, nil
}
