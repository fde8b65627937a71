package containerd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/client"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/state"
)

var _ imageshare.Store = (*Driver)(nil)

const (
	// labelKept marks a pulled image that a failover or a rollback needs. It is removed only if space is short.
	labelKept = "drover.kept"
	// unpackFactor estimates the disk usage of an image from the size of its blobs.
	unpackFactor = 4
	// evictionPause is how long a node accepts no spare copies after it had to remove one.
	evictionPause = time.Hour
	// spareTimeout limits the download of a spare copy. The next attempt resumes it.
	spareTimeout = time.Hour
)

// Copies implements imageshare.Store.
func (d *Driver) Copies(ctx context.Context) ([]imageshare.LocalCopy, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := s.ImageService().List(ctx)
	if err != nil {
		return nil, images.WrapDaemonError(err, "list images")
	}
	slices.SortFunc(rows, func(a, b c8dimages.Image) int { return usedAt(b).Compare(usedAt(a)) })

	var out []imageshare.LocalCopy
	for _, row := range rows {
		if pinnedName(row) == "" || d.grants(row.Name) == nil {
			continue
		}
		c, err := d.describeCopy(ctx, s, row)
		if err != nil && images.IsDaemonUnavailable(err) {
			return nil, images.WrapDaemonError(err, "verify image %s", row.Target.Digest)
		}
		c.Partial, c.Layers = err != nil, sharedLayers(ctx, client.NewImage(s.Client, row))
		out = append(out, c)
	}
	return out, ctx.Err()
}

// describeCopy also returns an error if the image is incomplete.
func (d *Driver) describeCopy(ctx context.Context, s *session, row c8dimages.Image) (imageshare.LocalCopy, error) {
	blobs, size, err := images.PlatformBlobs(ctx, s.ContentStore(), row.Target)
	c := imageshare.ImageCopy{
		ID: imageshare.ID(pinnedName(row)), MediaType: row.Target.MediaType, RootSize: row.Target.Size, Size: size,
	}
	if pinnedName(row) != row.Name {
		c.Tag, c.Digest = imageshare.ID(row.Name), row.Target.Digest.String()
	}
	c.Tenants = d.grants(row.Name).verifiedTenants(row.Target.Digest.String())
	return imageshare.LocalCopy{ImageCopy: c, Name: row.Name, Blobs: blobs, Kept: isKept(row)}, err
}

// completeCopy fetches the missing blobs of a usable image in the background. Only a task has the credentials for that.
func (d *Driver) completeCopy(ctx context.Context, s *session, img client.Image, o taskconfig.Options) {
	named, err := reference.ParseDockerRef(pinnedName(img.Metadata()))
	if err != nil || d.grants(img.Name()) == nil { // it is not shared
		return
	}
	if _, _, err := images.PlatformBlobs(ctx, s.ContentStore(), img.Target()); !errdefs.IsNotFound(err) {
		return
	}

	go func() { // ends with the pull; FetchCopy reports an image that stays incomplete
		_, _ = d.pullShared(context.WithoutCancel(ctx), s, named, o)
	}()
}

func isKept(img c8dimages.Image) bool { return img.Labels[labelKept] != "" }

func (d *Driver) copiesChanged() {
	if cluster, ok := d.imageSource().(imageshare.Cluster); ok {
		cluster.CopiesChanged()
	}
}

// SpareRoom implements imageshare.Store. It leaves more space free than diskspace.Space.Low requires.
func (d *Driver) SpareRoom() int64 {
	if at := d.evictedAt.Load(); at != nil && time.Since(*at) < evictionPause {
		return 0
	}
	s := d.conn.current()
	if s == nil {
		return 0
	}
	space, err := diskspace.Stat(s.root)
	if err != nil || space.Low() {
		return 0
	}

	percent := space.Total.Bytes / 100
	reserve := min(20*percent, max(25<<30, 7*percent))
	return max(0, space.Free.Bytes-reserve) / unpackFactor
}

// FetchCopy implements imageshare.Store.
func (d *Driver) FetchCopy(ctx context.Context, use imageshare.ImageUse) error {
	defer d.keepDaemon()()
	ctx, cancel := context.WithTimeout(ctx, spareTimeout)
	defer cancel()
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	if d.pulls.find(use.Name) != nil { // a task is fetching it
		return nil
	}

	p := &pullState{ref: use.Name, user: runtime.ImageUser{Tenant: use.Tenant}}
	p.lease = d.pullLeasePrefix() + imageshare.ID(use.Name)
	defer d.pulls.add(&p.transfer, p.lease)()
	img, err := d.withPullLease(ctx, s, p, func(ctx context.Context) (client.Image, error) {
		return d.newPeerPull(s, p).lastResort(ctx)
	})
	if img == nil && err == nil {
		return fmt.Errorf("no node has all layers of image %s; restart a task that uses it to pull them again",
			state.ShortDigest(use.Name[strings.IndexByte(use.Name, '@')+1:]))
	}
	return err
}

// KeepCopy implements imageshare.Store.
func (d *Driver) KeepCopy(ctx context.Context, name string, keep bool) error {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	return s.flagImage(ctx, name, labelKept, keep)
}

// flagImage sets or removes a label of an image, if the image exists.
func (s *session) flagImage(ctx context.Context, name, label string, set bool) error {
	row := c8dimages.Image{Name: name, Labels: map[string]string{}}
	if set {
		row.Labels[label] = "true"
	}

	_, err := s.ImageService().Update(ctx, row, "labels."+label)
	if errdefs.IsNotFound(err) {
		return nil
	}
	return images.WrapDaemonError(err, "set the label %s of an image", label)
}

// VerifyBlobs implements imageshare.Store.
func (d *Driver) VerifyBlobs(ctx context.Context, digests []string) error {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	defer d.copiesChanged()
	return s.removeDamagedBlobs(ctx, digests)
}

// OpenCopyBlob implements imageshare.Store.
func (d *Driver) OpenCopyBlob(ctx context.Context, dgst string) (imageshare.Blob, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}

	r, err := s.ContentStore().ReaderAt(ctx, ocispec.Descriptor{Digest: digest.Digest(dgst)})
	if errdefs.IsNotFound(err) {
		d.copiesChanged()
		return nil, fmt.Errorf("open %s: %w", dgst, runtime.ErrNoContent)
	}
	return r, images.WrapDaemonError(err, "open %s", dgst)
}
