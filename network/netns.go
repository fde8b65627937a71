package network

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
)

// pin creates a network namespace and bind-mounts it at path, so that it exists without a process. It does nothing if a
// namespace is already mounted there.
func pin(path string) error {
	if pinned(path) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path, nil, 0o444); err != nil {
		return err
	}
	var err error
	proc.RunLocked(func() {
		if err = unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return
		}
		// As in Docker, tasks need no privileges to listen on low ports.
		if err = os.WriteFile("/proc/sys/net/ipv4/ip_unprivileged_port_start", []byte("0"), 0); err == nil {
			err = unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, "")
		}
	})
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// unpin unmounts a namespace. The kernel destroys it and its links when its last process exits.
func unpin(path string) error {
	err := unix.Unmount(path, unix.MNT_DETACH)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// pinned reports whether a namespace is mounted at path. After a reboot only the file remains.
func pinned(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && st.Type == unix.NSFS_MAGIC
}

// MakeAlone creates an isolated network namespace at path that has only a loopback interface. An existing namespace is
// reused.
func MakeAlone(path string) error {
	ns, err := openNamespace(path)
	if err != nil {
		return err
	}
	defer ns.close()
	return setLinkUp(ns.Handle, "lo")
}

// namespace is an open network namespace with a netlink handle for it.
type namespace struct {
	ns netns.NsHandle
	*netlink.Handle
}

// openNamespace opens the network namespace at path, and creates it if it does not exist.
func openNamespace(path string) (*namespace, error) {
	if err := pin(path); err != nil {
		return nil, fmt.Errorf("pin a network namespace at %s: %w", path, err)
	}
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return nil, fmt.Errorf("open the network namespace at %s: %w", path, err)
	}
	handle, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		_ = ns.Close() // nothing was changed
		return nil, fmt.Errorf("open a netlink connection in %s: %w", path, err)
	}
	return &namespace{ns, handle}, nil
}

func (n *namespace) close() {
	n.Handle.Close()
	_ = n.ns.Close() // the mount keeps the namespace alive
}

// Remove deletes the network namespace at path and its link.
func Remove(path string) error {
	if pinned(path) {
		if err := deletePodLink(path); err != nil {
			return err
		}
	}
	return unpin(path)
}

// deletePodLink removes a pod's link. Otherwise a closed connection whose peer is dead would keep the namespace alive
// for minutes, and with it the link and the pod's address.
func deletePodLink(path string) error {
	ns, err := openNamespace(path)
	if err != nil {
		return err
	}
	defer ns.close()
	link, err := ns.LinkByName("eth0")
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil
	}
	if err != nil {
		return err
	}
	return ns.LinkDel(link)
}
