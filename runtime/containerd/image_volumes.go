package containerd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/oci"
	continuity "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/containerd/internal/taskconfig"
)

// imageVolume is a directory that the image calls a volume, as it is in the container's root file system.
type imageVolume struct {
	path     string
	uid, gid int
	mode     uint32
}

// withImageVolumes makes the image's volumes: its layers need not have them. They live as long as the container's root
// file system, and in it, so that they hold what the image has there. Where that is read-only they are mounted once
// more, writable. It comes after all other mounts are known.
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
			volumes, err = makeVolumes(root, slices.Sorted(maps.Keys(names)))
			return err
		}
		// Most are there. Unmounting what is writable would wait until the whole disk is in sync.
		if err = mount.WithReadonlyTempMount(ctx, mounts, find); errors.Is(err, unix.EROFS) {
			err = mount.WithTempMount(ctx, mounts, find)
		}
		if err != nil {
			return fmt.Errorf("make the image's volumes: %w", err)
		}
		free, covered := divide(volumes, s.Mounts)
		if readOnly {
			s.Mounts = append(ontoThemselves(free), s.Mounts...)
		}
		return d.makeCovered(session, covered)
	}
}

// makeVolumes makes volumes below a root file system where they are missing.
func makeVolumes(root string, names []string) ([]imageVolume, error) {
	var volumes []imageVolume
	for _, name := range names {
		dir, err := continuity.RootPath(root, path.Clean("/"+name)) // links of the image do not lead out of it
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

// coveredVolume is a volume below another mount.
type coveredVolume struct {
	imageVolume
	by specs.Mount
}

// divide tells volumes that other mounts leave alone from those that lie below one. What is mounted at its very path
// takes a volume's place.
func divide(volumes []imageVolume, mounts []specs.Mount) (free []imageVolume, covered []coveredVolume) {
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

// ontoThemselves has volumes be mounts of their own. They come first of all: a source is a path, and what another mount
// brought could have a link to anywhere there.
func ontoThemselves(volumes []imageVolume) []specs.Mount {
	var own []specs.Mount
	for _, v := range volumes {
		// Relative sources are below the container's bundle, where the shim mounts the root file system.
		own = append(own, bind(path.Join("rootfs", v.path), v.path, "rw", "rprivate"))
	}
	return own
}

// makeCovered makes volumes below mounts of the job in what is mounted there. Docker mounts an empty directory over it
// instead, and what the program writes there goes with the container, though the job meant to keep it.
func (d *Driver) makeCovered(s *session, volumes []coveredVolume) error {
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
			if err := v.make(); err != nil { // a link, for example; what the program needs of it, it will say itself
				d.log.Warn("cannot make a volume of the image below a mount", "volume", v.path,
					"mount", v.by.Destination, "error", err)
			}
		}
		return nil
	})
}

func (v coveredVolume) make() error {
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
