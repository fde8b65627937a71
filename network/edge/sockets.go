package edge

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/state/entrypoint"
)

const (
	dnsPort, httpPort, httpsPort = 53, 80, 443
	// maxSockets is the number of sockets that one message can hand over: TCP and UDP for every port, DNS, and two
	// for other regions. The kernel allows 253.
	maxSockets = 2*(entrypoint.MaxPorts+2) + 2 + 2
)

// listenAddr identifies a socket on which DNS queries or ingress requests arrive. The agent opens these sockets,
// because low ports require privileges that the edge must not have. It also keeps them open, so that traffic queues in
// them while the edge is replaced.
type listenAddr struct {
	network string
	addr    netip.AddrPort // the IP is invalid if the socket listens on all addresses
}

// String returns the socket's name in the control protocol. Agents and edges of different versions compare it, so the
// format must not change.
func (a listenAddr) String() string {
	return fmt.Sprintf("%s %s %d", a.network, a.addr.Addr(), a.addr.Port())
}

// socketSet is a set of open sockets.
type socketSet map[listenAddr]*os.File

// open creates the socket. For a DNS socket, it first adds the address to the machine if necessary.
func (a listenAddr) open() (*os.File, error) {
	if a.addr.Port() == dnsPort {
		if err := addLoopbackAddr(a.addr.Addr()); err != nil {
			return nil, err
		}
	}
	var conn syscall.Conn
	var closer interface{ Close() error }
	if a.network == "udp" {
		udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(a.addr))
		if err != nil {
			return nil, describePortConflict(err, a.addr)
		}
		conn, closer = udp, udp
	} else {
		var config net.ListenConfig
		if a.network == regionNetwork {
			config.Control = reusePort
		}
		tcp, err := config.Listen(context.Background(), "tcp", net.TCPAddrFromAddrPort(a.addr).String())
		if err != nil {
			return nil, describePortConflict(err, a.addr)
		}
		conn, closer = tcp.(*net.TCPListener), tcp
	}
	f, err := daemon.Duplicate(conn)
	return f, errors.Join(err, closer.Close())
}

// addLoopbackAddr adds an address to the loopback link. The address is never removed, so that programs that still have
// it in their resolv.conf do not send queries to another host.
func addLoopbackAddr(addr netip.Addr) error {
	if addr.IsLoopback() {
		return nil
	}
	lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo", Index: 1}} // in every network namespace
	err := netlink.AddrAdd(lo, &netlink.Addr{Scope: unix.RT_SCOPE_HOST,
		IPNet: &net.IPNet{IP: addr.AsSlice(), Mask: net.CIDRMask(addr.BitLen(), addr.BitLen())}})
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add the address %s to the loopback link: %w", addr, err)
	}
	return nil
}

// socketAddr returns the address of a socket. It queries the kernel, because the edge that sent the socket is not
// trusted.
func socketAddr(f *os.File) (addr listenAddr, err error) {
	sockType, err := unix.GetsockoptInt(int(f.Fd()), unix.SOL_SOCKET, unix.SO_TYPE)
	if err != nil {
		return addr, err
	}
	addr.network = "tcp"
	if sockType == unix.SOCK_DGRAM {
		addr.network = "udp"
	} else if on, _ := unix.GetsockoptInt(int(f.Fd()), unix.SOL_SOCKET, unix.SO_REUSEPORT); on > 0 {
		addr.network = regionNetwork
	}
	name, err := unix.Getsockname(int(f.Fd()))
	switch a := name.(type) {
	case *unix.SockaddrInet4:
		addr.addr = netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		addr.addr = netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port))
	}
	if addr.addr.Addr().IsUnspecified() {
		addr.addr = netip.AddrPortFrom(netip.Addr{}, addr.addr.Port())
	}
	return addr, err
}

// addAll adds received sockets to the set, and closes those whose address is already in it.
func (s socketSet) addAll(files []*os.File) (added []listenAddr, err error) {
	for _, f := range files {
		addr, addrErr := socketAddr(f)
		if addrErr != nil || s[addr] != nil {
			err = errors.Join(err, addrErr, f.Close())
			continue
		}
		s[addr] = f
		added = append(added, addr)
	}
	return added, err
}

// Close closes this process's descriptors. Other processes that share the sockets are not affected.
func (s socketSet) Close() error {
	var errs []error
	for addr, f := range s {
		errs = append(errs, f.Close())
		delete(s, addr)
	}
	return errors.Join(errs...)
}

// sendFiles passes file descriptors over a Unix socket, along with a space that the JSON decoder skips.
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

// fdReader reads from a Unix socket and collects the file descriptors that arrive with the data.
type fdReader struct {
	*net.UnixConn
	files []*os.File
}

// Read implements io.Reader.
func (r *fdReader) Read(b []byte) (int, error) {
	oob := make([]byte, unix.CmsgSpace(maxSockets*4))
	n, size, _, _, err := r.ReadMsgUnix(b, oob)
	if err != nil || size == 0 {
		return max(0, n), err
	}
	messages, err := unix.ParseSocketControlMessage(oob[:size])
	for _, message := range messages {
		fds, _ := unix.ParseUnixRights(&message) // other control messages contain no descriptors
		for _, fd := range fds {
			r.files = append(r.files, os.NewFile(uintptr(fd), "socket"))
		}
	}
	return n, err
}

// takeFiles removes and returns up to limit of the oldest files. The files of the next message may arrive before the
// current one is processed.
func (r *fdReader) takeFiles(limit int) []*os.File {
	n := max(0, min(limit, len(r.files)))
	files := r.files[:n:n]
	r.files = r.files[n:]
	return files
}
