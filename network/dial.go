package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
)

// DialFrom opens a TCP connection from the network namespace at path. A host name is resolved by the node, to an IPv4
// address.
func DialFrom(ctx context.Context, path, addr string) (conn net.Conn, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	if err != nil {
		return nil, err
	}
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return nil, fmt.Errorf("open the network namespace at %s: %w", path, err)
	}
	defer ns.Close()

	var socket int
	proc.RunLocked(func() {
		if err = netns.Set(ns); err == nil {
			socket, err = syscall.Socket(syscall.AF_INET,
				syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("create a socket in the network namespace at %s: %w", path, err)
	}
	defer syscall.Close(socket)

	// The socket replaces the dialer's own, so that a task that does not accept connections holds no thread.
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		var dupErr error
		err := c.Control(func(fd uintptr) { dupErr = syscall.Dup3(socket, int(fd), syscall.O_CLOEXEC) })
		return errors.Join(err, dupErr)
	}}
	return dialer.DialContext(ctx, "tcp4", net.JoinHostPort(ips[0].Unmap().String(), port))
}

// DialHalfOpen starts a TCP connection, but delays the last packet of the handshake. If the caller closes it at once,
// the server's program never sees it. Some would log it, and MySQL would eventually block the node.
func DialHalfOpen(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAlive: -1, Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { // without these options, the result is still right
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0)
			_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
		})
	}}
	return d.DialContext(ctx, "tcp", addr)
}
