package containerd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"
	"uuid"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state/sources"
)

// fileImagePrefix starts the names of images loaded from files. The file's hash follows, so a replaced file is a new
// image and a copied file is the same image.
const fileImagePrefix = "drover.local/file:sha256-"

// fileRefPrefix starts the ingest refs of a file import. A unique ID follows, so that concurrent imports do not
// collide.
const fileRefPrefix = "drover-file-"

// EnsureImage fetches and unpacks a task's image if necessary, and returns its name in containerd. Concurrent callers
// that need the same image share the work.
func (d *Driver) EnsureImage(ctx context.Context, spec runtime.TaskSpec) (string, error) {
	defer d.keepDaemon()()
	o, err := d.options(spec)
	if err != nil {
		return "", err
	}
	s, ctx, err := d.session(ctx)
	if err != nil {
		return "", err
	}
	if imageshare.IsVerification(ctx) {
		return o.Image, d.verifyWithRegistry(ctx, s, containerID(spec.ID), o)
	}

	img, err := d.image(ctx, s, o, true)
	if err == nil && imageshare.IsReplacement(ctx) { // a task that replaces nothing loses nothing by trying
		err = d.checkPlatform(ctx, s, img, o.Image)
	}
	if err != nil {
		return "", err
	}
	d.markUsed(ctx, s, img.Metadata())
	return img.Name(), nil
}

// image is like findImage, but repairs a damaged image or fetches it again.
func (d *Driver) image(ctx context.Context, s *session, o taskconfig.Options, refresh bool) (client.Image, error) {
	for retried := false; ; retried = true {
		img, err := d.findImage(ctx, s, o, refresh)
		if err != nil {
			return nil, err
		}
		if refresh && o.ForcePull {
			d.checks.invalidate(img)
		}

		err = d.verifyImport(ctx, s, img)
		if err == nil {
			err = s.verifyCached(ctx, img)
		}
		if err == nil {
			err = d.checkImage(ctx, s, img)
		}

		invalid := errors.Is(err, runtime.ErrBadImage) || errors.Is(err, errChainID)
		switch {
		case retried && invalid:
			return nil, fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
		case retried, !invalid && !errors.Is(err, errDamaged):
			return img, err
		}
	}
}

// findImage returns the local image, or fetches it from other nodes or its registry. If refresh is set, a floating tag
// ("latest" or none) or a tag with force_pull queries the registry again.
func (d *Driver) findImage(ctx context.Context, s *session, o taskconfig.Options, refresh bool) (client.Image, error) {
	d.sweepOnce(ctx, s)
	if path, ok := strings.CutPrefix(o.Image, "file://"); ok {
		return d.fileImage(ctx, s, path, o.LocalFiles)
	}
	timeout := cmp.Or(o.PullTimeout, d.cfg.Pulls.timeout())
	img, known, err := d.clusterImage(ctx, s, o, timeout)
	if partial, ok := errors.AsType[*partialImportError](err); ok {
		o.Image = partial.pinned
		if img, err = d.registryImage(ctx, s, o, refresh); err != nil {
			return nil, fmt.Errorf("%v, and its registry does not deliver the rest: %w", partial, err)
		}
	}
	if known || err != nil {
		return img, err
	}
	return d.registryImage(ctx, s, o, refresh)
}

// registryImage returns an image that is named by a registry reference, and pulls it if necessary.
func (d *Driver) registryImage(ctx context.Context, s *session, o taskconfig.Options,
	refresh bool) (client.Image, error) {
	named, err := reference.ParseDockerRef(o.Image)
	if err != nil {
		return nil, fmt.Errorf("invalid image name %q: %w: %w", o.Image, runtime.ErrNotRetryable, err)
	}
	ref := named.String()
	local, err := localImage(ctx, s, ref)
	if err != nil {
		return nil, err
	}

	access := d.taskAccess(ctx, local, o)
	if access == always && refresh {
		d.completeCopy(ctx, s, local, o)
	}
	if access == always && !(refresh && wantsNewest(named, o)) {
		return local, nil
	}

	pull := func(ctx context.Context) (client.Image, error) {
		if access == afterPull || o.ForcePull {
			return d.pullShared(ctx, s, named, o)
		}
		return d.refreshImage(ctx, s, named, o, local, access == always)
	}
	if imageshare.Name(ref) == "" {
		return d.pullTag(ctx, s, named, o, local, pull)
	}

	o.ForcePull = false // a digest has no newer image
	if img, err := d.adoptTagged(ctx, s, ref, o.ImageUser.Tenant); img != nil || err != nil {
		return img, err
	}
	return pull(ctx)
}

