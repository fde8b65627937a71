package exec

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// volumes readies what a task mounts of its node's volumes. Tasks see the node's own files, so that a volume can be
// mounted only over a directory which is there, or below the task's own.
func (d *Driver) volumes(o *order, spec runtime.TaskSpec) error {
	for _, m := range spec.Volumes {
		if err := d.volume(&m, o.Dir, filepath.Dir(spec.Dirs.Alloc)); err != nil {
			return fmt.Errorf("mount volume %q at %s: %w: %w", m.Name, m.Destination, err, runtime.ErrNotRetryable)
		}
		o.Volumes = append(o.Volumes, m)
	}
	return nil
}

func (d *Driver) volume(m *runtime.VolumeMount, taskDir, allocDir string) error {
	m.Destination = filepath.Clean(m.Destination) // "link/.." must mean the same here and to the kernel
	switch {
	case !d.mode.namespaces:
		return errors.New("exec tasks have no mounts of their own on this node, which does not allow namespaces; use " +
			"the volume's path on the node, or a container")
	case m.Propagation == state.PropagationBoth:
		return errors.New("propagation_mode bidirectional works in containers only")
	case !filepath.IsAbs(m.Destination):
		m.Destination = filepath.Join(taskDir, m.Destination)
	}
	if below(m.Destination, allocDir) {
		return makeBelow(allocDir, m.Destination)
	}
	if fi, err := os.Stat(m.Destination); err != nil || !fi.IsDir() {
		return errors.New("no such directory on this node, whose files exec tasks see; make it, or mount the volume " +
			"below the task's directory: destination = \"local/data\"")
	}
	return nil
}

// makeBelow creates a directory below the allocation's. It follows no link out of there: tasks can create links.
func makeBelow(allocDir, path string) error {
	rel, err := filepath.Rel(allocDir, path)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(allocDir)
	if err != nil {
		return err
	}
	defer root.Close()
	return root.MkdirAll(rel, 0o755)
}

// mountVolume mounts a volume in the task's mount namespace.
func mountVolume(m runtime.VolumeMount) error {
	fail := func(err error) error { return fmt.Errorf("mount volume %q at %s: %w", m.Name, m.Destination, err) }
	from, err := unix.Open(m.Source, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fail(fmt.Errorf("open %s: %w", m.Source, err))
	}
	defer unix.Close(from)
	source := "/proc/self/fd/" + strconv.Itoa(from)
	if err := unix.Mount(source, m.Destination, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fail(err)
	}
	if m.Propagation != state.PropagationToTask { // that is how all mounts are here
		if err := unix.Mount("", m.Destination, "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return fail(err)
		}
	}
	if !m.ReadOnly {
		return nil
	}
	// With all that is mounted below it, and whatever else holds for these mounts.
	attr := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	if err := unix.MountSetattr(unix.AT_FDCWD, m.Destination, unix.AT_RECURSIVE, attr); err != nil {
		return fail(fmt.Errorf("make it read-only: %w", err))
	}
	return nil
}
