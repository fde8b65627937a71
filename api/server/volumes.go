package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"strings"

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

func (c *call) volumeView(snap *state.Snapshot, v *state.Volume) api.VolumeView {
	view := api.VolumeView{Volume: v, Status: api.VolumeReady, Allocations: []api.VolumeUser{}}
	n := snap.Node(v.NodeID)
	if n != nil {
		view.NodeName = n.Name
	}
	if v.Copy != nil {
		if to := snap.Node(v.Copy.NodeID); to != nil {
			view.MovingTo = to.Name
		}
	}
	switch {
	case v.Deleted:
		view.Status = api.VolumeDeleting
	case v.NodeID == "" && v.Copy == nil:
		view.Status = api.VolumeFailed
	case v.NodeID == "":
		view.Status, view.NodeName, view.MovingTo = api.VolumePending, view.MovingTo, ""
	case v.Copy != nil:
		view.Status = api.VolumeMoving
	case n == nil || n.Status != state.NodeStatusReady:
		view.Status = api.VolumeUnavailable
	}
	for _, a := range snap.VolumeUsers(v) {
		if !c.seesAlloc(a) {
			continue
		}
		view.Allocations = append(view.Allocations, api.VolumeUser{
			ID: a.ID, Name: a.Name, Namespace: a.Namespace, JobID: a.JobID, ClientStatus: snap.ClientStatus(a),
		})
	}
	return view
}

func listVolumes(c *call, snap *state.Snapshot) ([]api.VolumeView, error) {
	rows := filtered(snap.Volumes(), func(v *state.Volume) bool { return strings.HasPrefix(v.Name, c.opts.prefix) })
	name := func(v *state.Volume) string { return v.Name }
	return page(c, rows, name, func(v *state.Volume) api.VolumeView { return c.volumeView(snap, v) })
}

func readVolume(c *call, snap *state.Snapshot) (*api.VolumeView, error) {
	v := snap.Volume(c.id())
	if v == nil {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover volume list` or GET /v1/volumes",
			"there is no volume %s", c.id())
	}
	view := c.volumeView(snap, v)
	return &view, nil
}

// newDir names a directory that is like no other: a request that is repeated means the same one.
func (c *call) newDir(volume string) string {
	sum := sha256.Sum256([]byte(volume + "\x00" + cmp.Or(c.requestID, api.NewRequestID())))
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
	if c.s.b.State.Snapshot().Level() >= 4 {
		v.Namespace = cmp.Or(req.Namespace, c.opts.namespace)
	}
	if err := v.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "volume %q: %s", req.Name, err)
	}
	now, node := c.s.b.Now(), req.NodeID
	if node == "" {
		n, err := c.s.b.Decider.PlaceVolume(c.s.b.State.Snapshot(), req.NodePool, req.Constraints, now)
		if err != nil {
			return nil, api.NewError(api.CodeConflict, "name a node, or ask for less", "create volume %q: %s", req.Name,
				err)
		}
		node = n.ID
	}
	v.Copy = &state.VolumeCopy{NodeID: node, Dir: c.newDir(req.Name)}
	return c.written(state.CreateVolume{RequestID: c.requestID, Volume: v, Time: now})
}

func moveVolume(c *call, req *api.VolumeMoveRequest) (*api.WriteResponse, error) {
	return c.written(state.MoveVolume{RequestID: c.requestID, Name: c.id(),
		To: state.VolumeDir{NodeID: req.NodeID, Dir: c.newDir(c.id())}, Time: c.s.b.Now()})
}

func deleteVolume(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	force := p.flag("force")
	if p.err != nil {
		return nil, p.err
	}
	return c.written(state.DeleteVolume{RequestID: c.requestID, Name: c.id(), Force: force, Time: c.s.b.Now()})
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
