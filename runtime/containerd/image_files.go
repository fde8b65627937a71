package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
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

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/internal/safefs"
)

// maxAccountBytes is containerd's limit on /etc/passwd and /etc/group.
const maxAccountBytes = 10 << 20

// withImageFiles checks the image's links, looks up the task's user in the image, and makes that user the owner of the
// task's private files. It must come after the job's mounts.
func (d *Driver) withImageFiles(spec runtime.TaskSpec, imageUser string, o taskconfig.Options) oci.SpecOpts {
	return func(ctx context.Context, c oci.Client, cc *containers.Container, s *oci.Spec) error {
		mounts, err := c.SnapshotService(cc.Snapshotter).Mounts(ctx, cc.SnapshotKey)
		if err != nil {
			return err
		}

		err = d.withRootFS(cc.ID, mounts, o.DockerDefaults, func(root string) error {
			if o.DockerDefaults {
				if err := adaptRootFS(root, s.Process.Capabilities.Bounding, s.Mounts); err != nil {
					return err
				}
			}
			if err := checkMountTargets(root, s.Mounts); err != nil {
				return err
			}
			scratch := filepath.Join(d.filesDir(cc.ID), accountsName)
			return setUser(ctx, s.Process, root, scratch, cmp.Or(spec.User, imageUser, "root"), o)
		})
		if err != nil {
			return err
		}
		return runtime.Give(spec, int(s.Process.User.UID), int(s.Process.User.GID))
	}
}

// checkMountTargets rejects an image whose links move a mount onto or off a directory that runc relies on. runc writes
// to those directories by path before it changes its root.
func checkMountTargets(root string, mounts []specs.Mount) error {
	reserved := []string{"/", "/dev", "/proc", "/sys"}
	for _, m := range mounts {
		resolved, err := continuity.RootPath(root, m.Destination)
		if err != nil {
			continue // runc reports this, unless an outer mount hides the image's files
		}

		target := path.Join("/", strings.TrimPrefix(resolved, root))
		isReserved := slices.Contains(reserved, m.Destination) || slices.Contains(reserved, target)
		if isReserved && target != m.Destination {
			return fmt.Errorf("%s in the image is a symbolic link to %s; remove the link from the image: %w",
				m.Destination, target, runtime.ErrNotRetryable)
		}
	}
	return nil
}

// setUser looks up a user and additional groups in a root file system. containerd reads copies of the files, in the
// directory scratch, because it would open a device and wait for a named pipe.
func setUser(ctx context.Context, p *specs.Process, root, scratch, user string, o taskconfig.Options) error {
	defer os.RemoveAll(scratch) // otherwise removeFiles does
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		return err
	}

	for _, name := range []string{"/etc/passwd", "/etc/group"} {
		text, err := readAccountFile(root, name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case errors.Is(err, safefs.ErrSpecialFile), errors.Is(err, unix.EISDIR):
			return fmt.Errorf("%s in the image is not a regular file; replace it with one: %w", name,
				runtime.ErrNotRetryable)
		case err != nil:
			return fmt.Errorf("read %s of the image: %w", name, err)
		}
		if err := writeTaskFile(filepath.Join(scratch, name), string(text)); err != nil {
			return err
		}
	}

	lookUp := oci.Compose(asUser(user, o), oci.WithAppendAdditionalGroups(o.GroupAdd...))
	copies := &oci.Spec{Process: p, Root: &specs.Root{Path: scratch}, Linux: &specs.Linux{}}
	return lookUp(ctx, nil, &containers.Container{}, copies)
}

func readAccountFile(root, name string) ([]byte, error) {
	resolved, err := continuity.RootPath(root, name) // resolves the image's symlinks within root
	if err != nil {
		return nil, err
	}
	f, err := safefs.Open(root, strings.TrimPrefix(resolved, root+"/"), unix.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxAccountBytes+1))
}
