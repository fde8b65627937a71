package containerd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

const (
	// fetchRefPrefix starts the ingest refs of blobs fetched from other nodes. The digest follows, so that a restarted
	// agent resumes the download.
	fetchRefPrefix = "drover-fetch-"
	// parallelBlobs is the number of blobs of one image that are fetched concurrently.
	parallelBlobs = 3
	// lookupTimeout limits the request that resolves an image name in the cluster.
	lookupTimeout = 15 * time.Second
)

// clusterImage returns an image that was imported into the cluster, and fetches it if necessary. known is false if the
// image must come from a registry instead.
func (d *Driver) clusterImage(
	ctx context.Context, s *session, o taskconfig.Options, stall time.Duration,
) (img client.Image, known bool, err error) {
	name, user := o.Image, runtime.ImageUser(o.ImageUser)
	ref, err := state.ParseImage(name)
	if err != nil {
		return nil, false, nil // the caller reports the invalid name
	}
	if ref.Digest != "" && user.IsApproved(ref.Digest) {
		if img, err := localImage(ctx, s, importedName(ref.Digest)); img != nil || err != nil {
			return img, true, err
		}
	}
	src := d.imageSource()
	if src == nil || d.hasPulled(ctx, s, name, ref) {
		return nil, false, nil
	}
	lookupCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := user.FindImport(lookupCtx, src, name)
	switch {
	case errors.Is(err, runtime.ErrNotRetryable):
		return nil, true, err
	case err != nil && ref.Digest != "":
		d.log.Warn("cannot look up an image in the cluster, trying its registry", "image", name, "error", err)
		return nil, false, nil // a digest identifies the same image everywhere
	case err != nil:
		return nil, true, fmt.Errorf("look up image %s in the cluster: %w: %w", name, runtime.ErrUnavailable, err)
	case found == nil:
		return nil, false, nil
	}
	if err := checkPartialImport(found, ref); err != nil {
		return nil, true, err
	}
	img, err = localImage(ctx, s, importedName(found.Digest))
	if img == nil && err == nil {
		img, err = d.fetchFromPeers(ctx, found, stall)
	}
	return img, true, err
}

// hasPulled reports whether an image that is named by digest has already been pulled from its registry.
func (d *Driver) hasPulled(ctx context.Context, s *session, name string, ref state.ImageRef) bool {
	if ref.Digest == "" || ref.Name == "" {
		return false
	}
	named, err := reference.ParseDockerRef(name)
	if err != nil {
		return false
	}
	_, err = s.GetImage(ctx, named.String())
	return err == nil
}

// FetchImage copies an imported image to this node.
func (d *Driver) FetchImage(ctx context.Context, img *runtime.ClusterImage) error {
	defer d.keepDaemon()()
	_, err := d.fetchFromPeers(ctx, img, taskconfig.DefaultPullTimeout)
	return err
}

// fetchFromPeers fetches an image from the nodes that hold it. Concurrent callers share the work.
func (d *Driver) fetchFromPeers(ctx context.Context, img *runtime.ClusterImage, stall time.Duration) (client.Image,
	error) {
	return d.fetchShared(ctx, "cluster "+img.Digest, func(ctx context.Context) (client.Image, error) {
		s, ctx, err := d.session(ctx)
		if err != nil {
			return nil, err
		}
		if err := d.fetchTree(ctx, s, img, stall); err != nil {
			return nil, err
		}
		local, err := s.GetImage(ctx, importedName(img.Digest))
		if err != nil {
			return nil, images.WrapDaemonError(err, "look up image %s", img.Digest)
		}
		d.imageSource().Stored(img.Digest)
		if !runsImport(img.Image) {
			return local, fmt.Errorf("wrong architecture: image %s is built for %s, but this node is %s: %w",
				displayName(img), strings.Join(img.Platforms, ", "),
				platforms.DefaultString(), runtime.ErrNotRetryable)
		}
		return local, nil
	})
}

func displayName(img *runtime.ClusterImage) string {
	if len(img.Names) > 0 {
		return state.FamiliarImage(img.Names[0])
	}
	return state.ShortDigest(img.Digest)
}

