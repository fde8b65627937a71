package containerd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/diff"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

const (
	// labelDamaged marks an image that must be fetched again, which replaces its labels.
	labelDamaged = "drover.damaged"
	// labelVerified holds the measurements of a snapshot after it was last compared with its layer.
	labelVerified = "drover.verified"
	// A check that takes longer than quickCheck is valid for checkInterval, because it would delay every start.
	quickCheck    = 100 * time.Millisecond
	checkInterval = 24 * time.Hour
	// earlyFailure is how long after a task's start its failure may be due to a damaged image.
	earlyFailure = time.Minute
)

// errDamaged means that an image cannot be repaired from the blobs on this node.
var errDamaged = errors.New("the image is damaged on this node's disk")

// imageChecks coordinates the checks of unpacked images.
type imageChecks struct {
	locks  keylock.Set // by the digest of an image, and by the name of a snapshot
	recent sync.Map    // the time of each check that is still valid, by digest
	starts sync.Map    // the client.Image of each container that has just been started, by its ID
	failed sync.Map    // the error of each image whose last check has failed, by name
	dirs   sync.Map    // the results of layerDirs, by the name and creation time of the topmost snapshot
}

func (c *imageChecks) invalidate(img client.Image) { c.recent.Delete(img.Target().Digest.String()) }

func (c *imageChecks) taskStarts(container string, img client.Image) {
	c.starts.Store(container, img)
	time.AfterFunc(earlyFailure, func() { c.starts.CompareAndDelete(container, img) })
}

// taskFailed makes the next start check the image of a container that has failed early.
func (c *imageChecks) taskFailed(container string) {
	if img, ok := c.starts.LoadAndDelete(container); ok {
		c.invalidate(img.(client.Image))
	}
}

// durably makes an unpack write each layer to disk before containerd records its snapshot.
func (s *session) durably() client.UnpackOpt {
	return client.WithUnpackApplyOpts(diff.WithSyncFs(!s.noSync))
}

// checkImage repairs an image's unpacked files if necessary. If it returns errDamaged, the next use fetches the image
// again.
func (d *Driver) checkImage(ctx context.Context, s *session, img client.Image) error {
	id := img.Target().Digest.String()
	defer d.checks.locks.Lock(id)()
	if _, ok := d.checks.recent.Load(id); ok {
		return nil
	}

	start := time.Now()
	err := d.checkLayers(ctx, s, img)
	if ctx.Err() == nil {
		d.checks.failed.Delete(img.Name())
	}
	switch {
	case errors.Is(err, errDamaged):
		d.log.Warn("an image is damaged, fetching it again", "digest", id, "error", err)
		d.invalidateComplete(id)
		d.copiesChanged()
		return errors.Join(err, s.flagImage(ctx, img.Name(), labelDamaged, true))
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, errors.ErrUnsupported):
		d.log.Debug("cannot check an image for damage", "digest", id, "error", err)
	case err != nil: // a full disk, for example, must not prevent the use of an image that may be intact
		d.log.Warn("cannot check an image for damage", "digest", id, "error", err)
		d.checks.failed.Store(img.Name(), fmt.Errorf("image %s: %w", state.ShortDigest(id), err))
	}

	d.checks.recent.Store(id, start)
	validFor := time.Second
	if time.Since(start) > quickCheck {
		validFor = checkInterval
	}
	time.AfterFunc(validFor, func() { d.checks.recent.CompareAndDelete(id, start) })
	return nil
}

// RecheckImages implements imageshare.Store.
func (d *Driver) RecheckImages(ctx context.Context) error {
	var errs []error
	for name := range d.checks.failed.Range {
		errs = append(errs, d.recheckImage(ctx, name.(string)))
	}
	return errors.Join(errs...)
}

func (d *Driver) recheckImage(ctx context.Context, name string) error {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}
	img, err := s.GetImage(ctx, name)
	if errdefs.IsNotFound(err) {
		d.checks.failed.Delete(name)
		return nil
	}
	if err != nil {
		return images.WrapDaemonError(err, "look up an image")
	}

	d.checks.invalidate(img)
	_ = d.checkImage(ctx, s, img) // it marks a damaged image, and stores any other error
	failure, _ := d.checks.failed.Load(name)
	err, _ = failure.(error)
	return err
}

