package apiserver

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/backupapi"
	"github.com/drover-io/drover/state"
)

func backupRestoreHandlers() handlers {
	return handlers{
		"backup.restore.list":   read(listRestores, nil),
		"backup.restore":        requireBackups(withBody(startRestore)),
		"backup.restore.cancel": requireBackups(respond(cancelRestore)),
		"backup.lost-nodes":     requireBackups(respond(removeLostNodes)),
	}
}

func listRestores(c *call, snap *state.Snapshot) ([]*api.BackupRestore, error) {
	viewer := c.backupViewer()

	out := []*api.BackupRestore{}
	for _, r := range snap.VolumeRestores() {
		if slices.ContainsFunc(snap.VolumeOwner(r.Key).Namespaces(), viewer.Namespace) {
			out = append(out, backupapi.Restore(snap, r))
		}
	}
	return out, nil
}

// restorableVolume returns the ownership of a volume, which need not exist, if the caller may change it.
func (c *call) restorableVolume(snap *state.Snapshot, name string) (*state.VolumeOwner, error) {
	o := *snap.VolumeOwner(snap.VolumeKey(c.opts.namespace, name, true))
	if !snap.VolumeExists(o.Key) {
		o.Namespace = cmp.Or(o.Namespace, c.opts.namespace)
	}
	return &o, c.checkVolumeWrite(append([]string{c.opts.namespace}, o.Namespaces()...)...)
}

func startRestore(c *call, req *api.BackupRestoreRequest) (*api.BackupRestore, error) {
	snap := c.s.b.State.Snapshot()
	target, err := c.restorableVolume(snap, cmp.Or(req.As, c.id()))
	if err != nil {
		return nil, err
	}
	if err := c.checkRestoreAccess(snap, c.id(), target); err != nil {
		return nil, err
	}

	choice, err := backupapi.ChooseRestore(snap, c.opts.namespace, c.id(), req, c.grant.ManagesVolumes())
	if err != nil {
		return nil, err
	}
	if err := c.prepareRestores(snap, choice.Restores); err != nil {
		return nil, err
	}
	index, err := c.commitRestores(snap, target.Key, choice.Restores)
	if err != nil {
		return nil, err
	}

	snap = c.s.b.State.Snapshot()
	for _, r := range snap.VolumeRestores() {
		if r.Key == target.Key && r.CreateIndex == index {
			view := backupapi.Restore(snap, r)
			view.Warning = strings.Join(choice.Warnings, "\n")
			return view, nil
		}
	}
	return nil, api.NewError(api.CodeConflict, "see `drover backup status`",
		"the restore of volume %s has ended, and another request has changed the volume since", target.Name)
}

// prepareRestores authorizes the restores that accompany the first one, and fits all to their namespace.
func (c *call) prepareRestores(snap *state.Snapshot, restores []state.StartRestore) error {
	for _, other := range restores[1:] {
		target, err := c.restorableVolume(snap, other.Name)
		if err == nil {
			err = c.checkRestoreAccess(snap, other.Name, target)
		}
		if err != nil {
			return api.NewError(api.CodeForbidden, "ask an operator, or restore a copy with --as",
				"permission denied: volume %s must be restored together with %s", other.Name, c.id())
		}
	}

	for i := range restores {
		if err := c.fitRestoreToNamespace(snap, &restores[i]); err != nil {
			return err
		}
	}
	return nil
}

// commitRestores starts the restores of the volume with a key and of its unit, and returns their CreateIndex.
func (c *call) commitRestores(snap *state.Snapshot, key string, restores []state.StartRestore) (uint64, error) {
	first := restores[0]
	for _, r := range snap.VolumeRestores() {
		same := r.Key == key && r.From.Snapshot == first.From.Snapshot && len(restores) > 1
		if same && len(snap.RestoredWith(r)) == len(restores)-1 && snap.CoversRequest(r, c.s.b.Now()) {
			return r.CreateIndex, nil
		}
	}

	first.RequestID, first.Time = c.requestID, c.s.b.Now()
	var cmd state.Command = first
	if len(restores) > 1 {
		cmd = state.StartRestores{RequestID: first.RequestID, Restores: restores, Time: first.Time}
	}
	done, err := c.commit(cmd)
	if err != nil {
		return 0, err
	}
	return done.Index, nil
}

// checkRestoreAccess requires what an export of the named source and an import into the target would.
func (c *call) checkRestoreAccess(snap *state.Snapshot, name string, target *state.VolumeOwner) error {
	source := &state.VolumeOwner{Name: name, Namespace: c.opts.namespace}
	if key := snap.VolumeKey(c.opts.namespace, name, true); snap.VolumeExists(key) {
		source = snap.VolumeOwner(key)
	}

	if err := c.checkDataAccess(&volumeEntry{owner: source}, false); err != nil {
		return err
	}
	return c.checkDataAccess(&volumeEntry{owner: target}, true)
}

// fitRestoreToNamespace restores a directory as a pool volume if the namespace may not create directories.
func (c *call) fitRestoreToNamespace(snap *state.Snapshot, cmd *state.StartRestore) error {
	n := snap.Namespace(cmd.Namespace)
	if cmd.From.Type == api.VolumeTypePool || n == nil || !c.mayNotCreateDirectories(snap, n) {
		return nil
	}

	v := &state.Volume{Name: cmd.Name, Namespace: cmd.Namespace}
	req := &api.VolumeCreateRequest{CapacityMinMB: int64(v.QuotaMB())}
	err := c.fitToNamespace(snap, req, v)
	if c.localVolumeType(snap, req, v) == api.VolumeTypePool {
		withOverhead := cmp.Or(cmd.From.Allocated, cmd.From.Bytes) >> 20 * 5 / 4
		cmd.From.Type = api.VolumeTypePool
		cmd.From.CapacityMB = max(req.CapacityMinMB, cmd.From.CapacityMB, withOverhead)
	}
	return err
}

func cancelRestore(c *call) (*api.WriteResponse, error) {
	o, err := c.restorableVolume(c.s.b.State.Snapshot(), c.id())
	if err != nil {
		return nil, err
	}
	return c.commit(state.CancelRestore{RequestID: c.requestID, Key: o.Key, Time: c.s.b.Now()})
}

func removeLostNodes(c *call) (*api.LostNodes, error) {
	cmd := state.RemoveLostNodes{RequestID: c.requestID, Time: c.s.b.Now()}
	for _, p := range c.s.b.Cluster.RaftPeers() {
		cmd.Except = append(cmd.Except, p.ID)
	}

	done, err := c.commit(cmd)
	if err != nil {
		return nil, err
	}

	out := &api.LostNodes{Names: []string{}}
	for n := range c.s.b.State.Snapshot().RemovedNodes() {
		if n.CreateIndex == done.Index {
			out.Names = append(out.Names, n.Name)
		}
	}
	slices.Sort(out.Names)
	return out, nil
}
