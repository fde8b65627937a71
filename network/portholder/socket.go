package portholder

import (
	"errors"
	"math"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/hostports"
)

// Endpoint is a port at one of the machine's IPv4 addresses.
type Endpoint struct {
	Port hostports.Port
	Addr netip.Addr
}

// everywhere is the address of a socket that holds its port on all addresses, including those of IPv6.
var everywhere netip.Addr

// bind returns a socket that holds an endpoint. The machine need not have the address yet.
func bind(e Endpoint) (fd int, err error) {
	kind := unix.SOCK_STREAM
	if e.Port.Protocol == "udp" {
		kind = unix.SOCK_DGRAM
	}
	fd, addr, err := newSocket(e, kind|unix.SOCK_CLOEXEC)
	if err != nil {
		return -1, os.NewSyscallError("socket", err)
	}

	if kind == unix.SOCK_STREAM {
		err = bindTCP(fd, addr)
	} else {
		err = bindUDP(fd, addr)
	}
	if err != nil {
		return -1, errors.Join(os.NewSyscallError("bind", err), unix.Close(fd))
	}
	return fd, nil
}

func newSocket(e Endpoint, kind int) (fd int, addr unix.Sockaddr, err error) {
	if e.Addr == everywhere {
		fd, err = unix.Socket(unix.AF_INET6, kind, 0)
		if err == nil {
			_ = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0) // cannot fail before bind
		}
		if !errors.Is(err, unix.EAFNOSUPPORT) {
			return fd, &unix.SockaddrInet6{Port: e.Port.Number}, err
		}
		e.Addr = netip.IPv4Unspecified()
	}

	if fd, err = unix.Socket(unix.AF_INET, kind, 0); err == nil {
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1) // cannot fail
	}
	return fd, &unix.SockaddrInet4{Port: e.Port.Number, Addr: e.Addr.As4()}, err
}

// bindTCP leaves a socket bound, but not listening, so that the kernel resets the connections to it.
//
// SO_REUSEADDR gets past the remaining connections of the port's previous owner, and is then cleared to keep the next
// program out. That alone would not do: the kernel remembers that all sockets of the port allow reuse, and skips its
// check. It forgets that when one of them listens.
func bindTCP(fd int, addr unix.Sockaddr) error {
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return err
	}
	if err := unix.Bind(fd, addr); err != nil {
		return err
	}
	if err := unix.Listen(fd, 0); err != nil {
		return err
	}
	return errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 0), unix.Shutdown(fd, unix.SHUT_RD))
}

// bindUDP binds a socket, and then restricts it to a link that does not exist. It would otherwise swallow the datagrams
// to which the kernel responds with "port unreachable".
func bindUDP(fd int, addr unix.Sockaddr) error {
	if err := unix.Bind(fd, addr); err != nil {
		return err
	}

	_ = unix.Fchown(fd, hostports.HolderUser, -1) // a user namespace may lack the user, and the socket is then listed
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, math.MaxInt32)
}

// endpointOf returns what a socket holds. ok is false for any other file.
func endpointOf(fd int) (e Endpoint, ok bool) {
	kind, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE)
	if err != nil {
		return e, false
	}
	e.Port.Protocol = "tcp"
	if kind == unix.SOCK_DGRAM {
		e.Port.Protocol = "udp"
	}

	name, _ := unix.Getsockname(fd) // nil after an error
	switch a := name.(type) {
	case *unix.SockaddrInet4:
		e.Port.Number = a.Port
		if addr := netip.AddrFrom4(a.Addr); !addr.IsUnspecified() {
			e.Addr = addr
		}
	case *unix.SockaddrInet6:
		e.Port.Number = a.Port
	}
	return e, e.Port.Number != 0
}

func closeAll(fds []int) {
	for _, fd := range fds {
		_ = unix.Close(fd) // nothing was written
	}
}
