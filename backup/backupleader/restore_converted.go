package backupleader

import (
	"context"
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// checkNotConverted returns an error if a node may have the data of a restore on standby as another type of volume: a
// named volume as a directory volume, or either of them as a pool volume.
func (s *Service) checkNotConverted(ctx context.Context, snap *state.Snapshot, r *state.VolumeRestore) error {
	if v := snap.Volume(r.Key); v != nil && v.Pool != nil {
		return nil
	}

	for _, o := range s.cfg.Orphans(snap) {
		if snap.VolumeKey(o.Namespace, o.Name, true) == r.Key {
			return errImageSurvives(o)
		}
	}
	if r.Origin == "" {
		return nil
	}

	var absent []string
	var unknown error
	for n := range snap.PresentNodes() {
		switch {
		case snap.AwaitsNode(n.ID):
			absent = append(absent, n.Name)
		case n.Status == state.NodeStatusReady:
			dir, err := s.findDirectory(ctx, n, api.VolumeOrder{Name: r.Key})
			if err == nil && dir.Path != "" {
				return fmt.Errorf("node %s has it as a directory volume, which may be newer than the backup; choose "+
					"the data to use as `drover health` says", n.Name)
			}
			unknown = errs.First(unknown, err)
		}
	}

	if len(absent) > 0 {
		return errMayHaveMoved(snap, absent)
	}
	return unknown
}

func errImageSurvives(o api.OrphanedImage) error {
	name := wording.ShellQuote(o.Name)
	return fmt.Errorf("node %s has it as a pool volume, which may be newer than the backup; run %s, and then either "+
		"%s and %s to use that data, or %s", o.NodeName,
		wording.InlineCommand("backup restore --cancel --volume "+name, o.Namespace),
		wording.InlineCommand("volume delete --force", o.Namespace, o.Name),
		wording.InlineCommand("volume adopt", o.Namespace, o.Name),
		wording.InlineCommand("backup restore --volume "+name, o.Namespace))
}
