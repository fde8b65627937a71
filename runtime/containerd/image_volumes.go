package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/oci"
	continuity "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/internal/seed"
)

// imageVolume is a directory that the image declares as a VOLUME, as found in the container's root file system.
type imageVolume struct {
	path     string
	uid, gid int
	mode     uint32
}

// withImageVolumes creates the image's volumes, which its layers need not contain, and warns about those for which the
// job has no mount. The option must come after all other mounts.
func (d *Driver) withImageVolumes(session *session, spec runtime.TaskSpec, names map[string]struct{}, readOnly bool,
	warn func(string)) oci.SpecOpts {
	return func(ctx context.Context, c oci.Client, cc *containers.Container, s *oci.Spec) error {
		if len(names) == 0 {
			return nil
		}
		mounts, err := c.SnapshotService(cc.Snapshotter).Mounts(ctx, cc.SnapshotKey)
		if err != nil {
			return err
		}

		var free []imageVolume
		var covered []coveredVolume
		var own []specs.Mount
		create := func(root string) error {
			volumes, err := createVolumes(root, slices.Sorted(maps.Keys(names)))
			if err != nil {
				return err
			}

			s.Mounts = withoutHidingMounts(root, s.Mounts, spec.Volumes)
			free, covered = partitionVolumes(volumes, resolveDestinations(root, s.Mounts))
			if spec.ImageDefaults {
				own, err = keepVolumes(ctx, root, spec.ImageVolumes, free)
			} else if readOnly {
				own = selfBindMounts(free)
			}
			return err
		}
		// Most volumes exist already. Try read-only first, because unmounting a writable mount syncs the whole disk.
		if err = d.withRootFS(cc.ID, mounts, false, create); errors.Is(err, unix.EROFS) {
			err = d.withRootFS(cc.ID, mounts, true, create)
		}
		if err != nil {
			return fmt.Errorf("create image volumes: %w", err)
		}

		if len(free) > 0 {
			warn(describeUnmounted(free, spec))
		}
		s.Mounts = append(own, s.Mounts...)
		return d.createCovered(session, covered)
	}
}

// resolveDestinations returns mounts with the image's symlinks resolved in their destinations.
func resolveDestinations(root string, mounts []specs.Mount) []specs.Mount {
	mounts = slices.Clone(mounts)
	for i, m := range mounts {
		if resolved, err := continuity.RootPath(root, m.Destination); err == nil {
			mounts[i].Destination = path.Join("/", strings.TrimPrefix(resolved, root))
		}
	}
	return mounts
}

// withoutHidingMounts removes the image volumes that would hide a mount of the job, because the image links the two
// paths. The leader, which adds them, does not know the image's links.
func withoutHidingMounts(root string, mounts []specs.Mount, volumes []runtime.VolumeMount) (kept []specs.Mount) {
	forImage := func(i int) bool {
		return slices.ContainsFunc(volumes, func(v runtime.VolumeMount) bool {
			return v.ForImage && v.Source == mounts[i].Source && v.Destination == mounts[i].Destination
		})
	}

	resolved := resolveDestinations(root, mounts)
	for i, m := range mounts {
		hides := false
		for k, other := range resolved {
			isCovered := taskconfig.IsOrBelow(resolved[i].Destination, other.Destination)
			hides = hides || (isCovered && forImage(i) && !forImage(k))
		}
		if !hides {
			kept = append(kept, m)
		}
	}
	return kept
}

// keepVolumes returns mounts of directories below dir, which outlast the container. It copies those that are missing
// from the root file system.
func keepVolumes(ctx context.Context, root, dir string, volumes []imageVolume) ([]specs.Mount, error) {
	var mounts []specs.Mount
	for _, v := range volumes {
		encloses := func(outer imageVolume) bool { return taskconfig.IsBelow(v.path, outer.path) }
		if slices.ContainsFunc(volumes, encloses) {
			continue
		}

		source := runtime.ImageVolumeDir(dir, v.path)
		_, err := createFilled(source, 0o700, func(to string) error {
			return seed.Volume{Root: to, Target: v.path}.Fill(ctx, seed.Mounted(root))
		})
		if err != nil {
			return nil, fmt.Errorf("copy %q: %w", v.path, err)
		}
		mounts = append(mounts, bind(source, v.path, "rw", "nodev", "rprivate"))
	}
	return mounts, nil
}

// describeUnmounted returns the warning about volumes for which the job has no mount.
func describeUnmounted(volumes []imageVolume, spec runtime.TaskSpec) string {
	var paths []string
	for _, v := range volumes {
		paths = append(paths, strconv.Quote(v.path))
	}

	fate := "is deleted at each restart"
	switch {
	case spec.PassesVolumes:
		fate = "survives updates, but is not backed up, and is lost when the service moves to another node"
	case spec.ImageDefaults:
		fate = "survives restarts, but is deleted when the allocation is stopped, updated, moved or replaced"
	}
	return fmt.Sprintf("data in the image's VOLUME %.500s %s; to keep it, mount a volume there",
		strings.Join(paths, ", "), fate)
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
