package csinode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/drover-io/drover/internal/mountsafe"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
)

func (m *Manager) socketsDir() string { return filepath.Join(m.cfg.Dir, "sockets") }

func (m *Manager) socketDir(id runtime.TaskID) string {
	return filepath.Join(m.socketsDir(), id.AllocID+"."+id.Task)
}

// pluginDir returns the directory that a plugin sees at its stage_publish_base_dir.
func (m *Manager) pluginDir(p pluginKey) string {
	return filepath.Join(m.cfg.Dir, "mounts", p.Namespace, p.ID)
}

// Prepare implements runtime.PluginHost.
func (m *Manager) Prepare(p runtime.PluginTask, spec *runtime.TaskSpec) error {
	privileged, _ := strconv.ParseBool(fmt.Sprint(spec.Config["privileged"]))
	mountsVolumes := p.Config.Type != state.CSIPluginController
	if mountsVolumes && !privileged && p.Driver == "containerd" {
		return fmt.Errorf("a CSI plugin of type %s mounts file systems; set privileged = true in its config: %w",
			p.Config.Type, runtime.ErrNotRetryable)
	}
	if err := m.makeSocketDir(p.ID); err != nil {
		return fmt.Errorf("create the plugin's mount_dir: %w", err)
	}
	add := func(name, source, destination, propagation string) {
		spec.Volumes = append(spec.Volumes,
			runtime.VolumeMount{Name: name, Source: source, Destination: destination, Propagation: propagation})
	}
	if mountsVolumes {
		if filepath.Clean(p.Config.MountDir) == filepath.Clean(p.Config.StagePublishBaseDir) {
			return fmt.Errorf("mount_dir and stage_publish_base_dir are both %s; they must differ: %w",
				p.Config.MountDir, runtime.ErrNotRetryable)
		}
		dir := m.pluginDir(keyOf(p))
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("create the plugin's stage_publish_base_dir: %w", err)
		}
		add("stage_publish_base_dir", dir, p.Config.StagePublishBaseDir, state.PropagationBoth)
	}
	add("mount_dir", m.socketDir(p.ID), p.Config.MountDir, "")
	if privileged { // a container's own /dev lacks the devices that are attached after it has started
		add("devices", "/dev", "/dev", "")
	}
	return nil
}

// makeSocketDir creates a task's mount_dir without the socket of its previous run, which would keep some plugins from
// listening.
func (m *Manager) makeSocketDir(id runtime.TaskID) error {
	m.socketsMu.Lock()
	defer m.socketsMu.Unlock()
	dir := m.socketDir(id)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dir, csi.SocketName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Chmod(dir, 0o777) // for any user of the task; others cannot enter the parent
}

// removeSocketDirs removes the mount_dir of every plugin task that has finished.
func (m *Manager) removeSocketDirs() {
	m.socketsMu.Lock()
	defer m.socketsMu.Unlock()
	entries, _ := os.ReadDir(m.socketsDir()) // it is missing until a plugin has run
	if len(entries) == 0 {
		return
	}
	needed := map[string]bool{}
	for _, p := range m.runner.Plugins() {
		needed[m.socketDir(p.ID)] = true
	}
	for _, e := range entries {
		dir := filepath.Join(m.socketsDir(), e.Name())
		if needed[dir] {
			continue
		}
		if err := mountsafe.RemoveAll(dir); err != nil {
			m.log.Warn("cannot remove a plugin's socket directory", "dir", dir, "error", err)
		}
	}
}

// removeEmpty removes the directory rel below base and its parents up to base, as far as they are empty.
func removeEmpty(base, rel string) {
	for ; filepath.Dir(rel) != "."; rel = filepath.Dir(rel) {
		if err := syscall.Rmdir(filepath.Join(base, rel)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return
		}
	}
}