// refreshImage pulls an image again, and returns the local one if the registry is unavailable.
func (d *Driver) refreshImage(ctx context.Context, s *session, named reference.Named, o taskconfig.Options,
	local client.Image, authorized bool) (client.Image, error) {
	ref := named.String()
	limited, stop := d.pulls.limitRefresh(ctx, ownedName(ref, pullOwner(ctx, o)))
	defer stop()
	if !authorized { // a slow refusal must not count as an outage
		limited = ctx
	}
	img, err := d.pullShared(limited, s, named, o)
	if err != nil && !errors.Is(err, runtime.ErrNotRetryable) && ctx.Err() == nil {
		d.log.Warn("cannot check the registry for a newer image, using the local one", "image", ref, "error", err)
		return local, nil
	}
	return img, err
}

// localImage returns the unpacked local image, or nil if it is missing or unusable.
func localImage(ctx context.Context, s *session, name string) (client.Image, error) {
	img, err := s.GetImage(ctx, name)
	if errdefs.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, images.WrapDaemonError(err, "look up image %s", name)
	}
	if err := checkPlatformImported(ctx, img); err != nil {
		if images.IsDaemonUnavailable(err) {
			return nil, err
		}
		return nil, nil // the platform may have been imported on another node since
	}
	if img.Labels()[labelDamaged] != "" {
		return nil, s.verifyBlobs(ctx, img)
	}
	if ok, err := s.keepUnpacked(ctx, img); err == nil && ok {
		return img, nil
	}

	ctx, release, err := s.withImportLease(ctx)
	if err != nil {
		return nil, images.WrapDaemonError(err, "unpack image %s", name)
	}
	defer func() { _ = release(ctx) }() // on failure, the lease expires

	// The image may be incomplete after an interrupted pull or removed content. In that case it is fetched again.
	if err := img.Unpack(ctx, s.snapshotter, s.durably()); err != nil {
		if images.IsDaemonUnavailable(err) {
			return nil, images.WrapDaemonError(err, "unpack image %s", name)
		}
		return nil, s.verifyBlobs(ctx, img)
	}
	return img, nil
}

// saveImage creates or replaces the record of an image.
func (s *session) saveImage(ctx context.Context, row c8dimages.Image) (client.Image, error) {
	saved, err := s.ImageService().Create(ctx, row)
	if errdefs.IsAlreadyExists(err) {
		saved, err = s.ImageService().Update(ctx, row)
	}
	if err != nil {
		return nil, err
	}
	return client.NewImage(s.Client, saved), nil
}

func (d *Driver) fileImage(ctx context.Context, s *session, path string, files *runtime.LocalFiles) (client.Image,
	error) {
	if !strings.HasPrefix(path, "/") {
		return nil, fmt.Errorf("invalid image name file://%s: %w: the path must be absolute", path,
			runtime.ErrNotRetryable)
	}
	sum, err := d.hashes.sum(path, files)
	if errors.Is(err, sources.ErrForbidden) {
		return nil, fmt.Errorf("config.image: %w; `drover image import` works without this setting: %w", err,
			runtime.ErrNotRetryable)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("image file %s does not exist on this node: %w", path, runtime.ErrNotRetryable)
	}
	if errors.Is(err, sources.ErrSpecialFile) {
		return nil, fmt.Errorf("image file %s is not a regular file: %w", path, runtime.ErrNotRetryable)
	}
	if err != nil {
		return nil, fmt.Errorf("read image file %s: %w", path, err)
	}
	name := fileImagePrefix + sum
	if img, err := localImage(ctx, s, name); err != nil || img != nil && img.Labels()[labelLayersVerified] != "" {
		return img, err
	}
	return d.fetchShared(ctx, name, func(ctx context.Context) (client.Image, error) {
		return importFile(ctx, s, path, name, files)
	})
}

