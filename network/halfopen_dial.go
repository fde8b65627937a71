package network

import (
	"context"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file tests whether a TCP port accepts connections, without involving the program that listens on it.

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
