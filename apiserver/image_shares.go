package apiserver

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/auth/hostaccess"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
)

// This file lets a caller who may deploy to a namespace manage the images of its share, without api.CapImageWrite.

// shareLimitParameter tells the receiving node that an import goes into a share.
const shareLimitParameter = "namespace_limit"

// shareImporter is an optional extension of Images.
type shareImporter interface {
	StoredLayers(context.Context, *imageimport.Question, *imageimport.Share) (*imageimport.Answer, error)
	ImportShared(
		context.Context, *api.ImageImportRequest, io.Reader, imageimport.Share,
	) (*api.ImageImportResponse, error)
}

// mayHaveShare reports whether the route concerns images, and the caller may deploy to some namespace.
func (c *call) mayHaveShare() bool {
	aboutImages := c.rt.Capability == api.CapImageRead || c.rt.Capability == api.CapImageWrite
	return aboutImages && c.s.b.Limits.MaxNamespaceImages > 0 && c.grant.node == "" &&
		c.grant.Somewhere(api.CapSubmitJob) && !c.grant.DeniesImages()
}

// limitedToShare reports whether this server has authorized a request for images only because of a share.
func (c *call) limitedToShare() bool {
	return c.mayHaveShare() && !c.grant.Allows(c.rt.Capability, "")
}

// ownsShare reports whether the caller may deploy to all namespaces whose images are below drover.local/namespace/. If
// there is none, the first job would create it.
func (c *call) ownsShare(snap *state.Snapshot, namespace string) bool {
	slug, exists := imageimport.Slug(namespace), false
	if slug == "" {
		return false
	}
	if c.grant.Everywhere(api.CapSubmitJob) {
		return true
	}

	for n := range snap.Namespaces() {
		if imageimport.Slug(n.Name) != slug {
			continue
		}
		if !c.grant.Allows(api.CapSubmitJob, n.Name) {
			return false
		}
		exists = true
	}
	return exists || c.grant.Allows(api.CapSubmitJob, namespace)
}

// shareOf returns the owner of the share that an image belongs to, or "". One that was imported with api.CapImageWrite
// belongs to a share if all its names are below it, and no other namespace has been given the image.
func shareOf(img *state.Image) string {
	if owner := imageimport.OwnerOf(img); owner != "" {
		return owner
	}

	var slugs []string
	for _, name := range img.Names {
		slugs = append(slugs, imageimport.Slug(imageimport.NamespaceOf(name)))
	}
	for _, namespace := range img.Namespaces {
		slugs = append(slugs, imageimport.Slug(namespace))
	}

	if len(slices.Compact(slugs)) != 1 {
		return ""
	}
	return slugs[0]
}

// imageFilter returns a function that reports whether an authorized caller has a capability for an image.
func (c *call) imageFilter(snap *state.Snapshot, need api.Capability) func(*state.Image) bool {
	if !c.mayHaveShare() || c.grant.Allows(need, "") {
		return func(*state.Image) bool { return true }
	}
	return c.shareFilter(snap, need)
}

// shareFilter returns a function that reports whether the caller's shares give it a capability for an image.
func (c *call) shareFilter(snap *state.Snapshot, need api.Capability) func(*state.Image) bool {
	owns := map[string]bool{}
	privilegedUsers := sync.OnceValue(func() map[string]*state.Job {
		isOrdinary := func(j *state.Job) bool { return !c.isOutOfReach(snap, j) }
		return images.Users(snap, slices.DeleteFunc(images.StoredVersions(snap), isOrdinary))
	})

	return func(img *state.Image) bool {
		owner := shareOf(img)
		if _, known := owns[owner]; !known {
			owns[owner] = c.ownsShare(snap, owner)
		}

		// What the namespace has imported itself counts against its limit, so it can always free that space.
		if !owns[owner] || need == api.CapImageRead || imageimport.OwnerOf(img) != "" {
			return owns[owner]
		}
		return privilegedUsers()[img.Digest] == nil
	}
}

// isOutOfReach reports whether a job version is privileged, and the caller lacks host access in its namespace.
func (c *call) isOutOfReach(snap *state.Snapshot, j *state.Job) bool {
	return !c.grant.Allows(api.CapHostAccess, j.Namespace) && len(hostaccess.Uses(snap, c.grant.Rights, j)) > 0
}

// mayRemoveImage reports whether the route image.remove would accept the caller for an image.
func (c *call) mayRemoveImage(snap *state.Snapshot, img *state.Image) bool {
	hasShares := c.s.b.Limits.MaxNamespaceImages > 0 && !c.grant.DeniesImages()
	return c.grant.Allows(api.CapImageWrite, "") || (hasShares && c.shareFilter(snap, api.CapImageWrite)(img))
}

