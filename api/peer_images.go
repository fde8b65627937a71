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

// ImagePollRequest names the images on a node and waits for orders about them.
type ImagePollRequest struct {
	NodeID    string
	ClusterID string
	Index     uint64        // newest index that the node has seen
	Wait      time.Duration // how long to wait for something to do; at most MaxPollWait
	Held      []string      // digests of the images that are complete on the node
	Busy      []string      // digests of those being fetched, or that just failed
}

// ImagePollResponse is what a node is to do with its images. Those in no list are left alone.
type ImagePollResponse struct {
	ClusterID string
	Index     uint64 // of the state that the orders are made from

	Report   bool         `json:",omitempty"` // the cluster's record of the node differs: report again
	Announce []string     `json:",omitempty"` // held, but unknown to the cluster since a restore
	Drop     []string     `json:",omitempty"` // held, but removed by an operator
	Fetch    []ImageOrder `json:",omitempty"` // to fetch although nothing here needs them: too few nodes have them
}

// ImageOrder is an image to fetch and the nodes that have it.
type ImageOrder struct {
	Image   *state.Image
	Holders []ImageHolder
}

// ImageHoldRequest names all images that a node has.
type ImageHoldRequest struct {
	NodeID    string
	ClusterID string
	Boot      uint64
	Digests   []string
}

// ImageAnnounceRequest stores an image that a node has.
type ImageAnnounceRequest struct {
	NodeID    string
	ClusterID string
	RequestID string
	Image     *state.Image
	Restored  bool // the cluster knew it before: names since taken by other images stay with them
}

// ImportStatus is whether a server is forwarding an authorized import to a node.
type ImportStatus struct{ InProgress bool }

// ImportStatus asks a server whether it is forwarding an import to a node.
func (c *Client) ImportStatus(ctx context.Context, nodeID string) (*ImportStatus, error) {
	return callInto[ImportStatus](ctx, c, exchange{route: "node-protocol.images.import", id: nodeID})
}

func peerImageRoutes() []Route {
	return []Route{
		{
			Name: "image.blob", Method: get, Path: "/v1/node-protocol/images/blob/{id}", Peer: PeerMember,
			Capability: CapNode, Where: Here, Stream: true, Concurrency: maxBlobReaders,
			Media: []string{"application/octet-stream"},
			Doc:   "read a part of an image that the agent has, with Range from any byte on",
		},
		{
			Name: "node-protocol.images", Method: put, Path: "/v1/node-protocol/images", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Stale: true, Retry: true, Concurrency: 10_000,
			Timeout: 2 * MaxPollWait,
			Request: reflect.TypeFor[ImagePollRequest](), Response: reflect.TypeFor[ImagePollResponse](),
			Doc: "answer what a node is to do with its images",
		},
		{
			Name: "node-protocol.images.hold", Method: put, Path: "/v1/node-protocol/images/hold", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[ImageHoldRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "store which images a node has",
		},
		{
			Name: "node-protocol.images.announce", Method: put, Path: "/v1/node-protocol/images/announce",
			Peer:       PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[ImageAnnounceRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "store an image that a node imported",
		},
		{
			Name: "node-protocol.images.import", Method: get, Path: "/v1/node-protocol/images/import/{id}",
			Peer: PeerServer, Capability: CapServer, Where: Here, Response: reflect.TypeFor[ImportStatus](),
			Doc: "report whether this server is forwarding a user's import to a node",
		},
	}
}

// ReadImageBlob opens a part of an image on another agent, from an offset to its end. The caller closes it.
func (c *Client) ReadImageBlob(ctx context.Context, digest string, offset int64) (io.ReadCloser, error) {
	x := exchange{route: "image.blob", id: digest}
	if offset > 0 {
		x.from = offset
	}
	res, err := c.do(ctx, x)
	if err != nil {
		return nil, err
	}
	if began := res.Header.Get("Content-Range"); offset > 0 && began == "" {
		return nil, fmt.Errorf("read %s on %s from byte %d: the agent ignores the offset (%w)", digest, c.cfg.Addr,
			offset, res.Body.Close())
	}
	return res.Body, nil
}

// ImageOrders names the images on this node and waits for orders about them. With stale any server may answer.
func (c *Client) ImageOrders(ctx context.Context, req *ImagePollRequest, stale bool) (*ImagePollResponse, error) {
	x := exchange{route: "node-protocol.images", body: req, wait: req.Wait, query: url.Values{}}
	if stale {
		x.query.Set("stale", "true")
	}
	return callInto[ImagePollResponse](ctx, c, x)
}

// HoldImages says which images this node has.
func (c *Client) HoldImages(ctx context.Context, req *ImageHoldRequest) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node-protocol.images.hold", "", WriteOptions{}, nil, req)
}

// AnnounceImage stores an image that this node has.
func (c *Client) AnnounceImage(ctx context.Context, req *ImageAnnounceRequest) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node-protocol.images.announce", "",
		WriteOptions{RequestID: req.RequestID}, nil, req)
}
