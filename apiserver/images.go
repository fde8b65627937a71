package apiserver

import (
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func imageHandlers() handlers {
	return handlers{
		"image.list":     read(listImages, watchImages),
		"image.import":   importImage,
		"image.layers":   withBody(findStoredLayers),
		"image.read":     read(readImage, nil),
		"image.remove":   respond(removeImage),
		"image.outdated": respond(listOutdated),
		"image.resolve":  withBody(resolveImages),
	}
}

// maxResolveImages limits the images in one resolve request.
const maxResolveImages = 200

func watchImages(*call) watchFor {
	return watchFor{
		keys: []state.Key{state.KeyImages(), state.KeyNodes()},
		changed: func(snap *state.Snapshot, since uint64) bool {
			for range snap.NodesDirtySince(since) { // for the number of live holders
				return true
			}
			return snap.ImagesChangedAt() > since
		},
	}
}

func listImages(c *call, snap *state.Snapshot) ([]api.ImageListItem, error) {
	visible := c.imageFilter(snap, api.CapImageRead)
	rows := filtered(snap.Images(), func(img *state.Image) bool {
		return !img.Removed && images.HasPrefix(img, c.opts.prefix) && visible(img)
	})
	return page(c, rows, func(img *state.Image) string { return img.Digest }, func(img *state.Image) api.ImageListItem {
		return api.ImageListItem{
			Digest: img.Digest, Names: img.Names, Size: img.Size, Platforms: img.Platforms, Source: img.Source,
			Copies:  img.Copies,
			Holders: len(img.Holders), Live: len(snap.LiveHolders(img)), CreatedAt: snap.Date(img.CreatedAt),
			CreateIndex: img.CreateIndex, ModifyIndex: img.ModifyIndex,
			Private: img.Private, Namespaces: img.Namespaces,
		}
	})
}

// image returns the image named in the path.
func (c *call) image(snap *state.Snapshot) (*state.Image, error) {
	ref, err := state.ParseImage(c.id())
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "use a name such as app:1, or a digest", "%s", err)
	}
	img := snap.FindImageFrom(c.opts.namespace, ref)
	if img == nil {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover image list` or GET /v1/images",
			"imported image %q not found", c.id())
	}
	return img, nil
}

func readImage(c *call, snap *state.Snapshot) (*api.ImageView, error) {
	img, err := c.image(snap)
	if err != nil {
		return nil, err
	}
	users := slices.DeleteFunc(snap.ImageUsers(img), func(j state.JobKey) bool { return !c.canSee(j.Namespace) })
	return &api.ImageView{Image: snap.DatedImage(img), HolderNodes: ImageHoldersOf(snap, img), Jobs: users,
		Restoring: backup.ImageNeedsRestore(snap, img)}, nil
}

// ImageHoldersOf returns the nodes that store an image.
func ImageHoldersOf(snap *state.Snapshot, img *state.Image) []api.ImageHolder {
	return api.ImageHoldersOf(snap, img)
}

func removeImage(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	force := p.flag("force")
	if p.err != nil {
		return nil, p.err
	}
	ref, err := state.ParseImage(c.id())
	if err != nil {
		return nil, api.NewError(api.CodeInvalid, "use a name such as app:1, or a digest", "%s", err)
	}

	cmd := state.RemoveImage{RequestID: c.requestID, Ref: ref, Force: force, Time: c.s.b.Now()}
	if c.s.b.State.Snapshot().Level() >= feature.PrivateImages {
		cmd.Namespace = c.opts.namespace
	}
	return c.commit(cmd)
}

// importImage imports an archive as it arrives.
func importImage(c *call) error {
	p := parser{values: c.query}
	req := &api.ImageImportRequest{
		Name: c.query.Get("name"), NodeID: c.query.Get("node"), Source: c.query.Get("source"),
		Copies: int(min(p.uint("copies"), state.MaxImageCopies)),
	}
	if p.err != nil {
		return p.err
	}
	if req.Copies == 0 {
		req.Copies = api.DefaultImageCopies
	}
	if c.r.ContentLength == 0 {
		return api.NewError(api.CodeInvalid, "send an archive written by `docker save`", "the request body is empty")
	}
	body := &bodyReader{r: c.in}
	res, err := c.storeImage(req, body)
	if err != nil {
		if body.err != nil && !errors.Is(body.err, io.EOF) {
			return c.bodyError(body.err)
		}
		c.drain()
		return err
	}
	c.index = res.Index
	return c.reply(res)
}

// drain discards the rest of the body, within limits. A client that is still sending could otherwise miss the response.
func (c *call) drain() {
	const maxBytes, timeout = 256 << 20, 10 * time.Second
	deadline := time.Now().Add(timeout)
	buf := make([]byte, 1<<20)
	for n := 0; n < maxBytes && time.Now().Before(deadline); {
		k, err := c.in.Read(buf)
		if err != nil {
			return
		}
		n += k
	}
}

func resolveImages(c *call, req *api.ImageResolveRequest) (*api.ImageResolveResponse, error) {
	if len(req.Images) > maxResolveImages {
		return nil, api.NewError(api.CodeTooLarge, "split the request",
			"the request has %d images, the limit is %d", len(req.Images), maxResolveImages)
	}
	if c.s.b.ResolveImages == nil {
		return nil, api.NewError(api.CodeUnavailable, "use another agent", "this agent cannot resolve images")
	}
	answers, err := c.resolveQuestions(req.Images)
	return &api.ImageResolveResponse{Images: answers}, err
}

func checkPinMode(mode string) error {
	if !slices.Contains([]string{"", api.PinAuto, api.PinKeep, api.PinRequired, api.PinOff}, mode) {
		return api.NewError(api.CodeInvalid, "",
			"invalid Pin %q: expected %q, %q, %q or %q", mode, api.PinAuto, api.PinKeep, api.PinRequired, api.PinOff)
	}
	return nil
}

// pinImages replaces the tags of imported images with digests.
func pinImages(snap *state.Snapshot, job *state.Job, mode string) ([]api.ImagePin, error) {
	if err := checkPinMode(mode); err != nil || mode == api.PinOff {
		return nil, err
	}
	pins := api.PinImages(job, func(image string, t *state.Task) (string, bool) {
		if mode == api.PinKeep {
			if digest, _ := pinning.KeptDigest(snap, job, t); digest != "" {
				return digest, snap.Image(digest) != nil
			}
		}
		if digest, keeps := pinning.PodDigest(snap, job, t); keeps {
			return digest, snap.Image(digest) != nil
		}

		ref, err := state.ParseImage(image)
		if err != nil {
			return "", false
		}
		if img := snap.FindImageFor(job.Namespace, ref); img != nil {
			return img.Digest, true
		}
		return "", false
	})
	if mode != api.PinRequired {
		return pins, nil
	}
	var unpinned error
	api.PinImages(job, func(image string, t *state.Task) (string, bool) {
		if unpinned == nil {
			unpinned = api.NewError(api.CodeInvalid,
				"import the image, refer to it by digest, or keep its tag with --pin=auto",
				"cannot determine the digest of image %q of task %q: it is not imported, and its registry did not "+
					"respond",
				image, t.Name)
		}
		return "", false
	})
	return pins, unpinned
}

// admitRevertedImages refuses to revert to a version whose image has been removed, if no registry can have it either.
func (c *call) admitRevertedImages(snap *state.Snapshot, cmd state.Command) error {
	if name := strings.TrimSuffix(c.rt.Name, ".data"); name != "job.revert" && name != "stack.revert" {
		return nil
	}

	for _, a := range storedJobs(snap, cmd) {
		if name := removedImage(snap, a.Job); name != "" {
			return api.NewError(api.CodeConflict, "choose a newer version, or build and deploy that one again",
				"cannot revert job %s: its image %s has been removed from the cluster", a.Job.ID, name)
		}
	}
	return nil
}

// removedImage returns the name of an image below imageimport.Domain that a job needs and the cluster lacks, or "".
func removedImage(snap *state.Snapshot, job *state.Job) string {
	for _, g := range job.TaskGroups {
		for _, t := range g.Tasks {
			image, _ := t.TaskImage()
			ref, err := state.ParseImage(image)
			if err == nil && imageimport.NamespaceOf(ref.Name) != "" && snap.FindImage(ref) == nil {
				return ref.Name
			}
		}
	}
	return ""
}
