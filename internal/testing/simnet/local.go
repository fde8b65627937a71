package simnet

import (
	"context"
	"net"
	"strconv"
)

// localPort stands for the socket that users of a host itself connect to.
const localPort = 1

// ListenLocal accepts connections of the host's own root; the path does not matter.
func (h *Host) ListenLocal(ctx context.Context, _ string) (net.Listener, error) {
	l, err := h.Listen(ctx, h.localAddr())
	if err != nil {
		return nil, err
	}
	return rootListener{l}, nil
}

// DialLocal connects to it.
func (h *Host) DialLocal(ctx context.Context) (net.Conn, error) { return h.Dial(ctx, h.localAddr()) }

func (h *Host) localAddr() string { return net.JoinHostPort(h.IP(), strconv.Itoa(localPort)) }

type rootListener struct{ net.Listener }

// Accept waits for a connection.
func (l rootListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return rootConn{c}, err
}

type rootConn struct{ net.Conn }

// Rooted is what connections of users of a machine say of themselves.
func (rootConn) Rooted() bool { return true }
