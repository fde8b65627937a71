package edge

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	namesPort, httpPort, httpsPort = 53, 80, 443
	// maxDoors is how many sockets an edge may hand over.
	maxDoors = 16
)

// door is where questions or requests come in. The agent opens them, because low ports take rights that who reads
// strangers' packets must not have, and keeps them: what comes while an edge is replaced waits in them.
type door struct {
	network string
	at      netip.AddrPort // of no address when it is open at all of the machine's
}

// String is how agent and edge name it to each other.
func (d door) String() string { return fmt.Sprintf("%s %s %d", d.network, d.at.Addr(), d.at.Port()) }

// doors are open sockets.
type doors map[door]*os.File

// open listens. It gives the machine the address of names if it has not.
func (d door) open() (*os.File, error) {
	if d.at.Port() == namesPort {
		if err := claim(d.at.Addr()); err != nil {
			return nil, err
		}
	}
	var conn syscall.Conn
	var closer interface{ Close() error }
	if d.network == "udp" {
		udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(d.at))
		if err != nil {
			return nil, taken(err, d.at)
		}
		conn, closer = udp, udp
	} else {
		tcp, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(d.at))
		if err != nil {
			return nil, taken(err, d.at)
		}
		conn, closer = tcp, tcp
	}
	f, err := duplicate(conn)
	return f, errors.Join(err, closer.Close())
}

// claim gives the loopback link an address. It stays: whoever has it in a resolv.conf must not ask strangers.
func claim(addr netip.Addr) error {
	if addr.IsLoopback() {
		return nil
	}
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.AddrAdd(lo, &netlink.Addr{Scope: unix.RT_SCOPE_HOST,
			IPNet: &net.IPNet{IP: addr.AsSlice(), Mask: net.CIDRMask(addr.BitLen(), addr.BitLen())}})
	}
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("give this node the address %s: %w", addr, err)
	}
	return nil
}

// duplicate is another descriptor of a socket. That of conn.File would make the socket block, for every process that
// has it.
func duplicate(conn syscall.Conn) (*os.File, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	fd, failed := -1, error(nil)
	if err := raw.Control(func(s uintptr) { fd, failed = unix.FcntlInt(s, unix.F_DUPFD_CLOEXEC, 0) }); err != nil {
		return nil, err
	}
	if failed != nil {
		return nil, fmt.Errorf("duplicate a socket: %w", failed)
	}
	return os.NewFile(uintptr(fd), "socket"), nil
}

// doorOf asks the kernel what a socket is: who handed it over reads strangers' packets.
func doorOf(f *os.File) (d door, err error) {
	kind, err := unix.GetsockoptInt(int(f.Fd()), unix.SOL_SOCKET, unix.SO_TYPE)
	if err != nil {
		return d, err
	}
	d.network = "tcp"
	if kind == unix.SOCK_DGRAM {
		d.network = "udp"
	}
	name, err := unix.Getsockname(int(f.Fd()))
	switch a := name.(type) {
	case *unix.SockaddrInet4:
		d.at = netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		d.at = netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port))
	}
	if d.at.Addr().IsUnspecified() {
		d.at = netip.AddrPortFrom(netip.Addr{}, d.at.Port())
	}
	return d, err
}

// take adds sockets that somebody sent; those that are there already are closed.
func (s doors) take(files []*os.File) (added []door, err error) {
	for _, f := range files {
		d, failed := doorOf(f)
		if failed != nil || s[d] != nil {
			err = errors.Join(err, failed, f.Close())
			continue
		}
		s[d] = f
		added = append(added, d)
	}
	return added, err
}

// Close lets go of them. Who else has them is not disturbed.
func (s doors) Close() error {
	var errs []error
	for d, f := range s {
		errs = append(errs, f.Close())
		delete(s, d)
	}
	return errors.Join(errs...)
}

// sendFiles hands files to who is at the other end, with one byte that JSON skips.
func sendFiles(to *net.UnixConn, files []*os.File) error {
	var fds []int
	for _, f := range files {
		fds = append(fds, int(f.Fd()))
	}
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	_, _, err := to.WriteMsgUnix([]byte{' '}, rights, nil)
	return err
}

// mail reads what comes by a connection, and keeps the files that come with it.
type mail struct {
	*net.UnixConn
	files []*os.File
}

// Read reads text.
func (m *mail) Read(b []byte) (int, error) {
	oob := make([]byte, unix.CmsgSpace(maxDoors*4))
	n, size, _, _, err := m.ReadMsgUnix(b, oob)
	if err != nil || size == 0 {
		return max(0, n), err
	}
	messages, err := unix.ParseSocketControlMessage(oob[:size])
	for _, message := range messages {
		fds, _ := unix.ParseUnixRights(&message) // other messages hold none
		for _, fd := range fds {
			m.files = append(m.files, os.NewFile(uintptr(fd), "socket"))
		}
	}
	return n, err
}

// collect takes the oldest files that came. Those of the next message may be here before this one was looked at.
func (m *mail) collect(most int) []*os.File {
	n := max(0, min(most, len(m.files)))
	files := m.files[:n:n]
	m.files = m.files[n:]
	return files
}
