package containerd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

// taskMounts returns the mounts of the task's directories and of its cgroup.
func taskMounts(dirs runtime.TaskDirs, o taskconfig.Options) []specs.Mount {
	if o.NoTaskDirs {
		dirs = runtime.TaskDirs{}
	}

	var list []specs.Mount
	for _, m := range []struct{ source, target string }{
		{dirs.Alloc, "/alloc"}, {dirs.Local, "/local"}, {dirs.Secrets, "/secrets"},
	} {
		if m.source != "" {
			list = append(list, bind(m.source, m.target, "rw", "nosuid", "nodev"))
		}
	}
	if o.Timezone {
		list = append(list, timezoneMounts()...)
	}

	// Runtimes such as Java's read their memory limit there.
	return append(list, specs.Mount{Destination: "/sys/fs/cgroup", Type: "cgroup", Source: "cgroup",
		Options: []string{"nosuid", "noexec", "nodev", "relatime", "ro"}})
}

// timezoneMounts returns the mounts of those time zone files that the node has.
func timezoneMounts() (list []specs.Mount) {
	for _, name := range []string{"/etc/localtime", "/etc/timezone"} {
		if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
			list = append(list, bind(name, name, "ro", "nosuid", "nodev", "rprivate"))
		}
	}
	return list
}

func isDir(path string) bool {
	fi, err := os.Lstat(path)
	return err == nil && fi.IsDir()
}

func bind(source, target string, opts ...string) specs.Mount {
	return specs.Mount{Type: "bind", Source: source, Destination: target, Options: append([]string{"rbind"}, opts...)}
}

// jobMounts returns the mounts that the job requests, after resolving or creating their sources. Those of
// spec.Volumes come first.
func (d *Driver) jobMounts(s *session, id string, spec runtime.TaskSpec,
	o taskconfig.Options) ([]specs.Mount, error) {
	list, err := volumeMounts(spec.Volumes)
	if err != nil {
		return nil, err
	}
	for i, m := range o.AllMounts() {
		if o.DockerDefaults && m.Type == taskconfig.MountTmpfs && m.Mode == 0 && !m.ReadOnly {
			list = append(list, tmpfsWithImageMode(m))
			continue
		}

		resolved, err := d.jobMount(s, id, i, spec, m)
		if err != nil {
			return nil, fmt.Errorf("config.%s: %w", m.Key, err)
		}
		list = append(list, resolved)
	}
	return list, nil
}

func (d *Driver) jobMount(s *session, id string, i int, spec runtime.TaskSpec,
	m taskconfig.MountOption) (specs.Mount, error) {
	access := "rw"
	if m.ReadOnly {
		access = "ro"
	}
	switch {
	case m.Type == taskconfig.MountTmpfs && spec.Pod != nil:
		return d.podTmpfs(s, spec, m, access)
	case m.Type == taskconfig.MountTmpfs && m.ReadOnly:
		return tmpfs(m, access), nil
	case m.Type == taskconfig.MountTmpfs:
		return d.stageTmpfs(s, id, i, m)
	case m.Type == taskconfig.MountVolume:
		return bind(cmp.Or(m.Mounted, d.volumeDir(m.Source)), m.Target, access, "nodev", "rprivate"), nil
	case m.IsHostPath():
		if err := ensureHostPath(m); err != nil {
			return specs.Mount{}, err
		}
		return bind(m.Source, m.Target, access, cmp.Or(m.Propagation, defaultPropagation(m.Source, d.cfg.DataDir))), nil
	}
	source, err := d.stage(s, id, i, spec, m)
	if err != nil {
		return specs.Mount{}, err
	}
	return bind(source, m.Target, access, "nosuid", "nodev", "rprivate"), nil
}

// ensureHostPath creates a missing source of config.volumes as a directory, as Docker does. It refuses to do so for a
// socket, because the directory would keep the socket's server from starting.
func ensureHostPath(m taskconfig.MountOption) error {
	_, err := os.Stat(m.Source)
	switch {
	case err == nil:
		return nil
	case m.MustExist || !errors.Is(err, fs.ErrNotExist) || strings.HasSuffix(m.Source, ".sock"):
		return fmt.Errorf("source %s does not exist on this node; create it first: %w: %w", m.Source,
			runtime.ErrNotRetryable, err)
	}
	if err := createHostDir(filepath.Clean(m.Source)); err != nil {
		return fmt.Errorf("create source %s: %w", m.Source, err)
	}
	return nil
}

// createHostDir is like os.MkdirAll with the mode 0755, but ignores the agent's umask.
func createHostDir(dir string) error {
	err := os.Mkdir(dir, 0o755)
	if errors.Is(err, fs.ErrNotExist) {
		if err = createHostDir(filepath.Dir(dir)); err == nil {
			err = os.Mkdir(dir, 0o755)
		}
	}
	if errors.Is(err, fs.ErrExist) {
		_, err = os.Stat(dir) // fails for a dangling symlink
		return err
	}
	if err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}

