package containerd

import (
	"context"
	"fmt"
	"io"

	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/google/uuid"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

// ImportImage reads an archive, as `docker save` or an OCI layout, compressed or not, and keeps the images in it.
func (d *Driver) ImportImage(ctx context.Context, archive io.Reader, name string) ([]state.Image, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	if name != "" {
		ref, err := state.ParseImage(name)
		if err != nil || ref.Name == "" || ref.Digest != "" {
			return nil, fmt.Errorf("%w: %q cannot be its name; use a name with a tag", runtime.ErrBadImage, name)
		}
		name = ref.Name
	}
	d.sweepOnce(ctx, s)
	id := images.ImportRefs + d.cfg.NodeID + "-" + uuid.NewString()
	ctx, release, err := s.WithLease(ctx, leases.WithID(id), leases.WithExpiration(images.LeaseFor))
	if err != nil {
		return nil, daemonerr.Wrap(err, "import image")
	}
	in := &images.ImportStore{Store: s.ContentStore(), Prefix: id + "-"}
	found, err := d.importArchive(ctx, s, in, archive, name)
	// What was not kept goes at once: nobody would come back for it.
	clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if err != nil {
		in.AbortAll(clean)
	}
	if failed := s.LeasesService().Delete(clean, leases.Lease{ID: id}, leases.SynchronousDelete); failed != nil {
		d.log.Warn("cannot release the lease of an import; containerd will within a day", "lease", id, "error", failed)
		_ = release(clean) // without waiting for the garbage collector
	}
	if err != nil {
		return nil, in.Classify(err)
	}
	return found, nil
}

// importArchive stores the content and makes images of it.
func (d *Driver) importArchive(ctx context.Context, s *session, in *images.ImportStore, r io.Reader,
	name string) ([]state.Image, error) {
	targets, all, err := images.ReadImages(ctx, in, r, name)
	if err != nil {
		return nil, err
	}
	var made []string
	for i, t := range targets {
		isNew, err := d.keepNew(ctx, s, all[i], t.Descriptor())
		if isNew {
			made = append(made, importedName(all[i].Digest))
		}
		if err != nil {
			for _, fresh := range made { // all of an archive or nothing
				_ = s.ImageService().Delete(context.WithoutCancel(ctx), fresh) // else it stays until it is removed
			}
			return nil, err
		}
	}
	return all, nil
}

// keepNew keeps an image, and says whether it was not here before.
func (d *Driver) keepNew(ctx context.Context, s *session, img state.Image, root ocispec.Descriptor) (isNew bool,
	err error) {
	if _, err = s.ImageService().Get(ctx, importedName(img.Digest)); err != nil && !errdefs.IsNotFound(err) {
		return false, daemonerr.Wrap(err, "look for image %s", img.Digest)
	}
	return err != nil, d.keep(ctx, s, img, root)
}

// keep makes an image of content that is whole here, and unpacks it when it is made for this node.
func (d *Driver) keep(ctx context.Context, s *session, img state.Image, root ocispec.Descriptor) error {
	if err := images.NewTree(s.ContentStore(), img.Missing).Label(ctx, root); err != nil {
		return daemonerr.Wrap(err, "mark the parts of image %s", img.Digest)
	}
	labels, err := d.imageLabels(img)
	if err != nil {
		return err
	}
	row := c8dimages.Image{Name: importedName(img.Digest), Target: root, Labels: labels}
	_, err = s.ImageService().Create(ctx, row)
	if errdefs.IsAlreadyExists(err) {
		_, err = s.ImageService().Update(ctx, row)
	}
	if err != nil {
		return daemonerr.Wrap(err, "keep image %s", img.Digest)
	}
	return d.unpack(ctx, s, img)
}

// unpack makes an image ready to run, when it is made for this node.
func (d *Driver) unpack(ctx context.Context, s *session, img state.Image) error {
	if !runsHere(img.Platforms) {
		return nil
	}
	here, err := s.GetImage(ctx, importedName(img.Digest))
	if err != nil {
		return daemonerr.Wrap(err, "look for image %s", img.Digest)
	}
	if err := here.Unpack(ctx, s.snapshotter); err != nil {
		if daemonerr.IsUnavailable(err) {
			return daemonerr.Wrap(err, "unpack image %s", img.Digest)
		}
		return fmt.Errorf("unpack image %s: %w: %w", img.Digest, runtime.ErrBadImage, err)
	}
	return nil
}

// runsHere reports whether one of the platforms is this node's.
func runsHere(names []string) bool {
	here := platforms.Default()
	for _, name := range names {
		if p, err := platforms.Parse(name); err == nil && here.Match(p) {
			return true
		}
	}
	return false
}
