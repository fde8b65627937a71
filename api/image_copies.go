package api

import (
	"context"
	"net/url"
	"reflect"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/state"
)

func imageCopyRoutes() []Route {
	return []Route{
		{
			Name: "image.unused", Method: get, Path: "/v1/images/unused",
			Capability: CapImageRead, Where: AtLeader, Stale: true, Response: reflect.TypeFor[[]*state.Image](),
			Query: []string{"min_age", "expendable"},
			Doc:   "list the imported images that no job version needs",
		},
		{
			Name: "node-protocol.images.copies", Method: put, Path: "/v1/node-protocol/images/copies", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[imageshare.CopyReport](), Response: reflect.TypeFor[imageshare.CopyOrders](),
			Doc: "report a node's pulled images, and get those that it should keep",
		},
		{
			Name: "node-protocol.images.sources", Method: put, Path: "/v1/node-protocol/images/sources", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[imageshare.SourceQuery](), Response: reflect.TypeFor[imageshare.ImageSources](),
			Doc: "find the nodes that have a pulled image",
		},
	}
}

// UnusedImages returns the imported images that no stored version of any job needs, except those of the last hour.
func (c *Client) UnusedImages(ctx context.Context, q QueryOptions) ([]*state.Image, QueryMeta, error) {
	return readInto[[]*state.Image](ctx, c, "image.unused", "", q, nil)
}

// UnusedImagesOlderThan is like UnusedImages with another age.
func (c *Client) UnusedImagesOlderThan(ctx context.Context, age time.Duration, q QueryOptions) ([]*state.Image, error) {
	unused, _, err := readInto[[]*state.Image](ctx, c, "image.unused", "", q, url.Values{"min_age": {age.String()}})
	return unused, err
}

// ReportImageCopies reports this node's pulled images to the leader. It is for agents only.
func (c *Client) ReportImageCopies(ctx context.Context, req *imageshare.CopyReport) (*imageshare.CopyOrders, error) {
	return callInto[imageshare.CopyOrders](ctx, c, apiCall{route: "node-protocol.images.copies", body: req})
}

// ImageSources asks the leader where this node can fetch a pulled image. It is for agents only.
func (c *Client) ImageSources(ctx context.Context, req *imageshare.SourceQuery) (*imageshare.ImageSources, error) {
	return callInto[imageshare.ImageSources](ctx, c, apiCall{route: "node-protocol.images.sources", body: req})
}
