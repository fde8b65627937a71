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

// Volumes is an agent's access to the volumes on its disk.
type Volumes interface {
	// TendVolume begins what is ordered, unless it has begun, and says after a moment how far it is.
	TendVolume(ctx context.Context, order *api.VolumeOrder) (*api.VolumeWork, error)
	// SendVolume writes a directory as an archive, whole unless it returns an error.
	SendVolume(ctx context.Context, dir string, w io.Writer) error
	// SendDisk writes what an ended allocation leaves to the next one, in the same way.
	SendDisk(ctx context.Context, alloc string, w io.Writer) error
}

func volumeHandlers() handlers {
	return handlers{
		"volume.list":   read(listVolumes, watchVolumes),
		"volume.create": take(createVolume),
		"volume.read":   read(readVolume, watchVolumes),
		"volume.delete": answer(deleteVolume),
		"volume.move":   take(moveVolume),
		"volume.share":  take(shareVolume),
		"volume.assign": take(assignVolume),

		"node-protocol.volume":      takePeer(tendVolume),
		"node-protocol.volume.data": func(c *call) error { return c.sendArchive(Volumes.SendVolume) },
		"node-protocol.disk":        func(c *call) error { return c.sendArchive(Volumes.SendDisk) },
		"node-protocol.transfer":    takePeer(checkTransfer),
	}
}

// watchVolumes waits for a change of the volumes, of their nodes, or of who uses them.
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

// newDir names a directory that is like no other: a request that is repeated means the same one.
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
	if asked := c.query.Get("namespace"); asked != "" && asked != namespace {
		return nil, api.NewError(api.CodeInvalid, "", "the query names namespace %q, the volume %q", asked, namespace)
	}
	if err := c.permitVolumes(snap, namespace); err != nil {
		return nil, err
	}
	if snap.Level() >= ownersLevel {
		v.Namespace = namespace
	} else { // the request could not be stored, and there is no quota to count it against
		v.CapacityMinMB, v.CapacityMaxMB = 0, 0
	}
	if err := v.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "volume %q: %s", req.Name, err)
	}
	now, node := c.s.b.Now(), req.NodeID
	if node == "" {
		n, err := c.s.b.Decider.PlaceVolume(snap, req.NodePool, req.Constraints, now)
		if err != nil {
			return nil, api.NewError(api.CodeConflict, "name a node, or ask for less", "create volume %q: %s", req.Name,
				err)
		}
		node = n.ID
	}
	v.Copy = &state.VolumeCopy{NodeID: node, Dir: c.newDir(namespace, req.Name)}
	return c.written(state.CreateVolume{RequestID: c.requestID, Volume: v, Time: now})
}

func moveVolume(c *call, req *api.VolumeMoveRequest) (*api.WriteResponse, error) {
	e, err := c.ownedVolume(c.s.b.State.Snapshot())
	switch {
	case err != nil:
		return nil, err
	case e.kind == api.VolumeTypeHost:
		return nil, inConfiguration(c.id())
	case e.row == nil:
		return nil, api.NewError(api.CodeConflict, "first run `drover volume create "+c.id()+" --node NODE` with the "+
			"node that has its data, which keeps the data",
			"volume %s was created by containers and cannot move", c.id())
	}
	to := state.VolumeDir{NodeID: req.NodeID, Dir: c.newDir(e.owner.Namespace, c.id())}
	return c.written(state.MoveVolume{RequestID: c.requestID, Name: e.owner.Key, To: to, Time: c.s.b.Now()})
}

func inConfiguration(volume string) *api.Error {
	return api.NewError(api.CodeConflict, "change the host_volume block there",
		"volume %s is defined in the configuration of agents", volume)
}

func deleteVolume(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	force := p.flag("force")
	if p.err != nil {
		return nil, p.err
	}
	snap := c.s.b.State.Snapshot()
	e, err := c.ownedVolume(snap)
	if index, done := snap.Answered(c.requestID); err != nil && done { // a retry; the volume is gone by now
		return &api.WriteResponse{Index: index, RequestID: c.requestID}, nil
	}
	if err == nil {
		err = c.permitVolumes(snap, e.owner.SharedWith...)
	}
	if err != nil {
		return nil, err
	}
	if e.kind == api.VolumeTypeHost {
		return nil, inConfiguration(c.id())
	}
	return c.written(state.DeleteVolume{RequestID: c.requestID, Name: e.owner.Key, Force: force, Time: c.s.b.Now()})
}

func noVolumesHere() *api.Error {
	return api.NewError(api.CodeNotFound, "ask a client", "this agent runs no allocations and has no volumes")
}

func tendVolume(c *call, order *api.VolumeOrder) (*api.VolumeWork, error) {
	if c.s.b.Volumes == nil {
		return nil, noVolumesHere()
	}
	return c.s.b.Volumes.TendVolume(c.ctx, order)
}

func (c *call) sendArchive(send func(v Volumes, ctx context.Context, id string, w io.Writer) error) error {
	if c.s.b.Volumes == nil {
		return noVolumesHere()
	}
	w := &lateWriter{c: c}
	err := send(c.s.b.Volumes, c.ctx, c.id(), w)
	if err != nil && w.began {
		panic(http.ErrAbortHandler) // the reader must see that it is incomplete
	}
	return err
}

// lateWriter sends the header with the first byte: what fails before is answered as an error.
type lateWriter struct {
	c     *call
	began bool
}

// Write writes.
func (w *lateWriter) Write(p []byte) (int, error) {
	if !w.began {
		w.began = true
		h := w.c.w.Header()
		h.Set("Content-Type", "application/zstd")
		w.c.mark(h)
	}
	return w.c.w.Write(p)
}