// fetchTree fetches all blobs of an image and stores the image.
func (d *Driver) fetchTree(ctx context.Context, s *session, img *runtime.ClusterImage, stall time.Duration) error {
	// The lease is named after the image, so that a restarted agent finds the blobs that were already fetched.
	id := fetchRefPrefix + d.cfg.NodeID + "-" + strings.TrimPrefix(img.Digest, "sha256:")
	if _, err := s.LeasesService().Create(ctx, leases.WithID(id), leases.WithExpiration(leaseTTL)); err != nil &&
		!errdefs.IsAlreadyExists(err) {
		return images.WrapDaemonError(err, "fetch image %s", displayName(img))
	}
	ctx = leases.WithLease(ctx, id)
	t := &transfer{size: img.Size}
	f := &runtime.ImageFetch{Source: d.imageSource(), Image: img, Stall: stall, Moved: t.receive, Logger: d.log}
	defer d.pulls.add(t, append(slices.Clone(img.Names), img.Digest)...)()
	start := time.Now()
	root, err := rootOf(img)
	if err != nil {
		return err
	}
	tree := images.NewTree(s.ContentStore(), img.Missing)
	fetch := func(ctx context.Context, desc ocispec.Descriptor) error { return d.fetchBlob(ctx, s, f, t, desc) }
	if err := tree.Walk(ctx, root, 0, fetch); err != nil {
		return fmt.Errorf("fetch image %s: %w", displayName(img), err)
	}
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(parallelBlobs)
	for _, desc := range tree.Leaves {
		g.Go(func() error { return d.fetchBlob(groupCtx, s, f, t, desc) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if err := d.storeImage(ctx, s, img.Image, root); err != nil {
		return err
	}
	if err := s.LeasesService().Delete(ctx, leases.Lease{ID: id}); err != nil {
		d.log.Warn("cannot release the lease of a fetched image; it expires within a day", "lease", id, "error",
			err)
	}
	d.log.Info("image fetched from other nodes", "image", displayName(img), "digest", img.Digest, "bytes", tree.Size(),
		"took", time.Since(start))
	return nil
}

// rootOf returns the descriptor of an image's manifest or index.
func rootOf(img *runtime.ClusterImage) (ocispec.Descriptor, error) {
	root := ocispec.Descriptor{MediaType: img.MediaType, Digest: digest.Digest(img.Digest), Size: img.RootSize}
	if err := images.CheckDescriptor(root); err != nil {
		return root, err
	}
	if !c8dimages.IsManifestType(root.MediaType) && !c8dimages.IsIndexType(root.MediaType) {
		return root, fmt.Errorf("fetch image %s: %w: unsupported media type %q", displayName(img), runtime.ErrBadImage,
			root.MediaType)
	}
	return root, nil
}

// fetchBlob fetches one blob unless it is already stored.
func (d *Driver) fetchBlob(ctx context.Context, s *session, f *runtime.ImageFetch, t *transfer,
	desc ocispec.Descriptor) error {
	t.addBlob(desc, fetchRef(desc))
	w, err := openSink(ctx, s.ContentStore(), desc)
	if errdefs.IsAlreadyExists(err) {
		return nil
	}
	if err != nil {
		return images.WrapDaemonError(err, "fetch %s", desc.Digest)
	}
	defer w.close()
	err = f.Blob(ctx, desc.Digest.String(), desc.Size, w)
	if err != nil && images.IsDaemonUnavailable(err) && ctx.Err() == nil {
		return images.WrapDaemonError(err, "fetch %s", desc.Digest)
	}
	return err
}

// contentSink writes a blob to containerd's content store.
type contentSink struct {
	cs   content.Store
	desc ocispec.Descriptor
	w    content.Writer
}

func openSink(ctx context.Context, cs content.Store, desc ocispec.Descriptor) (*contentSink, error) {
	sink := &contentSink{cs: cs, desc: desc}
	return sink, sink.open(ctx)
}

func (c *contentSink) ref() string { return fetchRef(c.desc) }

// fetchRef returns the ingest ref under which a blob is written.
func fetchRef(desc ocispec.Descriptor) string { return fetchRefPrefix + desc.Digest.String() }

// open opens the writer. It blocks while another agent that shares the daemon is writing the same blob.
func (c *contentSink) open(ctx context.Context) (err error) {
	c.w, err = content.OpenWriter(ctx, c.cs, content.WithRef(c.ref()),
		content.WithDescriptor(ocispec.Descriptor{Digest: c.desc.Digest, Size: c.desc.Size}))
	return err
}

func (c *contentSink) close() {
	if c.w != nil {
		_ = c.w.Close() // the partial data is kept for the next attempt
	}
}

// Write appends to the blob.
func (c *contentSink) Write(p []byte) (int, error) { return c.w.Write(p) }

// Offset returns the number of bytes written so far.
func (c *contentSink) Offset() (int64, error) {
	st, err := c.w.Status()
	return st.Offset, err
}

// Reset discards the partial data.
func (c *contentSink) Reset(ctx context.Context) error {
	c.close()
	if err := c.cs.Abort(ctx, c.ref()); err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	return c.open(ctx)
}

// Commit verifies and stores the blob.
func (c *contentSink) Commit(ctx context.Context) error {
	err := c.w.Commit(ctx, c.desc.Size, c.desc.Digest)
	switch {
	case err == nil, errdefs.IsAlreadyExists(err):
		return nil
	case errdefs.IsFailedPrecondition(err):
		return fmt.Errorf("%s: %w: %w", c.desc.Digest, runtime.ErrBadImage, err)
	}
	return err
}
