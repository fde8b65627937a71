package apiserver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi/csiapi"
)

// Volumes gives access to the volumes on an agent's disk.
type Volumes interface {
	// TendVolume reconciles a volume: it starts the requested operation unless it is already running, waits briefly and
	// returns its progress.
	TendVolume(ctx context.Context, order *api.VolumeOrder) (*api.VolumeWork, error)
	// SendVolume writes a directory as an archive. The archive is complete unless it returns an error.
	SendVolume(ctx context.Context, dir string, w io.Writer) error
	// SendDisk writes the ephemeral disk that a stopped allocation passes to its replacement, like SendVolume.
	SendDisk(ctx context.Context, alloc string, w io.Writer) error
}

// volumeKind holds the parts of the volume routes that depend on a volume's type. Every function is optional.
type volumeKind struct {
	// create completes v from the request, validates it and commits it. The caller is authorized.
	create func(c *call, snap *state.Snapshot, req *api.VolumeCreateRequest,
		v *state.Volume) (*api.WriteResponse, error)
	// describe completes a view and removes its secrets. view.Volume is a shallow copy of the row.
	describe func(c *call, snap *state.Snapshot, view *api.VolumeView)
}

// volumeKinds returns the kinds by type.
func volumeKinds() map[string]volumeKind {
	return map[string]volumeKind{
		api.VolumeTypeCreated: {create: createDirectory},
		state.VolumeTypeCSI:   {create: createCSIVolume, describe: describeCSIVolume},
		api.VolumeTypeNFS:     {create: createNetworkVolume},
		api.VolumeTypeSMB:     {create: createNetworkVolume},
		api.VolumeTypePool:    {create: createPoolVolume, describe: describePoolVolume},
	}
}

func volumeHandlers() handlers {
	return handlers{
		"volume.list":   listVolumesByType(read(listVolumes, watchVolumes)),
		"volume.create": withBody(createVolume),
		"volume.read":   read(readVolume, watchVolumes),
		"volume.delete": respond(deleteVolume),
		"volume.move":   withBody(moveVolume),
		"volume.share":  withBody(shareVolume),
		"volume.assign": withBody(assignVolume),

		"volume.update":   withBody(updateVolume),
		"volume.convert":  withBody(convertVolume),
		"volume.failover": withBody(failoverVolume),

		"operator.orphans":   respond(listOrphans),
		"volume.adopt":       withBody(adoptVolume),
		"volume.allow-empty": respond(allowEmptyVolume),

		"node-protocol.volume":      withPeerBody(reconcileVolume),
		"node-protocol.csi.call":    withPeerBody(relayCSICall),
		"node-protocol.volume.data": func(c *call) error { return c.sendArchive(Volumes.SendVolume) },
		"node-protocol.disk":        func(c *call) error { return c.sendArchive(Volumes.SendDisk) },
		"node-protocol.pool.delta":  sendPoolDelta,
		"node-protocol.share":       withPeerBody(protoShareMount),
		"node-protocol.transfer":    withPeerBody(checkTransfer),
	}
}

// watchVolumes waits for a change to the volumes, their nodes or the allocations that use them.
func watchVolumes(*call) watchFor {
	return watchFor{
		keys: []state.Key{state.KeyVolumes(), state.KeyNodes(), state.KeyAllocs()},
		changed: func(snap *state.Snapshot, since uint64) bool {
			for range snap.NodesDirtySince(since) {
				return true
			}
			return snap.VolumesIndex() > since
		},
	}
}

func listVolumes(c *call, snap *state.Snapshot) ([]api.VolumeView, error) {
	return page(c, slices.Values(c.visibleVolumes(snap, c.opts.prefix)), (*volumeEntry).pageKey,
		func(e *volumeEntry) api.VolumeView { return c.volumeView(snap, e) })
}

func readVolume(c *call, snap *state.Snapshot) (*api.VolumeView, error) {
	e, err := c.findVolume(snap)
	if err != nil {
		return nil, err
	}
	view := c.volumeView(snap, e)
	return &view, nil
}

