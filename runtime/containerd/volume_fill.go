package containerd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/image-spec/identity"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/internal/seed"
)

var _ runtime.ImageReader = (*Driver)(nil)

// ReadImage calls read while the task's image is mounted. It uses the container's lease and mount point, so that
// removeLeftovers cleans up after a crash.
func (d *Driver) ReadImage(ctx context.Context, spec runtime.TaskSpec, read func(root string) error) error {
	defer d.keepDaemon()()
	o, err := d.options(spec)
	if err != nil {
		return err
	}
	id := containerID(spec.ID)
	defer d.tasks.Lock(id)()
	s, ctx, err := d.session(ctx)
	if err != nil {
		return err
	}

	img, err := d.image(ctx, s, o, false)
	if err != nil {
		return err
	}
	layers, err := img.RootFS(ctx)
	if err != nil {
		return images.WrapDaemonError(err, "read the layers of image %s", o.Image)
	}

	_, err = s.LeasesService().Create(ctx, leases.WithID(id), leases.WithExpiration(leaseTTL))
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return images.WrapDaemonError(err, "create lease of container %s", id)
	}
	defer func() { _ = s.LeasesService().Delete(ctx, leases.Lease{ID: id}) }()

	snapshots, key := s.SnapshotService(s.snapshotter), id+"-"+rand.Text()
	mounts, err := snapshots.View(leases.WithLease(ctx, id), key, identity.ChainID(layers).String())
	if err != nil {
		return images.WrapDaemonError(err, "mount image %s", o.Image)
	}
	defer func() { _ = snapshots.Remove(ctx, key) }() // otherwise the daemon collects it with the lease
	return d.withRootFS(id, mounts, false, read)
}

// withVolumes creates missing named volumes and fills them with the image's content at their targets, as Docker does,
// so that a non-root program finds a directory that it owns.
func (d *Driver) withVolumes(spec runtime.TaskSpec, o taskconfig.Options, warn func(string)) oci.SpecOpts {
	return func(ctx context.Context, c oci.Client, cc *containers.Container, _ *oci.Spec) error {
		image := func(read func(root string) error) error {
			mounts, err := c.SnapshotService(cc.Snapshotter).Mounts(ctx, cc.SnapshotKey)
			if err != nil {
				return err
			}
			return d.withRootFS(cc.ID, mounts, false, read)
		}

		for _, m := range o.AllMounts() {
			if m.Type != taskconfig.MountVolume {
				continue
			}
			switch err := d.prepareVolume(ctx, m, image, spec.ImageDefaults); {
			case errors.Is(err, seed.ErrRefused):
				warn(fmt.Sprintf("config.%s: %v", m.Key, err))
			case err != nil:
				return fmt.Errorf("config.%s: create volume %s from %s of the image: %w", m.Key, m.Source, m.Target,
					err)
			}
		}
		return nil
	}
}

// prepareVolume creates a named volume if it does not exist. With fillExisting, it also fills an empty one.
func (d *Driver) prepareVolume(ctx context.Context, m taskconfig.MountOption, image seed.Image,
	fillExisting bool) error {
	fill := func(dir string) error {
		if m.NoCopy {
			return nil
		}
		return seed.Volume{Root: dir, Target: m.Target, NodeID: d.cfg.NodeID}.Fill(ctx, image)
	}

	dir := cmp.Or(m.Mounted, d.volumeDir(m.Source))
	if m.Mounted == "" {
		defer d.volumes.Lock(m.Source)()
		created, err := createFilled(dir, 0o711, fill)
		if created && d.cfg.VolumeCreated != nil {
			d.cfg.VolumeCreated()
		}
		if created || err != nil {
			return err
		}
	}

	if !fillExisting || m.ReadOnly {
		return nil
	}
	return fill(dir)
}

// createFilled atomically creates a directory with the contents that fill writes, unless it exists.
func createFilled(dir string, parentMode os.FileMode, fill func(dir string) error) (created bool, err error) {
	if _, err := os.Lstat(dir); err == nil {
		return false, nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), parentMode); err != nil {
		return false, err
	}

	tmp := filepath.Join(filepath.Dir(dir), ".new-"+filepath.Base(dir)) // a retry removes what a crash left
	if err := errors.Join(os.RemoveAll(tmp), os.Mkdir(tmp, 0o700), os.Chmod(tmp, 0o755)); err != nil {
		return false, err
	}
	defer os.RemoveAll(tmp) // a no-op after the rename

	if err := fill(tmp); err != nil {
		return false, err
	}
	if err := os.Rename(tmp, dir); err != nil {
		return false, err
	}
	return true, atomicfile.SyncDir(filepath.Dir(dir))
}
