package apiserver

import (
	"cmp"
	"context"
	"io"
	"net/http"

	"github.com/drover-io/drover/api"
)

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

func relayCSICall(c *call, req *api.CSICall) (*api.CSIResult, error) {
	if c.s.b.CallCSI == nil {
		return nil, errNoVolumes()
	}
	return c.s.b.CallCSI(c.ctx, req), nil
}

func (c *call) sendArchive(send func(v Volumes, ctx context.Context, id string, w io.Writer) error) error {
	if c.s.b.Volumes == nil {
		return errNoVolumes()
	}
	return c.writeArchive("application/zstd", func(w io.Writer) error { return send(c.s.b.Volumes, c.ctx, c.id(), w) })
}

// writeArchive responds with what send writes.
func (c *call) writeArchive(media string, send func(io.Writer) error) error {
	w := &archiveWriter{c: c, media: media}
	err := send(w)
	if err != nil && w.started {
		panic(http.ErrAbortHandler) // the client must see that the response is incomplete
	}
	return err
}

// sendPoolDelta serves a replica of a pool volume.
func sendPoolDelta(c *call) error {
	req := new(api.PoolDeltaRequest)
	var err error
	if c.body, err = io.ReadAll(c.in); err != nil { // the body of a streaming route has not been read
		return c.bodyError(err)
	}
	if err := c.decodePeer(req); err != nil {
		return err
	}
	if c.s.b.SendPoolDelta == nil {
		return errNoVolumes()
	}
	req.Receiver = cmp.Or(c.caller.NodeID, req.Receiver)
	return c.sendArchive(func(_ Volumes, ctx context.Context, id string, w io.Writer) error {
		return c.s.b.SendPoolDelta(ctx, id, req, flushingWriter{w, http.NewResponseController(c.w)})
	})
}

// flushingWriter sends every write at once, so that the receiver can tell a slow sender from a dead one.
type flushingWriter struct {
	w        io.Writer
	response *http.ResponseController
}

// Write implements io.Writer.
func (f flushingWriter) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, f.response.Flush()
}

// archiveWriter delays the headers until the first write, so that an earlier failure can become an error response.
type archiveWriter struct {
	c       *call
	media   string
	started bool
}

// Write implements io.Writer.
func (w *archiveWriter) Write(p []byte) (int, error) {
	if !w.started {
		w.started = true
		h := w.c.w.Header()
		h.Set("Content-Type", w.media)
		w.c.setHeaders(h)
	}
	return w.c.w.Write(p)
}

func nodeVolumeSnapshots(c *call, req *api.VolumeDataRequest) (*api.VolumeSnapshots, error) {
	if c.s.b.VolumeData == nil {
		return nil, errNoVolumes()
	}
	snapshots, err := c.s.b.VolumeData.Snapshots(c.ctx, req)
	return &api.VolumeSnapshots{Snapshots: snapshots}, err
}

// volumeDataRequest decodes the request of a peer route whose body is an archive.
func (c *call) volumeDataRequest() (*api.VolumeDataRequest, error) {
	if c.s.b.VolumeData == nil {
		return nil, errNoVolumes()
	}
	req := new(api.VolumeDataRequest)
	return req, decodeLenient([]byte(c.query.Get("volume")), req)
}

func nodeExportVolume(c *call) error {
	req, err := c.volumeDataRequest()
	if err != nil {
		return err
	}
	return c.writeTar(func(w io.Writer) error { return c.s.b.VolumeData.Export(c.ctx, req, w) })
}

func nodeImportVolume(c *call) (*api.VolumeReplaced, error) {
	req, err := c.volumeDataRequest()
	if err != nil {
		return nil, err
	}
	res, err := c.s.b.VolumeData.Import(c.ctx, req, c.in)
	if err != nil {
		c.drain()
	}
	return res, err
}