// newDir returns a unique directory name for a volume. A retried request gets the same name.
func (c *call) newDir(namespace, volume string) string {
	sum := sha256.Sum256([]byte(namespace + "\x00" + volume + "\x00" + cmp.Or(c.requestID, api.NewRequestID())))
	id := hex.EncodeToString(sum[:8])
	if len(volume) > 100 {
		return id
	}
	return strings.ReplaceAll(volume, "/", "-") + "-" + id
}

func createVolume(c *call, req *api.VolumeCreateRequest) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	namespace := cmp.Or(req.Namespace, c.opts.namespace)
	fitToJobs(snap, namespace, req)

	v := &state.Volume{
		Namespace: namespace, Name: req.Name, AccessModes: req.AccessModes, Mode: req.Mode, UID: req.UID, GID: req.GID,
		CapacityMinMB: req.CapacityMinMB, CapacityMaxMB: req.CapacityMaxMB, Unfilled: req.Unfilled,
	}
	if requested := c.query.Get("namespace"); requested != "" && requested != namespace {
		return nil, api.NewError(api.CodeInvalid, "",
			"namespace %q in the query does not match the volume's namespace %q", requested, namespace)
	}
	if err := c.checkVolumeWrite(namespace); err != nil {
		return nil, err
	}
	if err := c.fitToNamespace(snap, req, v); err != nil {
		return nil, err
	}

	kind := req.Type
	if kind == "" {
		kind = c.localVolumeType(snap, req, v)
	}
	create := volumeKinds()[kind].create
	if create == nil {
		return nil, api.NewError(api.CodeInvalid, "see `drover volume create --help`",
			"volume %q: cannot create a volume of type %.50q", req.Name, req.Type)
	}
	if req.Policy != nil && req.Type != "" && req.Type != api.VolumeTypePool {
		return nil, api.NewError(api.CodeInvalid, "",
			"volume %q: only pool volumes have replicas and snapshot schedules", req.Name)
	}
	if req.DescribesShare() && req.Type != api.VolumeTypeNFS && req.Type != api.VolumeTypeSMB {
		return nil, api.NewError(api.CodeInvalid, "", "volume %q: Source, Options and Credentials require the type "+
			"nfs or smb", req.Name)
	}
	if err := setNoBackup(snap, req, v); err != nil {
		return nil, err
	}
	return create(c, snap, req, v)
}

// setNoBackup sets v.NoBackup. The default comes from the jobs that wait for it, or the named volume that it adopts.
func setNoBackup(snap *state.Snapshot, req *api.VolumeCreateRequest, v *state.Volume) error {
	local := slices.Contains([]string{"", api.VolumeTypeCreated, api.VolumeTypePool}, req.Type)
	switch {
	case req.Backup == nil:
		inherited := hasNamedVolume(snap, v) && !snap.BacksUp(snap.VolumeKey(v.Namespace, v.Name, true))
		v.NoBackup = local && (inherited || excludedByJob(snap, v))
	case local:
		v.NoBackup = !*req.Backup
	case *req.Backup:
		return api.NewError(api.CodeInvalid, "", "volume %q: shares and CSI volumes are never backed up", req.Name)
	}
	return nil
}

// configurableVolume returns the volume in the path, if the caller may change it for all namespaces that use it.
func (c *call) configurableVolume(snap *state.Snapshot) (*volumeEntry, error) {
	e, err := c.writableVolume(snap)
	if err == nil {
		err = c.checkSharedWrite(e.owner)
	}
	return e, err
}

// writablePoolVolume is like configurableVolume for a pool volume.
func (c *call) writablePoolVolume(snap *state.Snapshot, feature string) (*state.Volume, error) {
	e, err := c.configurableVolume(snap)
	if err == nil {
		err = c.requirePool(e, feature)
	}
	if err != nil {
		return nil, err
	}
	return e.row, nil
}

func updateVolume(c *call, req *api.VolumeUpdateRequest) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	if v, err := csiRow(c.writableVolume(snap)); err == nil && !req.ChangesPolicy() && req.Backup == nil {
		return c.expandCSIVolume(v, req.CapacityMB)
	}

	onlyBackup := req.Backup != nil && *req == api.VolumeUpdateRequest{Backup: req.Backup}
	e, err := c.configurableVolume(snap)
	if err == nil && !onlyBackup {
		err = c.requirePool(e, "these settings")
	}
	if err != nil {
		return nil, err
	}

	cmd := state.UpdateVolume{RequestID: c.requestID, Name: e.owner.Key, CapacityMB: req.CapacityMB,
		Backup: req.Backup, Time: c.s.b.Now()}
	if req.ChangesPolicy() {
		cmd.Policy = new(snap.StorablePolicy(req.ApplyTo(e.row.Pool.Policy)))
	}
	return c.commit(cmd)
}

