package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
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

func volumeHandlers() handlers {
	return handlers{
		"volume.list":   read(listVolumes, watchVolumes),
		"volume.create": withBody(createVolume),
		"volume.read":   read(readVolume, watchVolumes),
		"volume.delete": respond(deleteVolume),
		"volume.move":   withBody(moveVolume),
		"volume.share":  withBody(shareVolume),
		"volume.assign": withBody(assignVolume),

		"node-protocol.volume":      withPeerBody(reconcileVolume),
		"node-protocol.volume.data": func(c *call) error { return c.sendArchive(Volumes.SendVolume) },
		"node-protocol.disk":        func(c *call) error { return c.sendArchive(Volumes.SendDisk) },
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
	return volume + "-" + id
}

func createVolume(c *call, req *api.VolumeCreateRequest) (*api.WriteResponse, error) {
	v := &state.Volume{
		Name: req.Name, AccessModes: req.AccessModes, Mode: req.Mode, UID: req.UID, GID: req.GID,
		CapacityMinMB: req.CapacityMinMB, CapacityMaxMB: req.CapacityMaxMB,
	}
	snap := c.s.b.State.Snapshot()
	namespace := cmp.Or(req.Namespace, c.opts.namespace)
	if requested := c.query.Get("namespace"); requested != "" && requested != namespace {
		return nil, api.NewError(api.CodeInvalid, "",
			"namespace %q in the query does not match the volume's namespace %q", requested, namespace)
	}
	if err := c.checkVolumeWrite(snap, namespace); err != nil {
		return nil, err
	}
	if snap.Level() >= ownersLevel {
		v.Namespace = namespace
	} else { // this feature level cannot store the capacity, and has no quota to count it against
		v.CapacityMinMB, v.CapacityMaxMB = 0, 0
	}
	if err := v.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "volume %q: %s", req.Name, err)
	}
	now, node := c.s.b.Now(), req.NodeID
	if node == "" {
		n, err := c.s.b.Decider.PlaceVolume(snap, req.NodePool, req.Constraints, now)
		if err != nil {
			return nil, api.NewError(api.CodeConflict, "select a node, or relax the constraints",
				"cannot create volume %q: %s", req.Name,
				err)
		}
		node = n.ID
	}
	v.Copy = &state.VolumeCopy{NodeID: node, Dir: c.newDir(namespace, req.Name)}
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
		return nil, api.NewError(api.CodeConflict, "first run `drover volume create "+c.id()+
			" --node NODE` with the node that has its data; the data is preserved",
			"volume %s was created by containers and cannot be moved", c.id())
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
		err = c.checkVolumeWrite(snap, e.owner.SharedWith...)
	}
	if err != nil {
		return nil, err
	}
	if e.kind == api.VolumeTypeHost {
		return nil, errConfiguredVolume(c.id())
	}
	return c.commit(state.DeleteVolume{RequestID: c.requestID, Name: e.owner.Key, Force: force, Time: c.s.b.Now()})
}

func errNoVolumes() *api.Error {
	return api.NewError(api.CodeNotFound, "use a node that runs allocations",
		"this agent does not run allocations and has no volumes")
}

func reconcileVolume(c *call, order *api.VolumeOrder) (*api.VolumeWork, error) {
	if c.s.b.Volumes == nil {
		return nil, errNoVolumes()
	}
	return c.s.b.Volumes.TendVolume(c.ctx, order)
}

func (c *call) sendArchive(send func(v Volumes, ctx context.Context, id string, w io.Writer) error) error {
	if c.s.b.Volumes == nil {
		return errNoVolumes()
	}
	w := &archiveWriter{c: c}
	err := send(c.s.b.Volumes, c.ctx, c.id(), w)
	if err != nil && w.started {
		panic(http.ErrAbortHandler) // the client must see that the response is incomplete
	}
	return err
}

// archiveWriter delays the headers until the first write, so that an earlier failure can become an error response.
type archiveWriter struct {
	c       *call
	started bool
}

// Write implements io.Writer.
func (w *archiveWriter) Write(p []byte) (int, error) {
	if !w.started {
		w.started = true
		h := w.c.w.Header()
		h.Set("Content-Type", "application/zstd")
		w.c.setHeaders(h)
	}
	return w.c.w.Write(p)
}
