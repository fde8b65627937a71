package exec

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
	"github.com/drover-io/drover/state"
)

// prepareVolumes validates the task's volume mounts and adds them to req. Tasks see the node's file system, so a volume
// can be mounted only over an existing directory or inside the allocation directory.
func (d *Driver) prepareVolumes(req *execinit.StartRequest, spec runtime.TaskSpec) error {
	for _, m := range spec.Volumes {
		if err := d.prepareVolume(&m, req.Dir, filepath.Dir(spec.Dirs.Alloc)); err != nil {
			return fmt.Errorf("mount volume %q at %s: %w: %w", m.Name, m.Destination, err, runtime.ErrNotRetryable)
		}
		req.Volumes = append(req.Volumes, execinit.Volume{Name: m.Name, Source: m.Source, Destination: m.Destination,
			ReadOnly: m.ReadOnly, HostToTask: m.Propagation == state.PropagationToTask})
	}
	return nil
}

func (d *Driver) prepareVolume(m *runtime.VolumeMount, taskDir, allocDir string) error {
	m.Destination = filepath.Clean(m.Destination) // "link/.." must mean the same here and to the kernel
	switch {
	case !d.mode.namespaces:
		return errors.New("exec tasks cannot mount volumes on this node, because it does not allow namespaces; use " +
			"the volume's path on the node, or a container")
	case m.Propagation == state.PropagationBoth:
		return errors.New("propagation_mode bidirectional is supported only for containers")
	case m.SubPath != "":
		return errors.New("sub_path is supported only for containers")
	case !filepath.IsAbs(m.Destination):
		m.Destination = filepath.Join(taskDir, m.Destination)
	}

	destination, err := resolveDestination(allocDir, m.Destination)
	if err == nil {
		m.Destination = destination
	}
	return err
}

// resolveDestination returns the path of a mount point without symbolic links, which init does not follow.
func resolveDestination(allocDir, path string) (string, error) {
	if !isBelow(path, allocDir) {
		if fi, err := os.Stat(path); err != nil || !fi.IsDir() {
			return "", errors.New("no such directory on this node, whose file system exec tasks use; create it, or " +
				"mount the volume in the task directory: destination = \"local/data\"")
		}
		return filepath.EvalSymlinks(path)
	}
	return mkdirBelow(allocDir, path)
}

// mkdirBelow creates a directory inside the allocation directory, and returns its real path. It does not follow
// symlinks out of it, because tasks can create symlinks.
func mkdirBelow(allocDir, path string) (string, error) {
	rel, err := filepath.Rel(allocDir, path)
	if err != nil {
		return "", err
	}
	root, err := os.OpenRoot(allocDir)
	if err != nil {
		return "", err
	}
	defer root.Close()

	if err := root.MkdirAll(rel, 0o755); err != nil {
		return "", err
	}
	dir, err := root.OpenFile(rel, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return "", err
	}
	defer dir.Close()
	return os.Readlink(fmt.Sprintf("/proc/self/fd/%d", dir.Fd()))
}