// unpackedLayer is a layer and its snapshot.
type unpackedLayer struct {
	blob     ocispec.Descriptor
	diffID   digest.Digest
	snapshot string
	dir      string
}

func (d *Driver) checkLayers(ctx context.Context, s *session, img client.Image) error {
	manifest, err := c8dimages.Manifest(ctx, s.ContentStore(), img.Target(), platforms.Default())
	if err != nil {
		return err
	}
	diffIDs, err := img.RootFS(ctx)
	if err != nil {
		return err
	}
	blobs := slices.DeleteFunc(manifest.Layers,
		func(d ocispec.Descriptor) bool { return !c8dimages.IsLayerType(d.MediaType) })
	if len(blobs) != len(diffIDs) {
		return fmt.Errorf("the image's manifest has %d layers, but its config lists %d", len(blobs), len(diffIDs))
	}

	chain := identity.ChainIDs(slices.Clone(diffIDs))
	dirs, err := d.checks.layerDirs(ctx, s, chain)
	for i := 0; i < len(chain) && err == nil; i++ {
		err = d.checkLayer(ctx, s, unpackedLayer{blobs[i], diffIDs[i], chain[i].String(), dirs[i]})
	}
	return err
}

// layerDirs caches snapshotDirs, which makes the daemon sync its databases and collect garbage. Snapshots never move,
// and none can be replaced while it has a child.
func (c *imageChecks) layerDirs(ctx context.Context, s *session, chain []digest.Digest) ([]string, error) {
	if len(chain) == 0 {
		return nil, nil
	}
	top, err := s.SnapshotService(s.snapshotter).Stat(ctx, chain[len(chain)-1].String())
	if err != nil {
		return nil, err
	}

	key := fmt.Sprint(top.Name, top.Created)
	if dirs, ok := c.dirs.Load(key); ok && isDir(dirs.([]string)[0]) { // the daemon's root may have moved
		return dirs.([]string), nil
	}

	dirs, err := s.snapshotDirs(ctx, chain)
	if err == nil {
		c.dirs.Store(key, dirs)
		time.AfterFunc(checkInterval, func() { c.dirs.Delete(key) })
	}
	return dirs, err
}

// snapshotDirs returns the directory of each snapshot of a chain.
func (s *session) snapshotDirs(ctx context.Context, chain []digest.Digest) (dirs []string, err error) {
	ctx, release, err := s.withImportLease(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = release(context.WithoutCancel(ctx)) }() // on failure, the lease expires

	store := s.SnapshotService(s.snapshotter)
	for len(dirs) < len(chain) {
		key := "drover-check-" + uuid.New().String()
		mounts, err := store.View(ctx, key, chain[len(chain)-1-len(dirs)].String())
		if err != nil {
			return nil, err
		}
		_ = store.Remove(ctx, key) // on failure, it is collected with the lease

		found := lowerDirs(mounts)
		if len(found) == 0 {
			return nil, fmt.Errorf("the snapshotter %s does not store layers as directories: %w", s.snapshotter,
				errors.ErrUnsupported)
		}
		dirs = append(dirs, found...)
	}

	slices.Reverse(dirs)
	return dirs, nil
}

// lowerDirs returns the directories of a view, topmost first.
func lowerDirs(mounts []mount.Mount) []string {
	for _, m := range mounts {
		if m.Type == "bind" {
			return []string{m.Source}
		}
		for _, option := range m.Options {
			if dirs, ok := strings.CutPrefix(option, "lowerdir="); ok {
				return strings.Split(dirs, ":")
			}
		}
	}
	return nil
}

