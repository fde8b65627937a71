package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/oci"
	continuity "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/task/taskconfig"
)

// imageVolume is a directory that the image declares as a VOLUME, as found in the container's root file system.
type imageVolume struct {
	path     string
	uid, gid int
	mode     uint32
}

// withImageVolumes creates the image's volumes, which its layers need not contain. They are directories of the
// container's root file system, so they share its lifetime and hold the image's files. If the root is read-only, they
// are bind-mounted writable. The option must come after all other mounts.
func (d *Driver) withImageVolumes(session *session, names map[string]struct{}, readOnly bool) oci.SpecOpts {
	return func(ctx context.Context, c oci.Client, cc *containers.Container, s *oci.Spec) error {
		if len(names) == 0 {
			return nil
		}
		mounts, err := c.SnapshotService(cc.Snapshotter).Mounts(ctx, cc.SnapshotKey)
		if err != nil {
			return err
		}
		var volumes []imageVolume
		find := func(root string) (err error) {
			volumes, err = createVolumes(root, slices.Sorted(maps.Keys(names)))
			return err
		}
		// Most volumes exist already. Try read-only first, because unmounting a writable mount syncs the whole disk.
		if err = d.withRootFS(cc.ID, mounts, false, find); errors.Is(err, unix.EROFS) {
			err = d.withRootFS(cc.ID, mounts, true, find)
		}
		if err != nil {
			return fmt.Errorf("create image volumes: %w", err)
		}
		free, covered := partitionVolumes(volumes, s.Mounts)
		if readOnly {
			s.Mounts = append(selfBindMounts(free), s.Mounts...)
		}
		return d.createCovered(session, covered)
	}
}

// createVolumes creates the missing volume directories in a root file system.
func createVolumes(root string, names []string) ([]imageVolume, error) {
	var volumes []imageVolume
	for _, name := range names {
		dir, err := continuity.RootPath(root, path.Clean("/"+name)) // resolves the image's symlinks within root
		if err == nil {
			err = os.MkdirAll(dir, 0o755)
		}
		var st unix.Stat_t
		if err == nil {
			err = unix.Lstat(dir, &st)
		}
		if err != nil {
			return nil, err
		}
		volumes = append(volumes, imageVolume{path: path.Join("/", strings.TrimPrefix(dir, root)), uid: int(st.Uid),
			gid: int(st.Gid), mode: st.Mode & 0o7777})
	}
	return volumes, nil
}

// coveredVolume is an image volume below another mount.
type coveredVolume struct {
	imageVolume
	by specs.Mount
}

// partitionVolumes separates the volumes that no mount covers from those below a mount. A volume with a mount at
// exactly its path is replaced by that mount and omitted.
func partitionVolumes(volumes []imageVolume, mounts []specs.Mount) (free []imageVolume, covered []coveredVolume) {
	for _, v := range volumes {
		var by specs.Mount
		for _, m := range mounts {
			if taskconfig.IsOrBelow(v.path, path.Clean(m.Destination)) && len(m.Destination) > len(by.Destination) {
				by = m
			}
		}
		switch {
		case v.path == "/" || by.Destination == v.path:
		case by.Destination == "":
			free = append(free, v)
		default:
			covered = append(covered, coveredVolume{v, by})
		}
	}
	return free, covered
}

// selfBindMounts bind-mounts each volume onto itself. These mounts must come first, because their sources are paths,
// and an earlier mount could put a symlink to anywhere in their place.
func selfBindMounts(volumes []imageVolume) []specs.Mount {
	var mounts []specs.Mount
	for _, v := range volumes {
		// Relative sources are below the container's bundle, where the shim mounts the root file system.
		mounts = append(mounts, bind(path.Join("rootfs", v.path), v.path, "rw", "rprivate"))
	}
	return mounts
}

// createCovered creates the volumes that lie below a job's mount inside that mount's source. Docker mounts an empty
// directory there instead, which loses data that the job meant to keep.
func (d *Driver) createCovered(s *session, volumes []coveredVolume) error {
	volumes = slices.DeleteFunc(volumes, func(v coveredVolume) bool {
		return v.by.Type != "bind" || !slices.Contains(v.by.Options, "rw")
	})
	if len(volumes) == 0 {
		return nil
	}
	pid, err := peerPID(s.address)
	if err != nil {
		return err
	}
	return inMountNS(pid, func() error {
		for _, v := range volumes {
			if err := v.create(); err != nil { // a symlink, for example; the program reports it if it needs the volume
				d.log.Warn("cannot create an image volume below a mount", "volume", v.path,
					"mount", v.by.Destination, "error", err)
			}
		}
		return nil
	})
}

func (v coveredVolume) create() error {
	rel := strings.TrimPrefix(v.path, v.by.Destination+"/")
	fd, err := openPath(v.by.Source, rel, false)
	if err == nil {
		return unix.Close(fd)
	}
	if !errors.Is(err, unix.ENOENT) {
		return err
	}
	if fd, err = openPath(v.by.Source, rel, true); err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Fchownat(fd, "", v.uid, v.gid, unix.AT_EMPTY_PATH); err != nil {
		return err
	}
	return unix.Chmod(fmt.Sprintf("/proc/self/fd/%d", fd), v.mode)
}

// withVolumes creates missing named volumes and fills them with the image's content at their targets, as Docker does,
// so that a non-root program finds a directory that it owns.
func (d *Driver) withVolumes(o taskconfig.Options) oci.SpecOpts {
	return func(ctx context.Context, c oci.Client, cc *containers.Container, _ *oci.Spec) error {
		for _, m := range o.AllMounts() {
			if m.Type != taskconfig.MountVolume || m.Mounted != "" {
				continue
			}
			if err := d.ensureVolume(ctx, c, cc, m); err != nil {
				return fmt.Errorf("config.%s: create volume %s: %w", m.Key, m.Source, err)
			}
		}
		return nil
	}
}

// ensureVolume atomically creates a named volume if it does not exist.
func (d *Driver) ensureVolume(ctx context.Context, c oci.Client, cc *containers.Container,
	m taskconfig.MountOption) error {
	dir := d.volumeDir(m.Source)
	defer d.volumes.Lock(m.Source)()
	if _, err := os.Lstat(dir); err == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o711); err != nil {
		return err
	}
	tmp := filepath.Join(filepath.Dir(dir), ".new-"+filepath.Base(dir)) // a retry removes what a crash left
	if err := errors.Join(os.RemoveAll(tmp), os.Mkdir(tmp, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(tmp) // a no-op after the rename
	if err := os.Chmod(tmp, 0o755); err != nil {
		return err
	}
	if !m.NoCopy {
		mounts, err := c.SnapshotService(cc.Snapshotter).Mounts(ctx, cc.SnapshotKey)
		if err == nil {
			err = d.withRootFS(cc.ID, mounts, false, func(root string) error {
				return copyInitial(root, m.Target,
					tmp)
			})
		}
		if err != nil {
			return fmt.Errorf("copy %s from the image: %w", m.Target, err)
		}
	}
	if d.cfg.VolumeCreated != nil {
		defer d.cfg.VolumeCreated()
	}
	return os.Rename(tmp, dir)
}

// copyInitial copies a directory of an image with its owners and modes, if it exists.
func copyInitial(root, target, to string) error {
	from, err := continuity.RootPath(root, target) // resolves the image's symlinks within root
	if err != nil {
		return err
	}
	if fi, err := os.Lstat(from); err != nil || !fi.IsDir() {
		return nil
	}
	return continuity.CopyDir(to, from)
}
