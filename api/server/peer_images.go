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
		"node-protocol.images":          takePeer(protoImages),
		"node-protocol.images.hold":     takePeer(protoHold),
		"node-protocol.images.announce": takePeer(protoAnnounceImage),
		"node-protocol.images.import":   answer(importStatus),
	}
}

// readImageBlob sends a part of an image to another agent, from any offset.
func readImageBlob(c *call) error {
	if !state.ValidDigest(c.id()) {
		return api.NewError(api.CodeInvalid, "", "%.100q is not a digest", c.id())
	}
	if c.s.b.Images == nil {
		return api.NewError(api.CodeNotFound, "", "this agent stores no images")
	}
	blob, err := c.s.b.Images.OpenBlob(c.ctx, c.id())
	if err != nil {
		return err
	}
	defer func() { _ = blob.Close() }() // only read
	h := c.w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("ETag", fmt.Sprintf("%q", c.id()))
	c.mark(h)
	broken := &brokenBlob{ReaderAt: blob}
	http.ServeContent(c.w, c.r, "", time.Time{}, io.NewSectionReader(broken, 0, blob.Size()))
	if broken.err != nil {
		panic(http.ErrAbortHandler) // the reader must see that it is incomplete
	}
	return nil
}

// brokenBlob remembers why reading failed.
type brokenBlob struct {
	io.ReaderAt
	err error
}

// ReadAt reads.
func (b *brokenBlob) ReadAt(p []byte, off int64) (int, error) {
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
	ctx, cancel := c.untilClosing()
	defer cancel()
	return c.s.b.ImageNodes.ImageOrders(ctx, req)
}

func protoHold(c *call, req *api.ImageHoldRequest) (*api.WriteResponse, error) {
	return c.s.b.ImageNodes.HoldImages(c.ctx, req)
}

func protoAnnounceImage(c *call, req *api.ImageAnnounceRequest) (*api.WriteResponse, error) {
	if req.Image == nil {
		return nil, api.NewError(api.CodeInvalid, "", "the body has no Image")
	}
	if err := c.mayAnnounce(req); err != nil {
		c.note("image "+state.ShortDigest(req.Image.Digest), err)
		return nil, err
	}
	return c.s.b.ImageNodes.AnnounceImage(c.ctx, req)
}
