package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"reflect"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// ImageHolder is a node that stores a complete image.
type ImageHolder struct {
	NodeID   string
	Name     string
	PeerAddr string
	Status   string // a state.NodeStatus constant; empty if the node no longer exists
	Site     string `json:",omitempty"` // empty for the default site
}

// ImageListItem is an entry in a list of imported images.
type ImageListItem struct {
	Digest    string
	Names     []string // fully qualified; empty if newer imports took all names but a job still uses the image
	Size      int64    // bytes
	Platforms []string
	Source    string
	Copies    int   // desired number of nodes that store it
	Holders   int   // number of nodes that store it
	Live      int   // number of holders that are up
	CreatedAt int64 // nanoseconds since the Unix epoch

	CreateIndex uint64
	ModifyIndex uint64

	Private    bool     `json:",omitempty"` // only the jobs of Namespaces can run it
	Namespaces []string `json:",omitempty"`
}

// ImageView is an imported image with its nodes and jobs.
type ImageView struct {
	*state.Image
	HolderNodes []ImageHolder
	Jobs        []state.JobKey // jobs that use the image
	// Restoring is set while no ready node has the image, but an off-site backup does.
	Restoring bool `json:",omitempty"`
}

// ImageImportRequest specifies how to name the images of an archive and where to store them.
type ImageImportRequest struct {
	Name   string // "" means the names in the archive
	NodeID string // node to import on; empty for the connected agent, or any that stores images
	Source string // human-readable origin of the archive
	Copies int    // number of nodes that should store it; 0 means DefaultImageCopies
}

// DefaultImageCopies is the default number of nodes that store an imported image, so that it survives the loss of any
// two.
const DefaultImageCopies = 3

// ImageImportResponse lists the images that an import stored.
type ImageImportResponse struct {
	NodeID   string // the node that imported the archive
	NodeName string
	Images   []*state.Image
	Index    uint64 // Raft index at which the last image was stored
}

// ImageQuestion is a request to resolve an image tag to a digest.
type ImageQuestion struct {
	Image string
	Auth  map[string]any `json:",omitempty"` // the auth block of the task's config, for its registry
	// Login is a registry at which to try Auth, instead of resolving Image.
	Login string `json:",omitempty"`
	// Platforms asks the registry what a pinned Image is built for, instead of resolving it.
	Platforms bool `json:",omitempty"`
	// Local asks a node for the Volumes of an image that it has. Only servers can set it.
	Local *LocalImage `json:",omitempty"`
	// Namespace is set by the agent that receives the question. Its private images can answer.
	Namespace string `json:"-"`
}

// LocalImage is an imported image with a Digest, or else the image of a task's container.
type LocalImage struct {
	Digest        string `json:",omitempty"`
	AllocID, Task string `json:",omitempty"`
}

// ImageAnswer is the result of resolving an image tag.
type ImageAnswer struct {
	Image    string
	Digest   string `json:",omitempty"` // empty if unknown
	Imported bool   `json:",omitempty"` // resolved from an imported image instead of a registry
	Error    string `json:",omitempty"`
	// Code is CodeNotFound or CodeForbidden if Error is the registry's own answer.
	Code string `json:",omitempty"`
	// Cause explains some errors that have no Code.
	Cause cause.Code `json:",omitempty"`
	// Platforms answers a question for them, such as "linux/amd64,linux/arm64". Indexed is set if an index lists them.
	Platforms string `json:",omitempty"`
	Indexed   bool   `json:",omitempty"`
	// RegistryError is set if Digest comes from a mirror, whose tags may be stale. It says why the registry gave none.
	RegistryError string `json:",omitempty"`
	// Volumes lists the image's VOLUME directories, one a line, if Inspected is set. It accompanies Platforms.
	Volumes   string `json:",omitempty"`
	Inspected bool   `json:",omitempty"`
	// Built is when the image was built, in seconds since the Unix epoch, or 0. It accompanies Volumes.
	Built int64 `json:",omitempty"`
	// Manifests lists the entries of the index as ARCHITECTURE=DIGEST, with spaces between. It accompanies Platforms.
	Manifests string `json:",omitempty"`
}

// VolumePaths returns the entries of Volumes.
func (a ImageAnswer) VolumePaths() []string {
	return strings.FieldsFunc(a.Volumes, func(r rune) bool { return r == '\n' })
}

// ImageResolveRequest resolves several image tags.
type ImageResolveRequest struct{ Images []ImageQuestion }

// ImageResolveResponse holds the results in the order of the request.
type ImageResolveResponse struct{ Images []ImageAnswer }

const (
	// maxImageBody is the maximum size of an image archive.
	maxImageBody = 64 << 30
	// maxBlobReaders limits the number of agents that concurrently read images from one agent.
	maxBlobReaders = 16
)

