package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi/csiapi"
)

// CSISnapshots passes snapshot calls to the controller that a task runs. Snapshots are not stored in the cluster.
type CSISnapshots interface {
	// CreateSnapshot takes the snapshot that s describes, or returns the existing one of that name.
	CreateSnapshot(ctx context.Context, t *state.CSIPluginTask, s *api.CSISnapshot) (api.CSISnapshot, error)
	// DeleteSnapshot deletes a snapshot. It succeeds if the snapshot does not exist.
	DeleteSnapshot(ctx context.Context, t *state.CSIPluginTask, s *api.CSISnapshot) error
	// ListSnapshots returns a page of the snapshots of the source volume of s, or of all volumes if it has none.
	ListSnapshots(ctx context.Context, t *state.CSIPluginTask, s *api.CSISnapshot, token string,
		limit int) (*api.CSISnapshotList, error)
}

// snapshotController returns the controller for a snapshot call. If source is not nil, it adds its plugin, external ID
// and secrets to s.
func (c *call) snapshotController(snap *state.Snapshot, s *api.CSISnapshot,
	source *state.Volume) (*state.CSIPluginTask, error) {
	if snap.Passive() {
		return nil, api.NewError(api.CodeConflict, "unless this is a rehearsal, run `drover backup resume`",
			"a passive cluster calls no CSI controller")
	}

	if source != nil {
		stored, err := snap.CSISecrets(source.CSI, c.s.b.Unseal)
		if err != nil {
			return nil, api.NewError(api.CodeConflict, "", "volume %s: %s", source.Name, err)
		}
		s.PluginID, s.ExternalSourceVolumeID = source.CSI.PluginID, source.CSI.ExternalID
		s.Secrets = merged(stored.Secrets, s.Secrets)
	}
	p, err := c.csiPlugin(snap, s.PluginID)
	if err != nil {
		return nil, err
	}
	if p.Controller() == nil || c.s.b.CSISnapshots == nil {
		return nil, api.NewError(api.CodeConflict, "see "+wording.InlineCommand("plugin status", "", p.ID),
			"plugin %s has no healthy controller", p.ID)
	}
	if source == nil {
		return p.Controller(), nil
	}
	if t := p.ControllerFor(source.CSI); t != nil {
		return t, nil
	}
	return nil, api.NewError(api.CodeConflict, "see "+wording.InlineCommand("plugin status", "", p.ID),
		"plugin %s has no healthy task in the volume's topology", p.ID)
}

// snapshotPage returns the requested page of snapshots. Without a source volume it merges those of all topologies,
// because a plugin for local disks lists only those of its node.
func (c *call) snapshotPage(p *state.CSIPlugin, controller *state.CSIPluginTask, s *api.CSISnapshot,
	limit int) (*api.CSISnapshotList, error) {
	tasks := csiapi.ControllersByScope(p)
	if s.ExternalSourceVolumeID != "" || len(tasks) == 1 {
		return c.s.b.CSISnapshots.ListSnapshots(c.ctx, controller, s, c.opts.nextToken, limit)
	}

	byID := map[string]api.CSISnapshot{}
	for _, t := range tasks {
		for token, more := "", true; more; more = token != "" {
			part, err := c.s.b.CSISnapshots.ListSnapshots(c.ctx, t, s, token, 0)
			if err != nil {
				return nil, err
			}
			for _, item := range part.Snapshots {
				byID[item.ID] = item
			}
			if len(byID) > maxMergedSnapshots {
				return nil, api.NewError(api.CodeConflict, "list those of one volume",
					"plugin %s has more than %d snapshots", p.ID, maxMergedSnapshots)
			}
			token = part.NextToken
		}
	}

	list := &api.CSISnapshotList{Snapshots: []api.CSISnapshot{}}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		if limit > 0 && len(list.Snapshots) == limit {
			list.NextToken = id
			break
		}
		if id >= c.opts.nextToken {
			list.Snapshots = append(list.Snapshots, byID[id])
		}
	}
	return list, nil
}

// snapshotSource returns the CSI volume with a name in the request's namespace, if the caller has a capability for it.
func (c *call) snapshotSource(snap *state.Snapshot, name string, need api.Capability) (*state.Volume, error) {
	namespace := cmp.Or(c.query.Get("namespace"), api.DefaultNamespace)
	v := snap.Volume(snap.VolumeKey(namespace, name, false))
	switch {
	case !c.grant.Allows(need, namespace):
		return nil, c.permissionDenied(need, namespace)
	case v == nil || v.CSI == nil:
		return nil, api.NewError(api.CodeNotFound, "list them with `drover volume list`",
			"CSI volume %.200q not found in namespace %s", name, namespace)
	case !c.grant.Allows(need, v.Namespace):
		return nil, c.permissionDenied(need, v.Namespace)
	case !v.CSI.Usable():
		return nil, api.NewError(api.CodeConflict, "see "+c.command("volume status", name), "volume %s is not ready",
			name)
	}
	return v, nil
}