func failoverVolume(c *call, req *api.VolumeFailoverRequest) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	v, err := c.writablePoolVolume(snap, "failover")
	if err != nil {
		return nil, err
	}
	if _, retry := snap.Answered(c.requestID); !retry && req.Generation != 0 && req.Generation != v.Pool.Generation {
		return nil, api.NewError(api.CodeConflict, "see "+c.command("volume status", c.id()),
			"the primary node of volume %s has changed in the meantime", c.id())
	}
	return c.commit(state.FailoverVolume{RequestID: c.requestID, Name: v.Key(), NodeID: req.NodeID, Time: c.s.b.Now()})
}

func errNamedVolume(volume, verb string) *api.Error {
	return api.NewError(api.CodeConflict, "first run `drover volume create "+wording.ShellQuote(volume)+
		" --node NODE` with the node that has its data; the data is preserved",
		"volume %s was created by containers and cannot be %s", volume, verb)
}

func createDirectory(c *call, snap *state.Snapshot, req *api.VolumeCreateRequest,
	v *state.Volume) (*api.WriteResponse, error) {
	if err := v.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "volume %q: %s", req.Name, err)
	}
	now, node := c.s.b.Now(), req.NodeID
	if node == "" && len(req.Constraints) == 0 && hasNamedVolume(snap, v) { // elsewhere it would hide that data
		node = snap.VolumeNode(snap.VolumeKey(v.Namespace, v.Name, true))
	}
	if node == "" {
		n, err := c.s.b.Decider.PlaceVolume(snap, req.NodePool, req.Constraints, now)
		if err != nil {
			return nil, api.NewError(api.CodeConflict, "select a node, or relax the constraints",
				"cannot create volume %q: %s", req.Name,
				err)
		}
		node = n.ID
	}
	v.Copy = &state.VolumeCopy{NodeID: node, Dir: c.newDir(v.Namespace, req.Name)}
	return c.commit(state.CreateVolume{RequestID: c.requestID, Volume: v, Time: now})
}

func moveVolume(c *call, req *api.VolumeMoveRequest) (*api.WriteResponse, error) {
	e, err := c.writableVolume(c.s.b.State.Snapshot())
	switch {
	case err != nil:
		return nil, err
	case e.kind == api.VolumeTypeHost:
		return nil, errConfiguredVolume(c.id())
	case e.row == nil:
		return nil, errNamedVolume(c.id(), "moved")
	}
	to := state.VolumeDir{NodeID: req.NodeID, Dir: c.newDir(e.owner.Namespace, c.id())}
	return c.commit(state.MoveVolume{RequestID: c.requestID, Name: e.owner.Key, To: to, Time: c.s.b.Now()})
}

func errConfiguredVolume(volume string) *api.Error {
	return api.NewError(api.CodeConflict, "change the host_volume block in that configuration",
		"volume %s is defined in the agent configuration", volume)
}

func deleteVolume(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	force := p.flag("force")
	if p.err != nil {
		return nil, p.err
	}
	snap := c.s.b.State.Snapshot()
	e, err := c.writableVolume(snap)
	if index, done := snap.Answered(c.requestID); err != nil && done { // a retry of a delete that has succeeded
		return &api.WriteResponse{Index: index, RequestID: c.requestID}, nil
	}
	if err == nil {
		err = c.checkSharedWrite(e.owner)
	}
	if err != nil {
		return nil, err
	}
	if e.kind == api.VolumeTypeHost {
		return nil, errConfiguredVolume(c.id())
	}

	cmd := state.DeleteVolume{RequestID: c.requestID, Name: e.owner.Key, Force: force, Time: c.s.b.Now()}
	done, err := c.commit(cmd)
	if err == nil {
		done.Unconfirmed = csiapi.UnconfirmedVolume(snap, snap.Volume(e.owner.Key))
	}
	return done, err
}
