package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/mountsafe"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

const (
	runDir = "/run/drover"
	// initGroup is the cgroup of the exec driver's init processes. All nodes on a machine share it.
	initGroup = "exec-init"
)

// mountsIn lists the mounts at and below a path, in the order in which they can be unmounted.
func mountsIn(path string) ([]*mountinfo.Info, error) {
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(path))
	if err != nil {
		return nil, fmt.Errorf("list mounts in %s: %w", path, err)
	}
	slices.Reverse(mounts)
	return slices.DeleteFunc(mounts, func(m *mountinfo.Info) bool {
		if slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3"}, m.FSType) {
			return false // its server may not respond
		}
		_, err := os.Lstat(m.Mountpoint)
		return errors.Is(err, fs.ErrNotExist) // hidden by a later mount on a parent
	}), nil
}

func unmount(path string) error {
	err := unix.Unmount(path, unix.MNT_DETACH)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) { // already unmounted with its task
		return nil
	}
	return err
}

// dataMountTraces returns the mounts in a data directory.
func dataMountTraces(dataDir string) ([]Trace, error) {
	dir, err := filepath.EvalSymlinks(dataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	table, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, fmt.Errorf("list mounts: %w", err)
	}
	mounts, err := mountsIn(dir)
	var out []Trace
	for _, m := range mounts {
		switch rel, below := strings.CutPrefix(m.Mountpoint, dir+"/"); {
		case !below, strings.HasPrefix(rel, "pool/"): // see poolTraces
		case ownMount(rel, m.FSType), mountsafe.IsSelfBind(m, table):
			out = append(out, Trace{Kind: "mount", Name: m.Mountpoint,
				Remove: func(context.Context) error { return unmount(m.Mountpoint) }})
		default:
			out = append(out, keptTrace("mount", m.Mountpoint, "Drover did not mount it"))
		}
	}
	return out, err
}

// ownMount reports whether a mount at the path rel in the data directory was created by an agent. Operators mount disks
// near the top of the directory and at volumes.
func ownMount(rel, fsType string) bool {
	parts := strings.Split(rel, "/")
	switch parts[0] {
	case "client", "exec":
		return len(parts) > 2 || len(parts) == 2 && (fsType == "tmpfs" || fsType == "ramfs")
	case "containerd":
		return len(parts) > 3
	}
	return false
}

// pathTraces returns a Trace for each path that exists. Removing the Trace first unmounts everything below the path,
// such as network namespaces.
func pathTraces(paths ...string) (out []Trace) {
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			out = append(out, Trace{Kind: "directory", Name: path,
				Remove: func(context.Context) error { return removeUnmounted(path) }})
		}
	}
	return out
}

// removeUnmounted removes a directory tree without descending into a mount.
func removeUnmounted(path string) error {
	mounts, err := mountsIn(path)
	for _, m := range mounts {
		err = errors.Join(err, unmount(m.Mountpoint))
	}
	if err != nil {
		return err
	}
	if mounts, err = mountsIn(path); err != nil {
		return err
	}
	if len(mounts) > 0 {
		return fmt.Errorf("%s is still mounted", mounts[0].Mountpoint)
	}
	return mountsafe.RemoveAll(path)
}

// cgroupRootTraces returns the parent cgroup of all nodes, unless another node has a cgroup in it. That node may run in
// another container, where its processes are not visible.
func cgroupRootTraces(nodeID string) []Trace {
	roots, _ := filepath.Glob(cgroupMount + "/*/drover") // the patterns are valid
	if _, err := os.Stat(cgroupMount + "/cgroup.controllers"); err == nil {
		roots, _ = filepath.Glob(cgroupMount + "/drover")
	}
	inUse := func(root string) bool {
		entries, _ := os.ReadDir(root) // it may have been removed
		return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
			return e.IsDir() && e.Name() != nodeID && e.Name() != initGroup
		})
	}
	if len(roots) == 0 || slices.ContainsFunc(roots, inUse) {
		return nil
	}
	return []Trace{{Kind: "control group", Name: "/drover", Remove: func(ctx context.Context) error {
		return retry(ctx, func() (err error) {
			for _, root := range slices.DeleteFunc(slices.Clone(roots), inUse) {
				err = errors.Join(err, removeIfExists(filepath.Join(root, initGroup)), removeIfExists(root))
			}
			return err
		})
	}}}
}

func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