func createCSISnapshots(c *call) (*api.CSISnapshotList, error) {
	var req, out api.CSISnapshotList
	if err := decodeLenient(c.body, &req); err != nil { // Nomad's clients send every field of their own type
		return nil, err
	}
	if len(req.Snapshots) == 0 || len(req.Snapshots) > maxCSIItems {
		return nil, api.NewError(api.CodeInvalid, `send {"Snapshots": [{"SourceVolumeID": "data"}]}`,
			"Snapshots must have 1 to %d snapshots", maxCSIItems)
	}
	for _, s := range req.Snapshots {
		taken, err := c.createCSISnapshot(s)
		if err != nil {
			return nil, err
		}
		out.Snapshots = append(out.Snapshots, taken)
	}
	return &out, nil
}

func (c *call) createCSISnapshot(s api.CSISnapshot) (taken api.CSISnapshot, err error) {
	snap := c.s.b.State.Snapshot()
	v, err := c.snapshotSource(snap, s.SourceVolumeID, api.CapVolumeWrite)
	if err != nil {
		return taken, err
	}
	controller, err := c.snapshotController(snap, &s, v)
	if err != nil {
		return taken, err
	}
	name := cmp.Or(s.Name, v.CSI.Name+time.Now().UTC().Format("-20060102-150405"))
	s.Name = state.CSIStorageName(v.Namespace, name)
	if taken, err = c.s.b.CSISnapshots.CreateSnapshot(c.ctx, controller, &s); err != nil {
		return taken, err
	}
	taken.Name, taken.SourceVolumeID = name, v.Name
	_, err = c.commit(state.NoteCSISnapshot{Key: v.Key(), ID: v.CSI.ID, SnapshotID: taken.ID, Time: c.s.b.Now()})
	return taken, err
}

// listCSISnapshots omits the snapshots of volumes that the caller may not see. Those of volumes that are not in the
// cluster belong to the plugin's namespace.
func listCSISnapshots(c *call) (list *api.CSISnapshotList, err error) {
	snap := c.s.b.State.Snapshot()
	s := &api.CSISnapshot{PluginID: c.query.Get("plugin_id"),
		Secrets: csiapi.ParseSecrets(c.r.Header.Get(api.HeaderCSISecrets))}
	var source *state.Volume
	if name := c.query.Get("volume_id"); name != "" {
		if source, err = c.snapshotSource(snap, name, api.CapVolumeRead); err != nil {
			return nil, err
		}
	}
	controller, err := c.snapshotController(snap, s, source)
	if err != nil {
		return nil, err
	}
	limit := 0 // some plugins reject any other page size
	if c.query.Has("per_page") {
		limit = c.opts.perPage
	}
	if list, err = c.snapshotPage(c.csiPlugins(snap)[s.PluginID], controller, s, limit); err != nil {
		return nil, err
	}
	found := slices.Clone(list.Snapshots)
	list.Snapshots = list.Snapshots[:0]
	for _, item := range found {
		namespace := controller.Namespace
		if v := csiapi.ByExternalID(snap, controller.ID, item.ExternalSourceVolumeID); v != nil {
			namespace, item.SourceVolumeID = v.Namespace, v.Name
		}
		if c.grant.Allows(api.CapVolumeRead, namespace) {
			list.Snapshots = append(list.Snapshots, item)
		}
	}
	return list, nil
}

func deleteCSISnapshot(c *call) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	s := &api.CSISnapshot{ID: c.query.Get("snapshot_id"), PluginID: c.query.Get("plugin_id"),
		Secrets: csiapi.ParseSecrets(c.r.Header.Get(api.HeaderCSISecrets))}
	if s.ID == "" {
		return nil, api.NewError(api.CodeInvalid, "list them with `drover volume snapshot list`",
			"the parameter snapshot_id is required")
	}
	source := csiapi.BySnapshot(snap, s.PluginID, s.ID)
	controller, err := c.snapshotController(snap, s, source)
	if err != nil {
		return nil, err
	}
	owner := cmp.Or(source, &state.Volume{Namespace: controller.Namespace}).Namespace
	if err := c.checkVolumeWrite(owner); err != nil {
		return nil, err
	}

	tasks, v := []*state.CSIPluginTask{controller}, cmp.Or(source, &state.Volume{CSI: &state.CSIVolume{}}).CSI
	p := c.csiPlugins(snap)[s.PluginID]
	var incomplete error
	if len(v.Topologies) == 0 { // a task that does not have the snapshot reports success
		tasks, incomplete = csiapi.ControllersByScope(p), snap.CheckCSIDeletion(p, v.CreatedOn)
	}
	for _, t := range tasks {
		if err := c.s.b.CSISnapshots.DeleteSnapshot(c.ctx, t, s); err != nil {
			return nil, err
		}
	}
	if incomplete != nil {
		return nil, api.NewError(api.CodeConflict, "then delete it again", "snapshot %.200s: %s", s.ID, incomplete)
	}

	if source == nil {
		c.audit(fmt.Sprintf("snapshot %s/%.200s", owner, s.ID), nil)
		return &api.WriteResponse{Index: snap.Index(), Unconfirmed: csiapi.Unconfirmed(snap, p, v)}, nil
	}

	done, err := c.commit(state.NoteCSISnapshot{Key: source.Key(), ID: source.CSI.ID, SnapshotID: s.ID, Deleted: true,
		Time: c.s.b.Now()})
	if err == nil {
		done.Unconfirmed = csiapi.Unconfirmed(snap, p, v)
	}
	return done, err
}
