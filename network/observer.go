package network

import (
	"encoding/binary"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// maxObservationAge is how often the kernel's state is read even if nothing indicates a change.
const maxObservationAge = 30 * time.Second

// observer reads the kernel's state only when it may have changed.
type observer struct {
	socket int // receives netlink notifications
	last   *observed
	lastAt time.Time
	// localnet holds the open sysctl route_localnet of the pods' links, by link index. It is the only part of the state
	// that changes without a notification.
	localnet map[int]int
}

func openObserver() (*observer, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}

	const groups = unix.RTMGRP_LINK | unix.RTMGRP_NEIGH | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV4_ROUTE |
		unix.RTMGRP_IPV4_RULE | 1<<(unix.RTNLGRP_IPV4_NETCONF-1)
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}); err != nil {
		return nil, errors.Join(os.NewSyscallError("bind", err), unix.Close(fd))
	}
	return &observer{socket: fd, localnet: map[int]int{}}, nil
}

func (o *observer) close() error {
	o.closeSysctls(nil)
	return unix.Close(o.socket)
}

// observe returns the kernel's current state. The caller must not modify it.
func (o *observer) observe(cfg Config, routes int) (*observed, error) {
	notified := o.drain() // first, so that a change during the read causes another
	if !notified && o.last != nil && time.Since(o.lastAt) < maxObservationAge && o.sysctlsEnabled() {
		return o.last, nil
	}

	current, err := observe(cfg, routes)
	o.last, o.lastAt = nil, time.Now()
	if err == nil && o.openSysctls(current) {
		o.last = current
	}
	return current, err
}

// drain discards the queued notifications, and reports whether any were relevant or lost.
func (o *observer) drain() (notified bool) {
	const limit = 4096 // more than the socket holds; another program may never stop making changes
	var head [unix.SizeofNlMsghdr + unix.SizeofNdMsg]byte
	for range limit {
		_, err := unix.Read(o.socket, head[:])
		if errors.Is(err, unix.EAGAIN) {
			return notified
		}

		// ARP keeps changing the neighbors of other links.
		kind := binary.NativeEndian.Uint16(head[4:])
		isNeighbor := kind == unix.RTM_NEWNEIGH || kind == unix.RTM_DELNEIGH
		_, onPodLink := o.localnet[int(uint32Of(head[unix.SizeofNlMsghdr+4:]))]
		notified = notified || err != nil || !isNeighbor || onPodLink
	}
	return true
}

// openSysctls updates localnet, and reports whether it covers every pod's link and the sysctl was enabled on each.
func (o *observer) openSysctls(current *observed) bool {
	links := map[int]bool{}
	defer o.closeSysctls(links)

	for name, l := range current.links {
		if !podLinkName.MatchString(name) {
			continue
		}
		if !l.routeLocal {
			return false
		}
		if _, isOpen := o.localnet[l.index]; !isOpen {
			fd, err := unix.Open("/proc/sys/net/ipv4/conf/"+name+"/route_localnet", unix.O_RDONLY|unix.O_CLOEXEC, 0)
			if err != nil {
				return false
			}
			o.localnet[l.index] = fd
		}
		links[l.index] = true
	}
	return true
}

func (o *observer) closeSysctls(except map[int]bool) {
	for link, fd := range o.localnet {
		if !except[link] {
			_ = unix.Close(fd) // nothing was written
			delete(o.localnet, link)
		}
	}
}

func (o *observer) sysctlsEnabled() bool {
	var value [1]byte
	for _, fd := range o.localnet {
		if n, _ := unix.Pread(fd, value[:], 0); n != 1 || value[0] == '0' {
			o.closeSysctls(nil) // renaming a link invalidates its files
			return false
		}
	}
	return true
}
