package containerd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/containerd/v2/core/mount"
)

// rootFSDir returns the path at which withRootFS mounts a container's snapshot.
func (d *Driver) rootFSDir(id string) string { return filepath.Join(d.filesDir(id), "rootfs") }

// withRootFS calls fn while the snapshot of a container that is being created is mounted. The client's temporary mounts
// have random paths, so nothing would unmount them after a crash.
func (d *Driver) withRootFS(id string, mounts []mount.Mount, writable bool, fn func(root string) error) error {
	root := d.rootFSDir(id)
	if err := os.MkdirAll(root, 0o700); err != nil {
		return err
	}

	mounts = slices.Clone(mount.RemoveVolatileOption(mounts)) // a volatile overlay can be mounted only once
	if !writable {
		for i, m := range mounts {
			mounts[i].Options = append(slices.Clone(m.Options), "ro")
		}
	}

	err := mount.All(mounts, root)
	if err == nil {
		err = fn(root)
	}
	return errors.Join(err, d.unmountRootFS(id))
}

// unmountRootFS undoes the mount of withRootFS, if there is one.
func (d *Driver) unmountRootFS(id string) error {
	root := d.rootFSDir(id)
	if !isDir(root) {
		return nil
	}

	if err := unmountAll(root); err != nil {
		return &fs.PathError{Op: "unmount", Path: root, Err: err}
	}
	return os.Remove(root)
}
