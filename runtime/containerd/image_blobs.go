package containerd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

var (
	_ runtime.ImageStore    = (*Driver)(nil)
	_ runtime.ImageResolver = (*Driver)(nil)
)

const (
	// importedImagePrefix starts the containerd names of images that were imported into the cluster. Only the cluster
	// maps user-facing names to them, so that an archive cannot redefine a registry reference on this node.
	importedImagePrefix = "drover.local/imported:sha256-"
	// labelImported marks an imported image, and its value is the cluster ID. Garbage collection by age or disk usage
	// skips such images, because the cluster decides when to remove them.
	labelImported = "drover.imported"
	// labelImagePrefix starts the numbered labels that together hold the cluster's record of the image as JSON, so that
	// the record survives an agent restart.
	labelImagePrefix = "drover.image."
	// maxLabelBytes limits the value of one such label. containerd allows 4096 bytes including the key.
	maxLabelBytes = 3500
	// completeTTL is how long the result of verifying that an image is complete is cached.
	completeTTL = 5 * time.Minute
)

func importedName(dgst string) string {
	return importedImagePrefix + strings.TrimPrefix(dgst, "sha256:")
}

// importedCache caches what is known about the imported images on this node.
type importedCache struct {
	mu       sync.Mutex
	source   runtime.ImageSource
	complete map[string]completeImage // by digest
	swept    sync.Once
}

// completeImage holds the blobs of an image that was verified to be complete.
type completeImage struct {
	blobs   map[digest.Digest]int64
	expires time.Time
}

// UseImages sets the source through which the driver finds and fetches the cluster's images.
func (d *Driver) UseImages(src runtime.ImageSource) {
	d.imported.mu.Lock()
	defer d.imported.mu.Unlock()
	d.imported.source = src
}

func (d *Driver) imageSource() runtime.ImageSource {
	d.imported.mu.Lock()
	defer d.imported.mu.Unlock()
	return d.imported.source
}

// imageLabels encodes the cluster's record of an image as containerd labels.
func (d *Driver) imageLabels(img state.Image) (map[string]string, error) {
	img.Holders = nil
	text, err := json.Marshal(img)
	if err != nil {
		return nil, fmt.Errorf("encode metadata of image %s: %w", img.Digest, err)
	}
	labels := map[string]string{labelImported: d.clusterLabel()}
	for i := 0; len(text) > 0; i++ {
		n := min(len(text), maxLabelBytes)
		labels[fmt.Sprintf("%s%d", labelImagePrefix, i)] = string(text[:n])
		text = text[n:]
	}
	return labels, nil
}

func (d *Driver) clusterLabel() string {
	if id := d.cfg.ClusterID(); id != "" {
		return id
	}
	return "-"
}

// imageFromLabels decodes the record that imageLabels encoded.
func imageFromLabels(img c8dimages.Image) (state.Image, error) {
	var text strings.Builder
	for i := 0; ; i++ {
		part, ok := img.Labels[fmt.Sprintf("%s%d", labelImagePrefix, i)]
		if !ok {
			break
		}
		text.WriteString(part)
	}
	var out state.Image
	if err := json.Unmarshal([]byte(text.String()), &out); err != nil || out.Digest != img.Target.Digest.String() {
		return out, fmt.Errorf("read the labels of image %s: %w", img.Name, errors.Join(err, runtime.ErrBadImage))
	}
	return out, nil
}

// NoteImage stores the cluster's record of an image in the labels of the local image, if there is one.
func (d *Driver) NoteImage(ctx context.Context, img state.Image) error {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	row, err := s.ImageService().Get(ctx, importedName(img.Digest))
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return images.WrapDaemonError(err, "look up image %s", img.Digest)
	}

	verified := row.Labels[labelLayersVerified]
	if row.Labels, err = d.imageLabels(img); err != nil {
		return err
	}
	row.Labels[labelLayersVerified] = verified
	_, err = s.ImageService().Update(ctx, row, "labels")
	return images.WrapDaemonError(err, "update labels of image %s", img.Digest)
}

// HeldImages returns the images of this cluster that are complete on this node.
func (d *Driver) HeldImages(ctx context.Context) ([]state.Image, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	d.sweepOnce(ctx, s)
	rows, err := s.ImageService().List(ctx, `labels."`+labelImported+`"==`+quote(d.clusterLabel()))
	if err != nil {
		return nil, images.WrapDaemonError(err, "list imported images")
	}
	var out []state.Image
	for _, row := range rows {
		img, err := imageFromLabels(row)
		if err != nil {
			d.log.Warn("skipping an imported image", "image", row.Name, "error", err)
			continue
		}
		_, err = d.completeBlobs(ctx, s, img, row.Target)
		switch {
		case err == nil:
			out = append(out, img)
		case images.IsDaemonUnavailable(err):
			return nil, images.WrapDaemonError(err, "verify image %s", img.Digest)
		default:
			d.log.Warn("an imported image is no longer complete", "image", img.Digest, "error", err)
		}
	}
	return out, nil
}

