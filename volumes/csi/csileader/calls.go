package csileader

import (
	"context"
	"errors"
	"fmt"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
	"github.com/drover-io/drover/volumes/csi/csiplan"
)

// Dialer returns a client for the controller that a task runs.
type Dialer func(t *state.CSIPluginTask) csi.Controller

var errControllerLost = errors.New("the controller has become unavailable")

// perform makes a call and commits its result.
func (l *loop) perform(ctx context.Context, snap *state.Snapshot, c csiplan.Call) (failed bool, err error) {
	callCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l.wg.Go(func() { l.cancelIfLost(callCtx, cancel, c.Controller) })

	var cmd state.Command
	var problem, before string
	if c.Claim != nil {
		result := l.callForClaim(callCtx, snap, c)
		result.Term, result.Time = l.Term, l.Now()
		cmd, problem, before = result, result.Problem, c.Claim.Problem
	} else {
		result := l.callForVolume(callCtx, snap, c)
		result.Term, result.Time = l.Term, l.Now()
		cmd, problem = result, result.Problem
		if !result.Final {
			before = c.Volume.Problem
		}
	}
	log := l.Log.With("volume", c.Volume.Key(), "step", c.Step, "plugin", c.Controller.ID)
	if c.Claim != nil {
		log = log.With("node", c.Claim.NodeName)
	}
	switch {
	case ctx.Err() != nil:
		return true, ctx.Err()
	case problem == "":
		log.Info("controller call succeeded")
	case problem == before:
		return true, nil
	default:
		// No condition: the error is stored with the volume, where the overview finds it.
		log.Warn("controller call failed", "error", problem)
	}
	if err := l.Commit(ctx, cmd); err != nil {
		return true, fmt.Errorf("store the status of volume %s: %w", c.Volume.Key(), err)
	}
	return problem != "", nil
}

// cancelIfLost cancels a call when its controller's node goes down. The call would otherwise keep the volume from
// another controller until it times out.
func (l *loop) cancelIfLost(ctx context.Context, cancel context.CancelCauseFunc, t *state.CSIPluginTask) {
	for ctx.Err() == nil {
		changed := l.Store.Watch(state.KeyNode(t.HostID))
		if n := l.Store.Snapshot().Node(t.HostID); n == nil || n.Status == state.NodeStatusDown {
			cancel(errControllerLost)
		}
		select {
		case <-changed.C():
		case <-ctx.Done():
		}
		changed.Stop()
	}
}

// describe returns a volume as its plugin is to see it.
func (l *loop) describe(snap *state.Snapshot, v *state.CSIVolume, use state.CSIUse) (csi.Volume, error) {
	secrets, err := snap.CSISecrets(v, l.Open)
	options := v.MountOptions(secrets, use)
	return csi.Volume{
		ID: v.ExternalID, FSType: options.FSType, MountFlags: options.MountFlags, Secrets: secrets.Secrets,
		Parameters: v.Parameters, Context: v.Context,
	}, err
}

func (l *loop) callForClaim(ctx context.Context, snap *state.Snapshot, c csiplan.Call) state.AdvanceCSIClaim {
	claim := c.Claim
	result := state.AdvanceCSIClaim{Key: c.Volume.Key(), NodeID: claim.NodeID, Index: claim.Index, State: claim.State}
	var use state.CSIUse
	if allocs := snap.ClaimAllocs(claim); len(allocs) > 0 {
		use, _ = snap.CSIUse(allocs[0], c.Volume)
	}
	v, err := l.describe(snap, c.Volume.CSI, use)
	switch controller := l.Dial(c.Controller); {
	case err != nil:
	case claim.State == state.CSIClaimAttaching:
		result.Event = state.CSIEventAttached
		result.PublishContext, err = controller.PublishVolume(ctx, v, claim.PluginNodeID, claim.AccessMode)
	default:
		result.Event = state.CSIEventDetached
		err = controller.UnpublishVolume(ctx, v, claim.PluginNodeID)
	}
	if err != nil {
		result.Event, result.Problem = state.CSIEventFailed, err.Error()
	}
	return result
}

