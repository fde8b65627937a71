package network

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/thread"
)

// pin makes a network namespace that lives at path, without any process in it. One that is there already stays.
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
	thread.Own(func() {
		if err = unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return
		}
		// Programs need no rights to listen at port 80 there, as with Docker.
		if err = os.WriteFile("/proc/sys/net/ipv4/ip_unprivileged_port_start", []byte("0"), 0); err == nil {
			err = unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, "")
		}
	})
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// unpin lets a namespace go once its last process has ended, and its links with it.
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

// pinned reports whether a namespace lives at path: after a reboot only the file is left.
func pinned(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && st.Type == unix.NSFS_MAGIC
}

// MakeAlone makes a namespace at path with a loopback interface and nothing else. One that is there already stays.
func MakeAlone(path string) error {
	ns, err := enter(path)
	if err != nil {
		return err
	}
	defer ns.leave()
	return up(ns.Handle, "lo")
}

// namespace is an open network namespace with what changes its links.
type namespace struct {
	ns netns.NsHandle
	*netlink.Handle
}

// enter opens the namespace at path, which it makes where there is none.
func enter(path string) (*namespace, error) {
	if err := pin(path); err != nil {
		return nil, fmt.Errorf("pin a network namespace at %s: %w", path, err)
	}
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return nil, fmt.Errorf("open the network namespace at %s: %w", path, err)
	}
	inside, err := netlink.NewHandleAt(ns)
	if err != nil {
		_ = ns.Close() // nothing was changed there
		return nil, fmt.Errorf("ask for the links of %s: %w", path, err)
	}
	return &namespace{ns, inside}, nil
}

func (n *namespace) leave() {
	n.Handle.Close()
	_ = n.ns.Close() // the file keeps the namespace
}

// Remove removes a namespace that nobody needs any more, with what is in it.
func Remove(path string) error {
	if pinned(path) {
		if err := unplug(path); err != nil {
			return err
		}
	}
	return unpin(path)
}

// unplug removes a pod's link. A closed connection whose peer is dead keeps the namespace for minutes, and with it
// the link and the pod's address.
func unplug(path string) error {
	inside, err := enter(path)
	if err != nil {
		return err
	}
	defer inside.leave()
	link, err := inside.LinkByName("eth0")
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil
	}
	if err != nil {
		return err
	}
	return inside.LinkDel(link)
}
