package apiserver

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// deletedVolumes returns the kept copies that the caller may see. Only operators see those that had no owner, or whose
// owner is gone.
func (c *call) deletedVolumes(snap *state.Snapshot) []api.DeletedCopy {
	if c.s.b.Decider.DeletedVolumes == nil {
		return nil
	}

	return slices.DeleteFunc(c.s.b.Decider.DeletedVolumes(snap), func(d api.DeletedCopy) bool {
		owners := snap.FormerOwners(d.Volume)
		if len(owners) == 0 || d.Volume.Unclaimed {
			return !c.grant.ManagesVolumes()
		}
		return !c.grant.Allows(api.CapVolumeRead, owners[0]) && !c.grant.Allows(api.CapVolumeWrite, owners[0])
	})
}

func deletedView(snap *state.Snapshot, d *api.DeletedCopy) api.OrphanedImage {
	v := &d.Volume.Settings
	view := api.OrphanedImage{
		ID: d.Volume.ID, Name: v.Name, Namespace: v.Namespace, NodeID: d.NodeID, NodeName: snap.Node(d.NodeID).Name,
		Generation: d.Generation, Primary: d.Primary, CapacityMB: v.PoolMB(),
		Type: v.Type(), DeletedAt: d.Volume.Date, ExpiresAt: d.ExpiresAt, UsedBytes: d.Bytes,
	}
	view.Grows = v.Pool != nil && v.Pool.Grows
	if d.Volume.Named {
		view.Type = api.VolumeTypeNamed
	}
	return view
}

// lastDeleted returns the copies of the most recently deleted volume that matches a request, newest first.
func (c *call) lastDeleted(snap *state.Snapshot, req *api.VolumeAdoptRequest) (copies []api.DeletedCopy) {
	for _, d := range c.deletedVolumes(snap) {
		v := &d.Volume.Settings
		matches := v.Name == c.id() && v.Namespace == c.opts.namespace && strings.HasPrefix(d.Volume.ID, req.ID)
		if matches && (len(copies) == 0 || copies[0].Volume.ID == d.Volume.ID) {
			copies = append(copies, d)
		}
	}
	return copies
}

// undelete brings a deleted volume back. It requires the same capabilities as the deletion.
func (c *call) undelete(snap *state.Snapshot, copies []api.DeletedCopy,
	req *api.VolumeAdoptRequest) (*api.WriteResponse, error) {
	var views []api.OrphanedImage
	for i := range copies {
		views = append(views, deletedView(snap, &copies[i]))
	}
	chosen, err := c.chooseOrphan(views, req.NodeID)
	if err != nil {
		return nil, err
	}

	// Only the node that gets the volume is trusted with its settings.
	d := copies[slices.IndexFunc(copies, func(d api.DeletedCopy) bool { return d.NodeID == chosen.NodeID })].Volume
	owners := snap.FormerOwners(d)
	if err := c.checkVolumeWrite(owners...); err != nil {
		return nil, err
	}
	if err := c.checkVolumeUsers(c.id(), owners...); err != nil {
		return nil, err
	}

	newest := copies[0].Generation
	cmd := state.UndeleteVolume{
		RequestID: c.requestID, Settings: new(d.Settings), ID: d.ID, Named: d.Named, NodeIDs: []string{chosen.NodeID},
		Generation: newest, Live: chosen.Primary && chosen.Generation == newest, Time: c.s.b.Now(),
	}
	if req.As != "" { // the sharing and the origin belong to the name
		cmd.Settings.Name, cmd.Settings.Origin = req.As, ""
	} else if len(owners) > 1 {
		cmd.SharedWith = owners[1:]
	}
	if !d.Named {
		return c.commit(cmd)
	}

	if req.NodeID == "" {
		cmd.NodeIDs = nil
		for _, other := range copies {
			cmd.NodeIDs = append(cmd.NodeIDs, other.NodeID)
		}
	}
	return c.undeleteNamed(snap, cmd, req.NodeID != "")
}

// undeleteNamed brings a named volume back on its nodes. It has no row that would tell them. With addsNode, the volume
// may exist on other nodes.
func (c *call) undeleteNamed(snap *state.Snapshot, cmd state.UndeleteVolume,
	addsNode bool) (*api.WriteResponse, error) {
	key := snap.VolumeKey(cmd.Settings.Namespace, cmd.Settings.Name, true)
	if len(snap.VolumeOwner(key).Nodes) > 0 && !addsNode {
		return nil, api.NewError(api.CodeConflict, "adopt the deleted one under another name with --as, or add the "+
			"copy of a node that lacks the volume with --node", "another volume has the name %s", cmd.Settings.Name)
	}
	if err := cmd.Check(snap); err != nil {
		return nil, err
	}

	for _, id := range cmd.NodeIDs {
		on, err := c.volumeOn(snap, key, nil, id)
		if err != nil {
			return nil, err
		}

		for done := false; !done; { // each request waits for the operation
			work, err := on.client.TendVolume(c.ctx,
				&api.VolumeOrder{Name: key, Dir: cmd.ID, Named: true, Undelete: true})
			if err != nil {
				return nil, on.explain(err)
			}
			if work.Problem != "" {
				return nil, api.NewError(api.CodeConflict, "see `drover volume orphans`",
					"node %s cannot bring back volume %s: %s", on.node.Name, c.id(), work.Problem)
			}
			done = work.Done
		}
	}
	return c.commit(cmd)
}
