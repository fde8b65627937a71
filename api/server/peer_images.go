package server

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func peerImageHandlers() handlers {
	return handlers{
		"image.blob":                    readImageBlob,
		"node-protocol.images":          withPeerBody(protoImages),
		"node-protocol.images.hold":     withPeerBody(protoHold),
		"node-protocol.images.announce": withPeerBody(protoAnnounceImage),
		"node-protocol.images.import":   respond(importStatus),
	}
}

// readImageBlob sends an image blob to another agent. It supports range requests.
func readImageBlob(c *call) error {
	if !state.ValidDigest(c.id()) {
		return api.NewError(api.CodeInvalid, "", "%.100q is not a digest", c.id())
	}
	if c.s.b.Images == nil {
		return api.NewError(api.CodeNotFound, "", "this agent does not store images")
	}
	blob, err := c.s.b.Images.OpenBlob(c.ctx, c.id())
	if err != nil {
		return err
	}
	defer func() { _ = blob.Close() }() // read-only
	h := c.w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("ETag", fmt.Sprintf("%q", c.id()))
	c.setHeaders(h)
	reader := &blobReader{ReaderAt: blob}
	http.ServeContent(c.w, c.r, "", time.Time{}, io.NewSectionReader(reader, 0, blob.Size()))
	if reader.err != nil {
		panic(http.ErrAbortHandler) // the client must see that the response is incomplete
	}
	return nil
}

// blobReader records the error of a failed read.
type blobReader struct {
	io.ReaderAt
	err error
}

// ReadAt implements io.ReaderAt.
func (b *blobReader) ReadAt(p []byte, off int64) (int, error) {
	n, err := b.ReaderAt.ReadAt(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		b.err = err
	}
	return n, err
}

func protoImages(c *call, req *api.ImagePollRequest) (*api.ImagePollResponse, error) {
	if c.s.b.ImageNodes == nil {
		return nil, api.NewError(api.CodeUnavailable, "use a server", "this agent is not a server")
	}
	req.Wait = min(max(req.Wait, 0), api.MaxPollWait)
	ctx, cancel := c.untilShutdown()
	defer cancel()
	return c.s.b.ImageNodes.ImageOrders(ctx, req)
}

func protoHold(c *call, req *api.ImageHoldRequest) (*api.WriteResponse, error) {
	return c.s.b.ImageNodes.HoldImages(c.ctx, req)
}

func protoAnnounceImage(c *call, req *api.ImageAnnounceRequest) (*api.WriteResponse, error) {
	if req.Image == nil {
		return nil, api.NewError(api.CodeInvalid, "", "Image is required")
	}
	if err := c.checkAnnounce(req); err != nil {
		c.audit("image "+state.ShortDigest(req.Image.Digest), err)
		return nil, err
	}
	return c.s.b.ImageNodes.AnnounceImage(c.ctx, req)
}