// completeBlobs returns the sizes of an image's blobs by digest. It fails if any blob is missing.
func (d *Driver) completeBlobs(ctx context.Context, s *session, img state.Image,
	root ocispec.Descriptor) (map[digest.Digest]int64, error) {
	d.imported.mu.Lock()
	cached, ok := d.imported.complete[img.Digest]
	d.imported.mu.Unlock()
	if ok && time.Now().Before(cached.expires) {
		return cached.blobs, nil
	}
	tree := images.NewTree(s.ContentStore(), img.Missing)
	if err := tree.Check(ctx, root); err != nil {
		return nil, err
	}
	d.imported.mu.Lock()
	defer d.imported.mu.Unlock()
	if d.imported.complete == nil {
		d.imported.complete = map[string]completeImage{}
	}
	d.imported.complete[img.Digest] = completeImage{blobs: tree.Blobs, expires: time.Now().Add(completeTTL)}
	return tree.Blobs, nil
}

// invalidateComplete drops an image from the cache, so that it is verified again.
func (d *Driver) invalidateComplete(dgst string) {
	d.imported.mu.Lock()
	defer d.imported.mu.Unlock()
	delete(d.imported.complete, dgst)
}

// DropImage removes an imported image. Containers that were created from it keep their files.
func (d *Driver) DropImage(ctx context.Context, dgst string) error {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	d.invalidateComplete(dgst)
	err = s.ImageService().Delete(ctx, importedName(dgst), c8dimages.SynchronousDelete())
	if err != nil && !errdefs.IsNotFound(err) {
		return images.WrapDaemonError(err, "remove image %s", dgst)
	}
	return nil
}

// OpenBlob opens a blob of an imported image. It does not expose any other content of the store.
func (d *Driver) OpenBlob(ctx context.Context, dgst string) (runtime.Blob, error) {
	if !state.ValidDigest(dgst) {
		return nil, fmt.Errorf("open %.100q: invalid digest: %w", dgst, runtime.ErrNoContent)
	}
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	owner := d.imageWithBlob(digest.Digest(dgst))
	if owner == "" {
		if _, err := d.HeldImages(ctx); err != nil { // the image may be new, or the agent may have restarted
			return nil, err
		}
		if owner = d.imageWithBlob(digest.Digest(dgst)); owner == "" {
			return nil, fmt.Errorf("open %s: not part of any imported image on this node: %w", dgst,
				runtime.ErrNoContent)
		}
	}
	ra, err := s.ContentStore().ReaderAt(ctx, ocispec.Descriptor{Digest: digest.Digest(dgst)})
	if errdefs.IsNotFound(err) {
		d.invalidateComplete(owner)
		return nil, fmt.Errorf("open %s: %w", dgst, runtime.ErrNoContent)
	}
	if err != nil {
		return nil, images.WrapDaemonError(err, "open %s", dgst)
	}
	return blob{ra}, nil
}

// blob adapts containerd's content reader to runtime.Blob.
type blob struct{ content.ReaderAt }

// imageWithBlob returns the digest of a cached complete image that contains the blob, or "".
func (d *Driver) imageWithBlob(id digest.Digest) string { return cmp.Or(d.imagesWithBlob(id)...) }

func (d *Driver) imagesWithBlob(id digest.Digest) (digests []string) {
	d.imported.mu.Lock()
	defer d.imported.mu.Unlock()
	for dgst, w := range d.imported.complete {
		if _, ok := w.blobs[id]; ok {
			digests = append(digests, dgst)
		}
	}
	return digests
}

// sweepOnce calls sweepImports once per agent process.
func (d *Driver) sweepOnce(ctx context.Context, s *session) {
	d.imported.swept.Do(func() { d.sweepImports(ctx, s) })
}

// sweepImports removes the partial writes and leases of imports that an earlier agent process did not finish.
func (d *Driver) sweepImports(ctx context.Context, s *session) {
	abandoned := func(name string) bool {
		return strings.HasPrefix(name, importRefPrefix+s.nodeID+"-") && !strings.HasPrefix(name, s.importPrefix())
	}

	ingests, err := s.ContentStore().ListStatuses(ctx)
	if err != nil {
		d.log.Debug("cannot list unfinished imports", "error", err)
		return
	}
	for _, st := range ingests {
		if abandoned(st.Ref) {
			_ = s.ContentStore().Abort(ctx, st.Ref) // on failure, the next agent start retries
		}
	}
	allLeases, err := s.LeasesService().List(ctx)
	if err != nil {
		return
	}
	for _, l := range allLeases {
		if abandoned(l.ID) {
			_ = s.LeasesService().Delete(ctx, leases.Lease{ID: l.ID}) // on failure, the lease expires within a day
		}
	}
}
