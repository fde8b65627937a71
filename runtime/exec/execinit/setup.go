package execinit

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// setUp prepares the command's namespaces and mounts. It runs in the init process.
func (in *initState) setUp(req StartRequest) error {
	// The task must not inherit the agent's protection from the OOM killer.
	if adj, _ := os.ReadFile("/proc/self/oom_score_adj"); strings.HasPrefix(string(adj), "-") {
		_ = WriteKernelFile("/proc/self/oom_score_adj", "0")
	}
	if req.NetNS != "" { // first, because the mounts below may hide its path
		if err := joinNetwork(req.NetNS); err != nil {
			return err
		}
	}
	if !req.Namespaces {
		// Adopt the command's orphans, which would otherwise go to the node's PID 1.
		if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
			return fmt.Errorf("become a subreaper: %w", err)
		}
		return nil
	}
	// Slave rather than private, so that the host's unmounts propagate and the task does not keep them busy.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("detach the mount namespace: %w", err)
	}
	// before hide: a source may be in the hidden directory, and a destination in a kept one
	for _, v := range req.Volumes {
		if err := mountVolume(v); err != nil {
			return err
		}
	}
	if err := mountResolvConf(req.ResolvConf); err != nil {
		return err
	}
	if req.Hide != "" {
		if err := hide(req.Hide, req.Keep); err != nil {
			return err
		}
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	// Drop the capability that init in a user namespace was given for the mounts above.
	if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0); err != nil {
		return fmt.Errorf("drop capabilities: %w", err)
	}
	return nil
}

// mountResolvConf mounts path over /etc/resolv.conf, unless path is "". If the node has no such file, programs query
// 127.0.0.1.
func mountResolvConf(path string) error {
	if path == "" {
		return nil
	}
	if err := unix.Mount(path, "/etc/resolv.conf", "", unix.MS_BIND, ""); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("mount /etc/resolv.conf: %w", err)
	}
	return nil
}

func joinNetwork(path string) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open network namespace %s: %w", path, err)
	}
	defer unix.Close(fd)
	if err := unix.Setns(fd, unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("join network namespace %s: %w", path, err)
	}
	return nil
}

// hide mounts an empty file system over root and bind-mounts the directories in keep, which are below root, back into
// place. Unlike the hidden directories, their new parents can be traversed by every user.
func hide(root string, keep []string) error {
	fds := make([]int, len(keep))
	for i, dir := range keep {
		fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open %s: %w", dir, err)
		}
		defer unix.Close(fd)
		fds[i] = fd
	}
	if err := unix.Mount("tmpfs", root, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0711,size=1m"); err != nil {
		return fmt.Errorf("hide %s: %w", root, err)
	}
	old := unix.Umask(0)
	defer unix.Umask(old)
	for i, dir := range keep {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return err
		}
		from := "/proc/self/fd/" + strconv.Itoa(fds[i])
		if err := unix.Mount(from, dir, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
			return fmt.Errorf("remount %s: %w", dir, err)
		}
	}
	if err := unix.Mount("", root, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV,
		""); err != nil {
		return errors.Join(errors.New("make the hidden directory read-only"), err)
	}
	return nil
}

// mountVolume mounts a volume in the task's mount namespace.
func mountVolume(m Volume) error {
	fail := func(err error) error { return fmt.Errorf("mount volume %q at %s: %w", m.Name, m.Destination, err) }
	to, err := openMountPoint(m.Destination)
	if err != nil {
		return fail(err)
	}
	defer unix.Close(to)

	// Unlike the destination's path, this descriptor refers to the new mount whatever other tasks rename.
	tree, err := unix.OpenTree(unix.AT_FDCWD, m.Source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE)
	if err != nil {
		return fail(fmt.Errorf("open %s: %w", m.Source, err))
	}
	defer unix.Close(tree)
	if err := unix.MoveMount(tree, "", to, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH); err != nil {
		return fail(err)
	}

	mounted := "/proc/self/fd/" + strconv.Itoa(tree)
	if !m.HostToTask { // host-to-task propagation is the default in this namespace
		if err := unix.Mount("", mounted, "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return fail(err)
		}
	}
	if !m.ReadOnly {
		return nil
	}
	// This includes submounts and preserves their other flags.
	attr := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	if err := unix.MountSetattr(unix.AT_FDCWD, mounted, unix.AT_RECURSIVE, attr); err != nil {
		return fail(fmt.Errorf("remount read-only: %w", err))
	}
	return nil
}

// openMountPoint opens a directory by an absolute path. It follows no symbolic links, which a task may have put there.
func openMountPoint(path string) (int, error) {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	dir, err := unix.Open("/", flags, 0)
	if err != nil {
		return -1, err
	}

	for part := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		next, err := unix.Openat(dir, part, flags, 0)
		unix.Close(dir)
		if err != nil {
			return -1, fmt.Errorf("open %s without following symbolic links: %w", part, err)
		}
		dir = next
	}
	return dir, nil
}