func execOption(m taskconfig.MountOption) string {
	if m.Exec {
		return "exec"
	}
	return "noexec"
}

func tmpfs(m taskconfig.MountOption, access string) specs.Mount {
	opts := []string{access, "nosuid", "nodev", execOption(m), fmt.Sprintf("mode=%o", cmp.Or(m.Mode, 0o1777))}
	if m.Size > 0 {
		opts = append(opts, "size="+strconv.FormatInt(m.Size, 10))
	}
	if m.UID != 0 || m.GID != 0 {
		opts = append(opts, fmt.Sprintf("uid=%d", m.UID), fmt.Sprintf("gid=%d", m.GID))
	}
	return specs.Mount{Type: "tmpfs", Source: "tmpfs", Destination: m.Target, Options: opts}
}

// stage bind-mounts a source in the allocation directory to a path that tasks cannot reach, and returns that path.
// Otherwise another task of the group could replace the source with a symlink between this check and runc's mount.
func (d *Driver) stage(s *session, id string, i int, spec runtime.TaskSpec, m taskconfig.MountOption) (string, error) {
	taskDir := filepath.Dir(spec.Dirs.Local)
	rel, err := taskconfig.AllocPath(filepath.Base(taskDir), m.Source)
	if err != nil {
		return "", fmt.Errorf("%w: %w", runtime.ErrNotRetryable, err)
	}
	rel = podOf(spec).Locate(rel)
	pid, err := peerPID(s.address)
	if err != nil {
		return "", err
	}
	target := filepath.Join(d.filesDir(id), "m"+strconv.Itoa(i))
	err = inMountNS(pid, func() error { return stageBeneath(filepath.Dir(taskDir), rel, target, m.CreatesSource()) })
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("source %s does not exist: %w: %w", m.Source, runtime.ErrNotRetryable, err)
	case errors.Is(err, unix.ELOOP), errors.Is(err, unix.EXDEV):
		return "", fmt.Errorf("source %s: symbolic links are not followed: %w: %w", m.Source, runtime.ErrNotRetryable,
			err)
	}
	return target, err
}

func stageBeneath(root, rel, target string, create bool) error {
	fd, err := openPath(root, rel, create)
	if err != nil {
		return &fs.PathError{Op: "open", Path: rel, Err: err}
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if err := createMountPoint(target, st.Mode&unix.S_IFMT == unix.S_IFDIR); err != nil {
		return err
	}
	return unix.Mount("/proc/self/fd/"+strconv.Itoa(fd), target, "", unix.MS_BIND|unix.MS_REC, "")
}

// createMountPoint creates the file or directory to which a source is bound.
func createMountPoint(target string, dir bool) error {
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	if dir {
		err := os.Mkdir(target, 0o700)
		if errors.Is(err, fs.ErrExist) {
			return nil
		}
		return err
	}
	f, err := os.OpenFile(target, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}

// openPath opens rel below root without following symlinks. If create is set, missing directories are created
// world-writable.
func openPath(root, rel string, create bool) (int, error) {
	at, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	for _, part := range strings.Split(rel, "/") {
		next, err := openPart(at, part, create)
		unix.Close(at)
		if err != nil {
			return -1, err
		}
		at = next
	}
	return at, nil
}

func openPart(at int, part string, create bool) (int, error) {
	// O_NOFOLLOW is omitted: with O_PATH it would open the symlink itself, which the mount would then follow.
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(at, part, how)
	if !create || !errors.Is(err, unix.ENOENT) {
		return fd, err
	}
	if err := unix.Mkdirat(at, part, 0o777); err != nil && !errors.Is(err, unix.EEXIST) {
		return -1, err
	}
	if fd, err = unix.Openat2(at, part, how); err != nil {
		return -1, err
	}
	// Override the umask. This goes through /proc because fchmod rejects an O_PATH descriptor.
	if err := unix.Chmod("/proc/self/fd/"+strconv.Itoa(fd), 0o777); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// unstage removes the staging mounts. The container has its own copies of them.
func (d *Driver) unstage(s *session, id string) error {
	staged, err := filepath.Glob(filepath.Join(d.filesDir(id), "m*"))
	if err != nil || len(staged) == 0 {
		return err
	}
	pid, err := peerPID(s.address)
	if err != nil {
		return err
	}
	return inMountNS(pid, func() error {
		for _, p := range staged {
			if err := unmountAll(p); err != nil {
				return fmt.Errorf("unmount %s: %w", p, err)
			}
		}
		return nil
	})
}

func unmountAll(path string) error {
	for {
		err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