// checkLayer repairs a snapshot whose files have changed since it was committed. Reading all files would be too slow.
func (d *Driver) checkLayer(ctx context.Context, s *session, l unpackedLayer) error {
	defer d.checks.locks.Lock("snapshot " + l.snapshot)()
	store := s.SnapshotService(s.snapshotter)
	info, err := store.Stat(ctx, l.snapshot)
	if err != nil {
		return err
	}
	committed, err := store.Usage(ctx, l.snapshot)
	if err != nil {
		return err
	}

	usage, changed, err := images.MeasureLayer(ctx, l.dir)
	unchanged := usage == committed && !changed.After(info.Created)
	if err != nil || unchanged || info.Labels[labelVerified] == fmt.Sprint(usage, changed.UnixNano()) {
		return err
	}

	if err := d.repairLayer(ctx, s, l, info.Parent); err != nil {
		return err
	}
	if usage, changed, err = images.MeasureLayer(ctx, l.dir); err != nil {
		return err
	}
	verified := map[string]string{labelVerified: fmt.Sprint(usage, changed.UnixNano())}
	_, err = store.Update(ctx, snapshots.Info{Name: l.snapshot, Labels: verified}, "labels."+labelVerified)
	return err
}

// repairLayer unpacks a layer again, and replaces the files of its snapshot that differ.
func (d *Driver) repairLayer(ctx context.Context, s *session, l unpackedLayer, parent string) error {
	if err := s.removeDamagedBlobs(ctx, []string{l.blob.Digest.String()}); err != nil {
		return err
	}
	if _, err := s.ContentStore().Info(ctx, l.blob.Digest); errdefs.IsNotFound(err) {
		return fmt.Errorf("layer %s: %w", l.blob.Digest, errDamaged)
	}

	ctx, release, err := s.withImportLease(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = release(context.WithoutCancel(ctx)) }() // on failure, the lease expires

	store, key := s.SnapshotService(s.snapshotter), "drover-repair-"+uuid.New().String()
	mounts, err := store.Prepare(ctx, key, parent)
	if err != nil {
		return err
	}
	defer func() { _ = store.Remove(ctx, key) }() // on failure, it is collected with the lease

	applied, err := s.DiffService().Apply(ctx, l.blob, mounts, diff.WithSyncFs(!s.noSync))
	if err != nil {
		return err
	}
	if applied.Digest != l.diffID { // other tenants' images may share the snapshot
		return fmt.Errorf("layer %s does not match the digest in the image's config", l.blob.Digest)
	}

	fresh, err := layerDir(ctx, store, key)
	if err != nil {
		return err
	}
	repaired, err := images.RepairLayer(ctx, l.dir, fresh)
	if repaired > 0 {
		d.log.Warn("replaced damaged files of an image", "layer", l.blob.Digest, "files", repaired)
	}
	return err
}

// verifyDownload removes the damaged blobs of a transfer that failed although it is complete. containerd does not
// download a blob that it lists.
func (d *Driver) verifyDownload(ctx context.Context, s *session, t *transfer) {
	if done, total := t.progress(ctx, s); done < total {
		return
	}

	var blobs []string
	for id := range t.snapshot() {
		blobs = append(blobs, id.String())
	}
	if err := s.removeDamagedBlobs(ctx, blobs); err != nil {
		d.log.Warn("cannot check an image for damage", "error", err)
	}
}

// verifyBlobs removes the damaged blobs of an image that is about to be fetched again.
func (s *session) verifyBlobs(ctx context.Context, img client.Image) error {
	blobs, _, _ := images.PlatformBlobs(ctx, s.ContentStore(), img.Target()) // it is expected to be incomplete
	return images.WrapDaemonError(s.removeDamagedBlobs(ctx, blobs), "check image %s", img.Target().Digest)
}

// removeDamagedBlobs deletes the blobs that do not match their digests.
func (s *session) removeDamagedBlobs(ctx context.Context, blobs []string) error {
	for _, id := range blobs {
		damaged, err := images.BlobDamaged(ctx, s.ContentStore(), digest.Digest(id))
		if damaged {
			err = s.removeBlob(ctx, digest.Digest(id))
		}
		if err != nil {
			return fmt.Errorf("verify %s: %w", id, err)
		}
	}
	return nil
}

// removeBlob deletes a blob and waits for the garbage collector, because the next download would reuse its file.
func (s *session) removeBlob(ctx context.Context, id digest.Digest) error {
	if err := s.ContentStore().Delete(ctx, id); err != nil && !errdefs.IsNotFound(err) {
		return err
	}

	lease, err := s.LeasesService().Create(ctx, leases.WithRandomID(), leases.WithExpiration(leaseTTL))
	if err != nil {
		return err
	}
	return s.LeasesService().Delete(ctx, lease, leases.SynchronousDelete)
}
