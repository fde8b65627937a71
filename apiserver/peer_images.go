package apiserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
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
		"node-protocol.images.restore":  respond(restoreImage),
		"node-protocol.images.copies":   withPeerBody(reportImageCopies),
		"node-protocol.images.sources":  withPeerBody(imageSources),
		"image.unused":                  read(listUnusedImages, nil),
	}
}

// ImageRestorer is an optional extension of Images. See api.Client.RestoreImage.
type ImageRestorer interface {
	Restore(ctx context.Context, digest string, archive io.Reader) error
}

func restoreImage(c *call) (*api.WriteResponse, error) {
	if !state.ValidDigest(c.id()) {
		return nil, api.NewError(api.CodeInvalid, "", "%.100q is not a digest", c.id())
	}
	images, ok := c.s.b.Images.(ImageRestorer)
	if !ok {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent does not store images")
	}

	err := images.Restore(c.ctx, c.id(), c.in)
	c.drain()
	if err != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "%s", err)
	}
	return &api.WriteResponse{}, nil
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

	snap := c.s.b.State.Snapshot()
	if snap.Image(req.Image.Digest) != nil && !req.Restored {
		c.s.importTimes.record(snap, req.Image.Digest, c.clusterNow(snap))
	}
	return c.s.b.ImageNodes.AnnounceImage(c.ctx, req)
}

// importStatusTimeout limits how long the leader waits for the other servers to report their imports.
const importStatusTimeout = 3 * time.Second

// imports counts the authorized imports that this server is forwarding, by the ID of the node that receives them.
type imports struct {
	mu     sync.Mutex
	byNode map[string]int
}

// begin counts an import until the returned function is called.
func (i *imports) begin(nodeID string) (end func()) {
	i.add(nodeID, 1)
	return func() { i.add(nodeID, -1) }
}

func (i *imports) add(nodeID string, n int) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.byNode == nil {
		i.byNode = map[string]int{}
	}
	if i.byNode[nodeID] += n; i.byNode[nodeID] == 0 {
		delete(i.byNode, nodeID)
	}
}

func (i *imports) has(nodeID string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.byNode[nodeID] > 0
}

func importStatus(c *call) (*api.ImportStatus, error) {
	return &api.ImportStatus{InProgress: c.s.imports.has(c.id())}, nil
}

// checkAnnounce rejects an image from a worker unless a user with image:write is importing on that worker. A restored
// image that is already in the state is accepted, because it only gains a holder.
func (c *call) checkAnnounce(req *api.ImageAnnounceRequest) error {
	snap := c.s.b.State.Snapshot()
	switch {
	case snap.MayServe(req.NodeID):
		return nil
	case req.Restored && (snap.Image(req.Image.Digest) != nil || snap.MayRestoreImages(req.NodeID, c.clusterNow(snap))):
		return nil
	case !req.Restored && c.s.importsOn(c.ctx, req.NodeID):
		return nil
	}
	return api.NewError(api.CodeForbidden, "import it with sudo on a server, or after `drover login`",
		"a worker cannot add an image to the cluster: that requires %s", api.CapImageWrite)
}

// importsOn reports whether any server is forwarding an import to a node.
func (s *Server) importsOn(ctx context.Context, nodeID string) bool {
	if s.imports.has(nodeID) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, importStatusTimeout)
	defer cancel()
	var found atomic.Bool
	var wg sync.WaitGroup
	for _, p := range s.b.Cluster.RaftPeers() {
		if p.ID == s.self().NodeID {
			continue
		}
		wg.Go(func() {
			if s.importsVia(ctx, p.Address, nodeID) {
				found.Store(true)
				cancel()
			}
		})
	}
	wg.Wait()
	return found.Load()
}

// importsVia reports whether another server is forwarding an import to a node.
func (s *Server) importsVia(ctx context.Context, addr, nodeID string) bool {
	other, err := s.servers.At("http://" + addr)
	if err != nil {
		return false
	}
	got, err := other.ImportStatus(ctx, nodeID)
	return err == nil && got.InProgress
}
