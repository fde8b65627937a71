package host

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// ListenersOf returns the addresses on which the processes of one task listen. Sockets are matched by inode, so those
// of other processes in the same network namespace are left out.
func ListenersOf(pids []int) ([]netip.AddrPort, error) {
	sockets, owner, err := openSockets(pids)
	if err != nil || len(sockets) == 0 {
		return nil, err
	}

	proc, err := procfs.NewFS(fmt.Sprintf("/proc/%d", owner))
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 netlink would require entering the network namespace of the task
	v4, err := proc.NetTCP()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 netlink would require entering the network namespace of the task
	v6, err := proc.NetTCP6()
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // IPv6 may be disabled
		return nil, err
	}

	var addrs []netip.AddrPort
	for _, s := range slices.Concat(v4, v6) {
		if s.St == unix.BPF_TCP_LISTEN && sockets[fmt.Sprintf("socket:[%d]", s.Inode)] {
			ip, _ := netip.AddrFromSlice(s.LocalAddr)
			addrs = append(addrs, netip.AddrPortFrom(ip.Unmap(), uint16(s.LocalPort)))
		}
	}
	return addrs, nil
}

// openSockets returns the link targets of the processes' sockets, and the first process that has one.
func openSockets(pids []int) (sockets map[string]bool, owner int, err error) {
	sockets = map[string]bool{}
	for _, pid := range pids {
		var targets []string
		p, err := procfs.NewProc(pid)
		if err == nil {
			targets, err = p.FileDescriptorTargets()
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the process may have exited
			return nil, 0, err
		}

		for _, target := range targets {
			if strings.HasPrefix(target, "socket:") {
				sockets[target] = true
				owner = cmp.Or(owner, pid)
			}
		}
	}
	return sockets, owner, nil
}
