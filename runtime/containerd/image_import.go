package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
	"uuid"

	"github.com/containerd/containerd/v2/client"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

const (
	// importRefPrefix starts the ingest refs and the lease ID of an import. See session.importPrefix.
	importRefPrefix = "drover-import-"
	// leaseTTL is the time after which containerd releases the leases of an agent that died.
	leaseTTL = 24 * time.Hour
)

// ImportImage stores the images in an archive, which is the output of `docker save` or an OCI layout and may be
// compressed.
func (d *Driver) ImportImage(ctx context.Context, archive io.Reader, name string) ([]state.Image, error) {
	return d.importImage(ctx, archive, name, nil)
}

// importImage implements ImportImage and, if rules is not nil, ImportShared.
func (d *Driver) importImage(ctx context.Context, archive io.Reader, name string,
	rules *imageimport.Rules) ([]state.Image, error) {
	defer d.keepDaemon()()
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	if name != "" {
		ref, err := state.ParseImage(name)
		if err != nil || ref.Name == "" || ref.Digest != "" {
			return nil, fmt.Errorf("%w: invalid image name %q; use a name with a tag", runtime.ErrBadImage, name)
		}
		name = ref.Name
	}
	if _, err := d.HeldImages(ctx); err != nil { // for imagesWithBlob
		return nil, err
	}

	id := s.importPrefix() + uuid.New().String()
	ctx, release, err := s.WithLease(ctx, leases.WithID(id), leases.WithExpiration(leaseTTL))
	if err != nil {
		return nil, images.WrapDaemonError(err, "import image")
	}
	in := &images.ImportStore{Store: s.ContentStore(), Prefix: id + "-", Rules: rules}
	isBase := func(image string) bool { return rules == nil || runtime.IsImportBase(ctx, image) }
	in.Public = func(blob digest.Digest) bool { return slices.ContainsFunc(d.imagesWithBlob(blob), isBase) }
	found, err := d.importArchive(ctx, s, in, archive, name)
	// Remove unreferenced content immediately, because an import is never resumed.
	cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err != nil {
		in.AbortAll(cleanupCtx)
	}
	if releaseErr := s.LeasesService().Delete(cleanupCtx, leases.Lease{ID: id},
		leases.SynchronousDelete); releaseErr != nil {
		d.log.Warn("cannot release the lease of an import; it expires within a day", "lease", id, "error", releaseErr)
		_ = release(cleanupCtx) // without waiting for the garbage collector
	}
	if err != nil {
		return nil, in.Classify(err)
	}
	return found, nil
}

// importArchive stores the archive's content and creates its images.
func (d *Driver) importArchive(ctx context.Context, s *session, in *images.ImportStore, r io.Reader,
	name string) ([]state.Image, error) {
	targets, all, err := images.ReadImages(ctx, in, r, name)
	if err != nil {
		return nil, err
	}
	var created []string
	for i, t := range targets {
		isNew, err := d.storeNewImage(ctx, s, all[i], t.Descriptor())
		if isNew {
			created = append(created, importedName(all[i].Digest))
		}
		if err != nil {
			for _, imageName := range created { // an import is all or nothing
				// on failure, the image stays until a user removes it
				_ = s.ImageService().Delete(context.WithoutCancel(ctx), imageName)
			}
			return nil, err
		}
		d.markLayersVerified(ctx, s, importedName(all[i].Digest))
	}
	return all, nil
}

// storeNewImage calls storeImage and reports whether the image is new on this node.
func (d *Driver) storeNewImage(ctx context.Context, s *session, img state.Image, root ocispec.Descriptor) (isNew bool,
	err error) {
	if _, err = s.ImageService().Get(ctx, importedName(img.Digest)); err != nil && !errdefs.IsNotFound(err) {
		return false, images.WrapDaemonError(err, "look up image %s", img.Digest)
	}
	return err != nil, d.storeImage(ctx, s, img, root)
}

// storeImage creates the image record for content that is complete, and unpacks the image if it can run on this node.
func (d *Driver) storeImage(ctx context.Context, s *session, img state.Image, root ocispec.Descriptor) error {
	if err := images.NewTree(s.ContentStore(), img.Missing).Label(ctx, root); err != nil {
		return images.WrapDaemonError(err, "label blobs of image %s", img.Digest)
	}
	labels, err := d.imageLabels(img)
	if err != nil {
		return err
	}
	row := c8dimages.Image{Name: importedName(img.Digest), Target: root, Labels: labels}
	if _, err := s.saveImage(ctx, row); err != nil {
		return images.WrapDaemonError(err, "store image %s", img.Digest)
	}
	return d.unpack(ctx, s, img)
}

// unpack unpacks an image if it supports this node's platform.
func (d *Driver) unpack(ctx context.Context, s *session, img state.Image) error {
	if !runsImport(img) {
		return nil
	}
	local, err := s.GetImage(ctx, importedName(img.Digest))
	if err != nil {
		return images.WrapDaemonError(err, "look up image %s", img.Digest)
	}
	if err = checkPlatformImported(ctx, local); err == nil {
		err = local.Unpack(ctx, s.snapshotter, s.durably())
	}
	if err != nil {
		if images.IsDaemonUnavailable(err) {
			return images.WrapDaemonError(err, "unpack image %s", img.Digest)
		}
		return fmt.Errorf("unpack image %s: %w: %w", img.Digest, runtime.ErrBadImage, err)
	}
	return nil
}

// checkPlatformImported rejects an imported image whose archive lacked the manifest that containerd selects on this
// node. containerd would find that manifest if another tenant has pulled it. Other images pass.
func checkPlatformImported(ctx context.Context, local client.Image) error {
	if local.Labels()[labelImported] == "" || !c8dimages.IsIndexType(local.Target().MediaType) {
		return nil
	}
	img, err := imageFromLabels(local.Metadata())
	if err != nil || len(img.Missing) == 0 {
		return err
	}

	selected, _, err := images.PlatformBlobs(ctx, local.ContentStore(), local.Target())
	if slices.ContainsFunc(selected, func(blob string) bool { return slices.Contains(img.Missing, blob) }) {
		return fmt.Errorf("wrong architecture: image %s was imported without its manifest for %s: %w",
			displayName(&runtime.ClusterImage{Image: img}), platforms.DefaultString(), runtime.ErrNotRetryable)
	}
	if errdefs.IsNotFound(err) || errors.Is(err, runtime.ErrBadImage) { // it is damaged, and is fetched again
		return nil
	}
	return images.WrapDaemonError(err, "verify image %s", img.Digest)
}

// supportsHostPlatform reports whether one of the platforms matches this node's.
func supportsHostPlatform(names []string) bool {
	host := platforms.Default()
	for _, name := range names {
		if p, err := platforms.Parse(name); err == nil && host.Match(p) {
			return true
		}
	}
	return false
}