// importFile loads a Docker archive or an OCI layout, which may be compressed. It ignores the image names in the file,
// so that a file cannot redefine a registry reference on this node.
func importFile(ctx context.Context, s *session, path, name string, files *runtime.LocalFiles) (client.Image, error) {
	f, err := files.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read image file: %w", err)
	}
	defer f.Close()
	ctx, release, err := s.withImportLease(ctx) // protects content that no image references yet from garbage collection
	if err != nil {
		return nil, images.WrapDaemonError(err, "import image file %s", path)
	}
	defer func() { _ = release(ctx) }() // on failure, the lease expires
	in := &images.ImportStore{Store: s.ContentStore(), Prefix: fileRefPrefix + uuid.New().String() + "-"}
	target, err := importIndex(ctx, in, f)
	if err != nil {
		in.AbortAll(context.WithoutCancel(ctx))
		return nil, images.WrapDaemonError(err, "import image file %s", path)
	}
	labels := map[string]string{labelLayersVerified: "true"}
	img, err := s.saveImage(ctx, c8dimages.Image{Name: name, Target: target, Labels: labels})
	if err == nil {
		err = img.Unpack(ctx, s.snapshotter, s.durably())
	}
	return img, images.WrapDaemonError(err, "unpack image file %s", path)
}

// importIndex stores the file's content and returns its index, which must hold exactly one image for this platform.
func importIndex(ctx context.Context, cs *images.ImportStore, r io.Reader) (ocispec.Descriptor, error) {
	index, err := images.ReadArchive(ctx, cs, r)
	if err != nil {
		return index, err
	}
	platform := platforms.Default()
	mark := c8dimages.SetChildrenLabels(cs, c8dimages.FilterPlatforms(c8dimages.ChildrenHandler(cs), platform))
	if err := c8dimages.WalkNotEmpty(ctx, mark, index); err != nil {
		return index, wrapNoPlatform(err)
	}
	found, err := distinctManifests(ctx, cs, index, platform)
	if err != nil {
		return index, err
	}
	if found > 1 {
		return index, fmt.Errorf("%w: the file contains %d images; save one per file", runtime.ErrNotRetryable, found)
	}
	manifest, err := c8dimages.Manifest(ctx, cs, index, platform)
	if err != nil {
		return index, wrapNoPlatform(err)
	}
	return index, images.NewTree(cs, nil).VerifyDiffIDs(ctx, manifest.Config, manifest.Layers)
}

func wrapNoPlatform(err error) error {
	if errdefs.IsNotFound(err) {
		return fmt.Errorf("%w: wrong architecture: the file contains no image for %s: %w", runtime.ErrNotRetryable,
			platforms.DefaultString(), err)
	}
	return err
}

// distinctManifests counts the top-level images of an index that match the platform.
func distinctManifests(ctx context.Context, cs content.Provider, index ocispec.Descriptor,
	m platforms.MatchComparer) (int, error) {
	children, err := c8dimages.Children(ctx, cs, index)
	if err != nil {
		return 0, err
	}
	seen := map[string]bool{}
	for _, c := range children {
		if c8dimages.IsManifestType(c.MediaType) && (c.Platform == nil || m.Match(*c.Platform)) {
			seen[c.Digest.String()] = true
		}
	}
	return len(seen), nil
}

// fetchShared runs fetch once for all concurrent callers with the same key. A caller that gives up does not cancel
// it.
func (d *Driver) fetchShared(ctx context.Context, key string, fetch func(context.Context) (client.Image,
	error)) (client.Image, error) {
	ch := d.fetches.DoChan(key, func() (any, error) {
		ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()
		defer context.AfterFunc(d.ctx, cancel)()
		return fetch(ctx)
	})
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case res := <-ch:
		if res.Err != nil {
			return nil, res.Err
		}
		return res.Val.(client.Image), nil
	}
}

// hashCache caches the hashes of files until they change.
type hashCache struct {
	mu   sync.Mutex
	sums map[fileState]string
}

type fileState struct {
	path  string
	inode uint64
	size  int64
	mtime int64
	ctime int64
}

const maxHashes = 256

func (h *hashCache) sum(path string, files *runtime.LocalFiles) (string, error) {
	f, err := files.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return "", err
	}
	if !fi.Mode().IsRegular() {
		return "", fmt.Errorf("%w: not a regular file", runtime.ErrNotRetryable)
	}
	key := fileState{path: path, size: fi.Size(), mtime: fi.ModTime().UnixNano()}
	if st, ok := fi.Sys().(*syscall.Stat_t); ok {
		key.inode, key.ctime = st.Ino, st.Ctim.Nano()
	}
	h.mu.Lock()
	sum, ok := h.sums[key]
	h.mu.Unlock()
	if ok {
		return sum, nil
	}
	hash := sha256.New()
	if _, err := io.Copy(hash, f); err != nil {
		return "", err
	}
	sum = hex.EncodeToString(hash.Sum(nil))
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sums == nil || len(h.sums) >= maxHashes {
		h.sums = map[fileState]string{}
	}
	h.sums[key] = sum
	return sum, nil
}