func imageRoutes() []Route {
	return []Route{
		{
			Name: "image.list", Method: get, Path: "/v1/images",
			Capability: CapImageRead, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]ImageListItem](),
			Doc:      "list the images imported into the cluster",
		},
		{
			Name: "image.import", Method: put, Path: "/v1/images",
			Capability: CapImageWrite, Where: AtNode, Stream: true, Concurrency: 2, MaxBody: maxImageBody,
			Query: []string{"name", "node", "source", "copies", "namespace_limit"}, Media: []string{"application/json"},
			Response: reflect.TypeFor[ImageImportResponse](),
			Doc:      "import an image archive in docker save or OCI layout format",
		},
		imageLayersRoute(),
		{
			Name: "image.read", Method: get, Path: "/v1/image/{id}",
			Capability: CapImageRead, Scope: ScopeFilter,
			Where: AtLeader, Stale: true, Response: reflect.TypeFor[ImageView](),
			Doc: "read an imported image by name or digest",
		},
		{
			Name: "image.remove", Method: del, Path: "/v1/image/{id}",
			Capability: CapImageWrite, Where: AtLeader, Write: true, Retry: true, Query: []string{"force"},
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "remove a name from an image; removing the last name or the digest deletes the image",
		},
		{
			Name: "image.resolve", Method: put, Path: "/v1/images/resolve",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: Here, Retry: true, Concurrency: 16,
			Request: reflect.TypeFor[ImageResolveRequest](), Response: reflect.TypeFor[ImageResolveResponse](),
			Doc: "resolve image tags to digests, using imported images or registries",
		},
	}
}

// ImportImage uploads an archive to an agent that stores images. size is its length in bytes, or -1 if unknown.
func (c *Client) ImportImage(
	ctx context.Context, req ImageImportRequest, archive io.Reader, size int64,
) (*ImageImportResponse, error) {
	q := url.Values{}
	for name, v := range map[string]string{"name": req.Name, "node": req.NodeID, "source": req.Source} {
		if v != "" {
			q.Set(name, v)
		}
	}
	if req.Copies > 0 {
		q.Set("copies", strconv.Itoa(req.Copies))
	}
	x := apiCall{route: "image.import", query: q, stream: archive, length: size}
	return callInto[ImageImportResponse](ctx, c, x)
}

// Images returns one page of imported images.
func (c *Client) Images(ctx context.Context, q QueryOptions) ([]ImageListItem, QueryMeta, error) {
	return readInto[[]ImageListItem](ctx, c, "image.list", "", q, nil)
}

// Image reads an imported image by a name or its digest.
func (c *Client) Image(ctx context.Context, ref string, q QueryOptions) (*ImageView, QueryMeta, error) {
	return readInto[*ImageView](ctx, c, "image.read", ref, q, nil)
}

// FindImage returns the image whose name or digest equals ref, or the only one whose name or digest starts with it.
func (c *Client) FindImage(ctx context.Context, ref string, q QueryOptions) (*ImageView, error) {
	v, _, err := c.Image(ctx, ref, q)
	if !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrInvalid) {
		return v, err
	}
	q.Prefix, q.PerPage = ref, 50
	items, meta, listErr := c.Images(ctx, q)
	if listErr != nil || len(items) == 0 {
		return nil, err
	}
	match, err := uniqueMatch("image", ref, meta.NextToken != "", items, func(i ImageListItem) string {
		return i.Digest
	})
	if err != nil {
		return nil, err
	}
	v, _, err = c.Image(ctx, match.Digest, QueryOptions{Stale: q.Stale})
	return v, err
}

// RemoveImage removes a name from an image. If ref is the last name or a digest, it deletes the image. With force, it
// does so even if jobs use the image.
func (c *Client) RemoveImage(ctx context.Context, ref string, force bool, w WriteOptions) (*WriteResponse, error) {
	q := url.Values{}
	if force {
		q.Set("force", "true")
	}
	return writeInto[WriteResponse](ctx, c, "image.remove", ref, w, q, nil)
}

// ResolveImages resolves tags to digests, using imported images or registries.
func (c *Client) ResolveImages(ctx context.Context, questions []ImageQuestion) ([]ImageAnswer, error) {
	return c.ResolveImagesIn(ctx, "", questions)
}

// ResolveImagesIn is like ResolveImages for a job in the given namespace. An empty namespace means the client's.
func (c *Client) ResolveImagesIn(
	ctx context.Context, namespace string, questions []ImageQuestion,
) ([]ImageAnswer, error) {
	x := apiCall{route: "image.resolve", namespace: namespace, body: ImageResolveRequest{Images: questions}}
	out, err := callInto[ImageResolveResponse](ctx, c, x)
	if err != nil {
		return nil, err
	}
	if len(out.Images) != len(questions) {
		return nil, fmt.Errorf("resolve images at %s: got %d results for %d images", c.cfg.Addr, len(out.Images),
			len(questions))
	}
	return out.Images, nil
}

// ImageHoldersOf returns the nodes that have an image, with their addresses.
func ImageHoldersOf(snap *state.Snapshot, img *state.Image) []ImageHolder {
	var holders []ImageHolder
	for _, id := range img.Holders {
		holder := ImageHolder{NodeID: id}
		if n := snap.Node(id); n != nil {
			holder.Name = n.Name
			holder.PeerAddr = n.PeerAddr
			holder.Status, holder.Site = n.Status, n.Site
		}
		holders = append(holders, holder)
	}
	return holders
}
