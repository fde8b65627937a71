package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/internal/safefs"
)

// withReadOnlyLogs makes the logs read-only in the mount of the shared directory. If runc mounted them separately,
// links in the image could displace that mount, and a task could then replace its source with a link to the node.
func (d *Driver) withReadOnlyLogs(s *session, shared string) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, cc *containers.Container, spec *oci.Spec) error {
		i := slices.IndexFunc(spec.Mounts, func(m specs.Mount) bool { return m.Source == shared })
		if i < 0 {
			return nil
		}
		pid, err := peerPID(s.address)
		if err != nil {
			return err
		}

		target := filepath.Join(d.filesDir(cc.ID), "m-shared")
		if err := inMountNS(pid, func() error { return stageSharedDir(shared, target) }); err != nil {
			return fmt.Errorf("mount /alloc: %w", err)
		}
		spec.Mounts[i].Source = target
		return nil
	}
}

// stageSharedDir binds the shared directory to target, with a read-only mount on its logs.
func stageSharedDir(shared, target string) error {
	if err := bindSlave(shared, target); err != nil {
		return err
	}
	logs, err := safefs.Open(target, "logs", unix.O_PATH|unix.O_DIRECTORY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer logs.Close()

	// A remount needs a path, so it happens where no task can interfere. The last mount inherits the flags.
	opened, readOnly := fmt.Sprintf("/proc/self/fd/%d", logs.Fd()), target+"-logs"
	if err := bindSlave(opened, readOnly); err != nil {
		return err
	}
	const flags = unix.MS_REMOUNT | unix.MS_BIND | unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	if err := unix.Mount("", readOnly, "", flags, ""); err != nil {
		return err
	}
	return unix.Mount(readOnly, opened, "", unix.MS_BIND, "")
}

// bindSlave binds a directory to a new mount point. Mounts and unmounts below that point do not propagate.
func bindSlave(source, target string) error {
	if err := createMountPoint(target, true); err != nil {
		return err
	}
	if err := unix.Mount(source, target, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return err
	}
	return unix.Mount("", target, "", unix.MS_SLAVE|unix.MS_REC, "")
}

// stageSubPaths narrows the mounts of volumes, which are the first of mounts, to their sub-paths. See stage.
func (d *Driver) stageSubPaths(pid int, id string, volumes []runtime.VolumeMount, mounts []specs.Mount) error {
	for i, v := range volumes {
		if v.SubPath == "" {
			continue
		}

		target := filepath.Join(d.filesDir(id), "mv"+strconv.Itoa(i))
		err := inMountNS(pid, func() error { return stageBeneath(v.Source, path.Clean(v.SubPath), target, false) })
		switch {
		case errors.Is(err, fs.ErrNotExist):
			err = errors.New("it does not exist, and is not created because no task may write to the volume")
		case errors.Is(err, unix.ELOOP):
			err = fmt.Errorf("symbolic links are not followed: %w", runtime.ErrNotRetryable)
		}
		if err != nil {
			return fmt.Errorf("volume %q: sub_path %s: %w", v.Name, v.SubPath, err)
		}
		mounts[i].Source = target
	}
	return nil
}

// stageTmpfs mounts a writable tmpfs and returns a bind mount of it. If runc mounted it, some versions would replace
// its mode with that of the image's directory.
func (d *Driver) stageTmpfs(s *session, id string, i int, m taskconfig.MountOption) (specs.Mount, error) {
	pid, err := peerPID(s.address)
	if err != nil {
		return specs.Mount{}, err
	}

	target := filepath.Join(d.filesDir(id), "m"+strconv.Itoa(i))
	memory := mount.Mount{Type: "tmpfs", Source: "tmpfs", Options: tmpfs(m, "rw").Options}
	err = inMountNS(pid, func() error {
		if err := createMountPoint(target, true); err != nil {
			return err
		}
		return memory.Mount(target)
	})
	return bind(target, m.Target, "rw", "nosuid", "nodev", execOption(m), "rprivate"), err
}

// createNestedMountPoints creates the mount points that lie in read-only mounts of the allocation's directories, where
// runc cannot. Read-only volumes and host paths are never changed.
func createNestedMountPoints(spec runtime.TaskSpec, o taskconfig.Options, mounts []specs.Mount) error {
	allocDir, task := filepath.Split(filepath.Dir(spec.Dirs.Local))
	for _, outer := range o.AllMounts() {
		if outer.Type != taskconfig.MountBind || outer.IsHostPath() || !outer.ReadOnly {
			continue
		}
		source, err := taskconfig.AllocPath(task, outer.Source)
		if err != nil {
			return err
		}
		source = podOf(spec).Locate(source)

		for _, inner := range mounts {
			rest, nested := strings.CutPrefix(inner.Destination, outer.Target+"/")
			between := func(m specs.Mount) bool {
				return taskconfig.IsBelow(m.Destination, outer.Target) &&
					taskconfig.IsBelow(inner.Destination, m.Destination)
			}
			if !nested || slices.ContainsFunc(mounts, between) {
				continue
			}
			if err := createMountPointBeneath(allocDir, path.Join(source, rest), inner); err != nil {
				return fmt.Errorf("create the mount point of %s in %s: %w", inner.Destination, outer.Source, err)
			}
		}
	}
	return nil
}

// createMountPointBeneath creates a file or directory for a mount at rel, unless something is there.
func createMountPointBeneath(root, rel string, m specs.Mount) error {
	parent, err := openPath(root, path.Dir(rel), true)
	if errors.Is(err, unix.ELOOP) {
		return nil // runc resolves the link in the container
	}
	if err != nil {
		return err
	}
	defer unix.Close(parent)

	if info, statErr := os.Stat(m.Source); m.Type == "bind" && statErr == nil && !info.IsDir() {
		err = unix.Mknodat(parent, path.Base(rel), unix.S_IFREG|0o644, 0)
	} else {
		err = unix.Mkdirat(parent, path.Base(rel), 0o755)
	}
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	return err
}