// checkShareAccess is checkAccess for a caller who is limited to shares.
func (c *call) checkShareAccess(snap *state.Snapshot) error {
	switch c.rt.Name {
	case "image.list", "image.unused": // their handlers filter
		return nil
	case "image.import", "image.layers":
		return c.checkShareName(snap, c.query.Get("name"))
	case "image.read", "image.remove":
		img, _ := c.image(snap) // a missing image gets the same error as another's
		isOwn := img != nil && c.imageFilter(snap, c.rt.Capability)(img)
		isFree := img == nil && c.ownsShare(snap, imageimport.NamespaceOf(c.id()))
		if (isOwn || isFree) && !c.query.Has("force") {
			return nil
		}
	}
	return c.permissionDenied(c.rt.Capability, "")
}

// checkShareName returns an error if the caller may not give an image a name.
func (c *call) checkShareName(snap *state.Snapshot, name string) error {
	if !c.ownsShare(snap, imageimport.NamespaceOf(name)) {
		return api.NewError(api.CodeForbidden,
			"import one image at a time, with --name "+imageimport.Domain+"/NAMESPACE/NAME:TAG; "+
				"you are authenticated as "+c.grant.name(),
			"permission denied: an import requires %s, unless the image has one name, below %s/NAMESPACE/ for a "+
				"namespace that you may deploy to", api.CapImageWrite, imageimport.Domain)
	}

	// The image would run with the privileges of such a job, at the latest when the job is submitted again.
	exceedsCaller := func(j *state.Job) bool { return c.isOutOfReach(snap, j) }
	if slices.ContainsFunc(images.VersionsNaming(snap, name), exceedsCaller) {
		return api.NewError(api.CodeForbidden, "choose another name",
			"permission denied: a privileged job refers to %s, so importing it requires %s", name, api.CapImageWrite)
	}
	return nil
}

// shareWarnings says if a privileged job runs images that a less trusted caller may have imported. checkShareName
// protects only the names that such a job already has.
func (c *call) shareWarnings(snap *state.Snapshot, job *state.Job) (warnings []string) {
	if c.grant.Confined(api.CapSubmitJob, job.Namespace) {
		return nil
	}

	for _, img := range images.ImportedFor(snap, job) {
		if owner := imageimport.OwnerOf(img); owner != "" {
			warnings = append(warnings, fmt.Sprintf("job %q is privileged, and runs image %s of namespace %q, which "+
				"anyone who may deploy there can have imported", job.ID, images.Label(img), owner))
		}
	}
	if len(warnings) == 0 || len(hostaccess.Uses(snap, auth.RightsOf(), job)) == 0 {
		return nil
	}
	return warnings
}

// share returns the share that an import goes into, or nil.
func (c *call) share() (*imageimport.Share, error) {
	p := parser{values: c.query}
	share := &imageimport.Share{
		Owner: imageimport.Slug(imageimport.NamespaceOf(c.query.Get("name"))),
		Limit: int64(min(p.uint(shareLimitParameter), math.MaxInt64)),
	}

	switch {
	case c.limitedToShare():
		share.Limit = c.s.b.Limits.MaxNamespaceImages
	case !c.query.Has(shareLimitParameter):
		return nil, nil
	}
	if share.Owner == "" {
		return nil, api.NewError(api.CodeInvalid, "", "%s requires a name below %s/NAMESPACE/", shareLimitParameter,
			imageimport.Domain)
	}
	return share, p.err
}

// storeImage imports an archive, into a share if the caller is limited to one.
func (c *call) storeImage(req *api.ImageImportRequest, archive io.Reader) (*api.ImageImportResponse, error) {
	share, err := c.share()
	importer, ok := c.s.b.Images.(shareImporter)
	switch {
	case err != nil:
		return nil, err
	case share == nil:
		return c.s.b.Images.Import(c.ctx, req, archive)
	case !ok:
		return nil, api.NewError(api.CodeUnavailable, "", "this agent cannot import images for a namespace")
	}
	return importer.ImportShared(c.ctx, req, archive, *share)
}

func findStoredLayers(c *call, q *imageimport.Question) (*imageimport.Answer, error) {
	if len(q.Layers) > imageimport.MaxLayers {
		return nil, api.NewError(api.CodeInvalid, "", "the request has %d layers, the limit is %d", len(q.Layers),
			imageimport.MaxLayers)
	}
	share, err := c.share()
	if err != nil {
		return nil, err
	}

	importer, ok := c.s.b.Images.(shareImporter)
	if !ok {
		return &imageimport.Answer{NodeID: c.s.self().NodeID, Stored: []string{}}, nil
	}
	return importer.StoredLayers(c.ctx, q, share)
}
