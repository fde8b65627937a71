package api

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"reflect"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// ImageHolder is a node that has a whole image.
type ImageHolder struct {
	NodeID   string
	Name     string
	PeerAddr string
	Status   string // of the node: a state.NodeStatus constant; "" when the cluster has forgotten it
}

// ImageListItem is one imported image of a list.
type ImageListItem struct {
	Digest    string
	Names     []string // in full; none when newer imports took them and a job still needs the image
	Size      int64    // bytes
	Platforms []string
	Source    string
	Copies    int   // nodes that should have it
	Holders   int   // nodes that have it
	Live      int   // of these, how many are up
	CreatedAt int64 // nanoseconds since the Unix epoch

	CreateIndex uint64
	ModifyIndex uint64
}

// ImageView is an imported image with its nodes and jobs.
type ImageView struct {
	*state.Image
	HolderNodes []ImageHolder
	Jobs        []state.JobKey // that need it
}

// ImageImportRequest says how to name an archive's images and where to store them.
type ImageImportRequest struct {
	Name   string // "" means the names in the archive
	NodeID string // the node to import on; "" means the agent asked, or one that can
	Source string // where it came from, for people
	Copies int    // nodes that should have it; 0 means DefaultImageCopies
}

// DefaultImageCopies is how many nodes keep an imported image: it survives the loss of any two.
const DefaultImageCopies = 3

// ImageImportResponse is what an import stored.
type ImageImportResponse struct {
	NodeID   string // where it was imported
	NodeName string
	Images   []*state.Image
	Index    uint64 // Raft index at which the last is stored
}

// ImageQuestion asks for the digest of an image's tag.
type ImageQuestion struct {
	Image string
	Auth  map[string]any `json:",omitempty"` // the auth block of the task's config, for its registry
}

// ImageAnswer is the digest of a tag.
type ImageAnswer struct {
	Image    string
	Digest   string `json:",omitempty"` // "" when it is not known
	Imported bool   `json:",omitempty"` // it is an imported image; else a registry answered
	Error    string `json:",omitempty"`
}

// ImageResolveRequest asks about several images at once.
type ImageResolveRequest struct{ Images []ImageQuestion }

// ImageResolveResponse answers in the order of the questions.
type ImageResolveResponse struct{ Images []ImageAnswer }

// What happens to the image tags of a job when it is registered or planned.
const (
	PinAuto     = "auto"     // tags of imported images become digests, others stay
	PinRequired = "required" // a tag without a digest is an error
	PinOff      = "off"      // tags stay tags
)

// ImagePin is one image of a job whose tag was replaced by a digest.
type ImagePin struct {
	TaskGroup string
	Task      string
	Image     string // as the job has it
	Digest    string
	Imported  bool // it is an imported image; else a registry answered
}

const (
	// maxImageBody bounds an archive of images.
	maxImageBody = 64 << 30
	// maxBlobReaders bounds how many agents read images from one agent at a time.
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
			Query: []string{"name", "node", "source", "copies"}, Media: []string{"application/json"},
			Response: reflect.TypeFor[ImageImportResponse](),
			Doc:      "import an archive of images, as docker save writes it or an OCI layout",
		},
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
			Doc:      "remove a name from an image; with its last name or by digest, remove the image",
		},
		{
			Name: "image.resolve", Method: put, Path: "/v1/images/resolve",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: Here, Retry: true, Concurrency: 16,
			Request: reflect.TypeFor[ImageResolveRequest](), Response: reflect.TypeFor[ImageResolveResponse](),
			Doc: "resolve image tags to digests, by the imported images or the registries",
		},
	}
}

// ImportImage sends an archive of size bytes, or -1 when that is not known, to an agent that stores images.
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
	x := exchange{route: "image.import", query: q, stream: archive, length: size}
	return callInto[ImageImportResponse](ctx, c, x)
}

// Images lists the imported images, one page.
func (c *Client) Images(ctx context.Context, q QueryOptions) ([]ImageListItem, QueryMeta, error) {
	return readInto[[]ImageListItem](ctx, c, "image.list", "", q, nil)
}

// Image reads an imported image by a name or its digest.
func (c *Client) Image(ctx context.Context, ref string, q QueryOptions) (*ImageView, QueryMeta, error) {
	return readInto[*ImageView](ctx, c, "image.read", ref, q, nil)
}