func (l *loop) callForVolume(ctx context.Context, snap *state.Snapshot, c csiplan.Call) state.FinishCSIStep {
	row := c.Volume
	result := state.FinishCSIStep{
		Key: row.Key(), ID: row.CSI.ID, Step: c.Step, Attaches: c.Controller.ControllerCan(state.CSICapPublish),
	}
	v, err := l.describe(snap, row.CSI, state.CSIUse{})
	switch controller := l.Dial(c.Controller); {
	case err != nil:
	case c.Step == state.CSIStepCreate:
		err = create(ctx, controller, v, row, &result)
		mayBeLocal := snap.CSIPlugins()[row.CSI.PluginID].ControllerScope(c.Controller) != ""
		if mayBeLocal && len(result.Topologies) == 0 {
			result.CreatedOn = c.Controller.HostID
		}
	case c.Step == state.CSIStepValidate:
		err = controller.ValidateVolume(ctx, v, row.AccessModes)
	case c.Step == state.CSIStepExpand:
		var grown csi.Expanded
		grown, err = controller.ExpandVolume(ctx, v, row.AccessModes[0], row.CapacityMinMB<<20, row.CapacityMaxMB<<20)
		result.Capacity, result.NodeExpansion = grown.Bytes, grown.NodeRequired
	default:
		err = l.deleteVolume(ctx, snap, c, v)
	}
	if err != nil { // what is not found is the volume, or the source of a new one
		result.Problem, result.Final = err.Error(), csi.Permanent(err) || csi.NotFound(err)
	}

	// The volume is not deleted, because the plugin may have returned an existing one that has data.
	if len(result.Topologies) > 0 && !row.CSI.Accepts(result.Topologies, snap.CSIPlugins()[row.CSI.PluginID]) {
		result.Final = true
		result.Problem = fmt.Sprintf("the plugin returned a volume in %.200s, outside the required topology; it "+
			"remains in the storage system with the external ID %s; register it to use or delete it",
			result.Topologies[0], result.ExternalID)
	}
	return result
}

// deleteVolume deletes a volume. Without a topology, it fails unless it reaches every node that may have the volume.
func (l *loop) deleteVolume(ctx context.Context, snap *state.Snapshot, c csiplan.Call, v csi.Volume) error {
	if err := l.Dial(c.Controller).DeleteVolume(ctx, v); err != nil || len(c.Volume.CSI.Topologies) > 0 {
		return err
	}

	p := snap.CSIPlugins()[c.Volume.CSI.PluginID]
	if err := l.deleteElsewhere(ctx, p, c.Controller, v); err != nil {
		return err
	}
	if err := snap.CheckCSIDeletion(p, c.Volume.CSI.CreatedOn); err != nil {
		return fmt.Errorf("%w; to stop waiting, deregister the volume", err)
	}
	return nil
}

// deleteElsewhere repeats a deletion in the other scopes of a plugin. A plugin for local disks reports success on a
// node that does not have the volume.
func (l *loop) deleteElsewhere(ctx context.Context, p *state.CSIPlugin, done *state.CSIPluginTask, v csi.Volume) error {
	deleted := map[string]bool{p.ControllerScope(done): true}
	for i := range p.Controllers {
		if t := &p.Controllers[i]; t.Healthy && !deleted[p.ControllerScope(t)] {
			if err := l.Dial(t).DeleteVolume(ctx, v); err != nil {
				return fmt.Errorf("node %s: %w", t.HostName, err)
			}
			deleted[p.ControllerScope(t)] = true
		}
	}
	return nil
}

func create(ctx context.Context, c csi.Controller, v csi.Volume, row *state.Volume, result *state.FinishCSIStep) error {
	created, err := c.CreateVolume(ctx, csi.CreateRequest{
		Volume: v, Name: row.CSI.StorageName, AccessModes: row.AccessModes,
		MinBytes: row.CapacityMinMB << 20, MaxBytes: row.CapacityMaxMB << 20,
		SnapshotID: row.CSI.SnapshotID, CloneID: row.CSI.CloneID,
		Required: segmentsOf(row.CSI.Required), Preferred: segmentsOf(row.CSI.Preferred),
	})
	result.ExternalID, result.Capacity, result.Context = created.ID, created.Bytes, created.Context
	for _, segments := range created.Topologies {
		result.Topologies = append(result.Topologies, state.CSITopology{Segments: segments})
	}
	return err
}

func segmentsOf(topologies []state.CSITopology) (out []csi.Topology) {
	for _, t := range topologies {
		out = append(out, t.Segments)
	}
	return out
}
