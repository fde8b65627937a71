package api

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// ImagePollRequest lists the images on a node and waits for instructions about them.
type ImagePollRequest struct {
	NodeID    string
	ClusterID string
	Index     uint64        // newest index that the node has seen
	Wait      time.Duration // how long to wait for instructions; at most MaxPollWait
	Held      []string      // digests of the images that are complete on the node
	Busy      []string      // digests of images that are being fetched or have just failed
}

// ImagePollResponse tells a node what to do with its images. Images that are in no list are left unchanged.
type ImagePollResponse struct {
	ClusterID string
	Index     uint64 // state index that the instructions are based on

	Report   bool         `json:",omitempty"` // the cluster's record is out of date, so the node must report again
	Announce []string     `json:",omitempty"` // on the node, but unknown to the cluster since a restore
	Drop     []string     `json:",omitempty"` // on the node, but removed by an operator
	Fetch    []ImageOrder `json:",omitempty"` // under-replicated images that the node should fetch
}

// ImageOrder is an image to fetch and the nodes that have it.
type ImageOrder struct {
	Image   *state.Image
	Holders []ImageHolder
}

// ImageHoldRequest reports all images that a node stores.
type ImageHoldRequest struct {
	NodeID    string
	ClusterID string
	Boot      uint64
	Digests   []string
}

// ImageAnnounceRequest registers an image that a node stores.
type ImageAnnounceRequest struct {
	NodeID    string
	ClusterID string
	RequestID string
	Image     *state.Image
	Restored  bool // re-announced after a restore; names that other images took are not reclaimed
}

// ImportStatus reports whether a server is forwarding an authorized import to a node.
type ImportStatus struct{ InProgress bool }

// ImportStatus asks a server whether it is forwarding an import to a node.
func (c *Client) ImportStatus(ctx context.Context, nodeID string) (*ImportStatus, error) {
	return callInto[ImportStatus](ctx, c, apiCall{route: "node-protocol.images.import", id: nodeID})
}

func peerImageRoutes() []Route {
	return append([]Route{
		{
			Name: "image.blob", Method: get, Path: "/v1/node-protocol/images/blob/{id}", Peer: PeerMember,
			Capability: CapNode, Where: Here, Stream: true, Concurrency: maxBlobReaders,
			Media: []string{"application/octet-stream"},
			Doc:   "read an image blob from the agent; supports Range requests",
		},
		{
			Name: "node-protocol.images", Method: put, Path: "/v1/node-protocol/images", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Stale: true, Retry: true, Concurrency: 10_000,
			Timeout: 2 * MaxPollWait,
			Request: reflect.TypeFor[ImagePollRequest](), Response: reflect.TypeFor[ImagePollResponse](),
			Doc: "poll for the images that a node should fetch, announce or drop",
		},
		{
			Name: "node-protocol.images.hold", Method: put, Path: "/v1/node-protocol/images/hold", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[ImageHoldRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "report the images that a node stores",
		},
		{
			Name: "node-protocol.images.announce", Method: put, Path: "/v1/node-protocol/images/announce",
			Peer:       PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[ImageAnnounceRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "register an image that a node has imported",
		},
		{
			Name: "node-protocol.images.import", Method: get, Path: "/v1/node-protocol/images/import/{id}",
			Peer: PeerServer, Capability: CapServer, Where: Here, Response: reflect.TypeFor[ImportStatus](),
			Doc: "report whether this server is forwarding a user's import to a node",
		},
		{
			Name: "node-protocol.images.restore", Method: put, Path: "/v1/node-protocol/images/restore/{id}",
			Peer: PeerServer, Capability: CapServer, Where: Here, Stream: true, Concurrency: 2, MaxBody: maxImageBody,
			Media: []string{"application/json"}, Response: reflect.TypeFor[WriteResponse](),
			Doc: "store an imported image from a backup on a node",
		},
	}, imageCopyRoutes()...)
}

// RestoreImage makes another agent a holder of an image that the cluster knows. archive is an OCI layout.
func (c *Client) RestoreImage(ctx context.Context, digest string, archive io.Reader) error {
	x := apiCall{route: "node-protocol.images.restore", id: digest, stream: archive, length: -1}
	_, err := callInto[WriteResponse](ctx, c, x)
	return err
}

// ReadImageBlob streams an image blob from another agent, starting at offset. The caller must close the reader.
func (c *Client) ReadImageBlob(ctx context.Context, digest string, offset int64) (io.ReadCloser, error) {
	x := apiCall{route: "image.blob", id: digest}
	if offset > 0 {
		x.rangeStart = offset
	}
	res, err := c.do(ctx, x)
	if err != nil {
		return nil, err
	}
	if contentRange := res.Header.Get("Content-Range"); offset > 0 && contentRange == "" {
		return nil, fmt.Errorf("read %s on %s from byte %d: the agent ignores the offset (%w)", digest, c.cfg.Addr,
			offset, res.Body.Close())
	}
	return res.Body, nil
}

// ImageOrders reports this node's images and waits for instructions about them. If stale is set, any server may
// respond.
func (c *Client) ImageOrders(ctx context.Context, req *ImagePollRequest, stale bool) (*ImagePollResponse, error) {
	x := apiCall{route: "node-protocol.images", body: req, wait: req.Wait, query: url.Values{}}
	if stale {
		x.query.Set("stale", "true")
	}
	return callInto[ImagePollResponse](ctx, c, x)
}

// HoldImages reports the images that this node stores.
func (c *Client) HoldImages(ctx context.Context, req *ImageHoldRequest) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node-protocol.images.hold", "", WriteOptions{}, nil, req)
}

// AnnounceImage registers an image that this node stores.
func (c *Client) AnnounceImage(ctx context.Context, req *ImageAnnounceRequest) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node-protocol.images.announce", "",
		WriteOptions{RequestID: req.RequestID}, nil, req)
}