// FindImage reads the image with the name or digest ref, or the only one that begins with it.
func (c *Client) FindImage(ctx context.Context, ref string, q QueryOptions) (*ImageView, error) {
	v, _, err := c.Image(ctx, ref, q)
	if err == nil {
		return v, nil
	}
	q.Prefix, q.PerPage = ref, 50
	items, meta, listErr := c.Images(ctx, q)
	if listErr != nil || len(items) == 0 {
		return nil, err
	}
	one, err := unique("image", ref, meta.NextToken != "", items, func(i ImageListItem) string { return i.Digest })
	if err != nil {
		return nil, err
	}
	v, _, err = c.Image(ctx, one.Digest, QueryOptions{Stale: q.Stale})
	return v, err
}

// RemoveImage removes a name from an image; with its last name or by digest, the image. With force also when jobs need
// it.
func (c *Client) RemoveImage(ctx context.Context, ref string, force bool, w WriteOptions) (*WriteResponse, error) {
	q := url.Values{}
	if force {
		q.Set("force", "true")
	}
	return writeInto[WriteResponse](ctx, c, "image.remove", ref, w, q, nil)
}

// ResolveImages resolves tags to digests, by the imported images or the registries.
func (c *Client) ResolveImages(ctx context.Context, questions []ImageQuestion) ([]ImageAnswer, error) {
	return c.ResolveImagesIn(ctx, "", questions)
}

// ResolveImagesIn is ResolveImages for a job of a namespace; "" means the client's.
func (c *Client) ResolveImagesIn(
	ctx context.Context, namespace string, questions []ImageQuestion,
) ([]ImageAnswer, error) {
	x := exchange{route: "image.resolve", namespace: namespace, body: ImageResolveRequest{Images: questions}}
	out, err := callInto[ImageResolveResponse](ctx, c, x)
	if err != nil {
		return nil, err
	}
	if len(out.Images) != len(questions) {
		return nil, fmt.Errorf("ask %s about images: %d answers to %d questions", c.cfg.Addr, len(out.Images),
			len(questions))
	}
	return out.Images, nil
}

// KeepsImages reports whether a node can store imported images.
func KeepsImages(n *state.Node) bool {
	return n.Drivers["containerd"].Healthy || n.Drivers["fake"].Healthy
}

// PinImages appends to the tags of a job's images the digests that resolve returns: app:1 becomes app:1@sha256:….
// Images that it answers "" for, files, and names known only when a task starts stay as they are.
func PinImages(job *state.Job, resolve func(image string, task *state.Task) (digest string, imported bool)) []ImagePin {
	var pins []ImagePin
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for k := range g.Tasks {
			t := &g.Tasks[k]
			text, ok := t.TaskImage()
			if !ok {
				continue
			}
			// As people write it for Nomad's drivers.
			text = strings.TrimPrefix(strings.TrimPrefix(text, "https://"), "docker://")
			ref, err := state.ParseImage(text)
			if err != nil {
				continue
			}
			t.Config["image"] = text
			if ref.Digest != "" {
				continue
			}
			digest, imported := resolve(text, t)
			if digest == "" {
				continue
			}
			t.Config["image"] = tagged(text) + "@" + digest
			pins = append(pins, ImagePin{TaskGroup: g.Name, Task: t.Name, Image: text, Digest: digest,
				Imported: imported})
		}
	}
	return pins
}

// ImageQuestions asks for the digests of a job's image tags, once for each.
func ImageQuestions(job *state.Job) []ImageQuestion {
	var questions []ImageQuestion
	asked := map[string]bool{}
	PinImages(job, func(image string, t *state.Task) (string, bool) {
		if !asked[image] {
			asked[image] = true
			questions = append(questions, ImageQuestion{Image: image, Auth: authOf(t)})
		}
		return "", false
	})
	return questions
}

// PinAnswers pins the tags of a job that answers know.
func PinAnswers(job *state.Job, answers []ImageAnswer) []ImagePin {
	known := map[string]ImageAnswer{}
	for _, a := range answers {
		known[a.Image] = a
	}
	return PinImages(job, func(image string, _ *state.Task) (string, bool) {
		return known[image].Digest, known[image].Imported
	})
}

// authOf is the registry login of a task.
func authOf(t *state.Task) map[string]any {
	switch auth := t.Config["auth"].(type) {
	case map[string]any:
		return auth
	case []any:
		if len(auth) == 1 {
			one, _ := auth[0].(map[string]any)
			return one
		}
	case []map[string]any:
		if len(auth) == 1 {
			return auth[0]
		}
	}
	return nil
}

// tagged adds the default tag to a name without one.
func tagged(image string) string {
	if strings.Contains(image[strings.LastIndexByte(image, '/')+1:], ":") {
		return image
	}
	return image + ":latest"
}
