package containerd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

// netNSDir is where agents pin their network namespaces. The daemon's runc opens the path, so it must be mounted in the
// daemon's mount namespace.
const netNSDir = "/run/drover/netns"

// PinNetNS bind-mounts the agent's network namespace to a path that containers can join, and returns the path. It
// returns "" if the daemon is in the same namespace, because containers then inherit it. Start calls it for tasks
// without their own namespace. It is idempotent, and replaces a pin of an earlier namespace.
func (d *Driver) PinNetNS(ctx context.Context) (string, error) {
	s, _, err := d.session(ctx)
	if err != nil {
		return "", err
	}
	pid, err := peerPID(s.address)
	if err != nil {
		return "", fmt.Errorf("find the process of containerd at %s: %w", s.address, err)
	}
	agentNS, err := inode("/proc/self/ns/net")
	if err != nil {
		return "", fmt.Errorf("read the agent's network namespace: %w", err)
	}
	daemonNS, err := inode(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return "", fmt.Errorf("read network namespace of containerd (process %d): %w", pid, err)
	}
	if agentNS == daemonNS {
		return "", nil
	}
	path := d.netNSPath()
	d.pinning.Lock()
	defer d.pinning.Unlock()
	if err := inMountNS(pid, func() error { return pin(agentNS, path) }); err != nil {
		return "", fmt.Errorf("pin the agent's network namespace at %s: %w", path, err)
	}
	return path, nil
}

// taskNetNS returns the path at which the daemon with the given PID finds a container's network namespace. It returns
// "" for the daemon's own namespace and for network mode "none".
func (d *Driver) taskNetNS(ctx context.Context, pid int, spec runtime.TaskSpec,
	o taskconfig.Options) (string, error) {
	switch {
	case o.NetworkMode == "none":
		return "", nil
	case o.NetworkMode == "bridge" && spec.NetNS == "":
		return "", fmt.Errorf("config.network_mode: the allocation has no network namespace; register the job "+
			"again: %w",
			runtime.ErrNotRetryable)
	case o.NetworkMode == "host" || spec.NetNS == "":
		return d.PinNetNS(ctx)
	}
	agentNS, err := inode("/proc/self/ns/mnt")
	if err != nil {
		return "", err
	}
	daemonNS, err := inode(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil || agentNS == daemonNS {
		return spec.NetNS, err
	}
	return fmt.Sprintf("/proc/%d/root%s", os.Getpid(), spec.NetNS), nil // through the agent's mount namespace
}

// UnpinNetNS undoes PinNetNS. Containers that have joined the namespace keep their network.
func (d *Driver) UnpinNetNS(ctx context.Context) error {
	s, _, err := d.session(ctx)
	if err != nil {
		return err
	}
	pid, err := peerPID(s.address)
	if err != nil {
		return fmt.Errorf("find the process of containerd at %s: %w", s.address, err)
	}
	path := d.netNSPath()
	d.pinning.Lock()
	defer d.pinning.Unlock()
	if err := inMountNS(pid, func() error { return unpin(path) }); err != nil {
		return fmt.Errorf("unpin the agent's network namespace at %s: %w", path, err)
	}
	return nil
}

func (d *Driver) netNSPath() string { return filepath.Join(netNSDir, slug(d.cfg.NodeID, 64)) }

// pin bind-mounts this process's network namespace, whose inode is ino, to path.
func pin(ino uint64, path string) error {
	if pinned, err := inode(path); err == nil && pinned == ino {
		return nil
	}
	if err := unpin(path); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o444)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	return unix.Mount("/proc/self/ns/net", path, "", unix.MS_BIND, "")
}

// unpin removes all mounts at path, and then the file.
func unpin(path string) error {
	for {
		err := unix.Unmount(path, unix.MNT_DETACH)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
			break
		}
		if err != nil {
			return err
		}
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// peerPID returns the PID of the process that listens on a Unix socket, or 1 if that process is in a PID namespace that
// is not visible from here.
func peerPID(socket string) (int, error) {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return 0, unavailable(err)
	}
	defer conn.Close()
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	var cred *unix.Ucred
	var credErr error
	if err := raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET,
			unix.SO_PEERCRED)
	}); err != nil {
		return 0, err
	}
	if credErr != nil {
		return 0, credErr
	}
	return max(int(cred.Pid), 1), nil
}

func inode(path string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0, err
	}
	return st.Ino, nil
}

// inMountNS runs fn in the mount namespace of another process. An agent that was started by "ip netns exec", for
// example, has mounts that the daemon does not see.
func inMountNS(pid int, fn func() error) error {
	current, err := inode("/proc/thread-self/ns/mnt")
	if err != nil {
		return err
	}
	path := fmt.Sprintf("/proc/%d/ns/mnt", pid)
	target, err := inode(path)
	if err != nil {
		return err
	}
	if current == target {
		return fn()
	}
	proc.RunLocked(func() { err = enterMountNS(path, fn) })
	return err
}

func enterMountNS(path string, fn func() error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	// setns requires that the thread does not share its root directory
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return err
	}
	if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNS); err != nil {
		return err
	}
	return fn()
}
