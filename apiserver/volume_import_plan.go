package apiserver

import (
	"cmp"
	"errors"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// importTarget returns the volume in the path, if the caller may import into it.
func (c *call) importTarget(snap *state.Snapshot) (*volumeEntry, error) {
	e, err := c.writableVolume(snap)
	if err == nil {
		err = cmp.Or(c.checkSharedWrite(e.owner), c.checkDataAccess(e, true))
	}
	if err == nil && e.row == nil {
		err = errNamedVolume(c.id(), "imported into")
	}
	return e, err
}

func planImport(c *call) (*api.ImportPlan, error) {
	snap := c.s.b.State.Snapshot()
	e, err := c.importTarget(snap)
	if err != nil {
		return nil, err
	}
	if e.row.Pool == nil {
		return &api.ImportPlan{}, nil
	}

	on, err := c.volumeOn(snap, e.owner.Key, e.row, e.row.NodeID)
	if err != nil {
		return nil, err
	}
	if on.node.Level < feature.UndoDelete { // its agent cannot tell
		return &api.ImportPlan{ReplacesFiles: true}, nil
	}

	_, err = on.do(c.ctx, api.VolumeCheckEmpty, "")
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Cause == cause.NotEmpty {
		return &api.ImportPlan{ReplacesFiles: true}, nil
	}
	return &api.ImportPlan{}, err
}
