package simnet

import (
	"context"
	"net"
	"strconv"
)

// localPort is the port that simulates the host's Unix socket. It is not 1, which tests dial to be refused.
const localPort = 2

// ListenLocal simulates listening on a Unix socket whose clients are all root. The path is ignored.
func (h *Host) ListenLocal(ctx context.Context, _ string) (net.Listener, error) {
	l, err := h.Listen(ctx, h.localAddr())
	if err != nil {
		return nil, err
	}
	return rootListener{l}, nil
}

// DialLocal connects to the listener created by ListenLocal.
func (h *Host) DialLocal(ctx context.Context) (net.Conn, error) { return h.Dial(ctx, h.localAddr()) }

func (h *Host) localAddr() string { return net.JoinHostPort(h.IP(), strconv.Itoa(localPort)) }

type rootListener struct{ net.Listener }

// Accept waits for a connection.
func (l rootListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return rootConn{c}, err
}

type rootConn struct{ net.Conn }

// Rooted reports that the peer is root on this host.
func (rootConn) Rooted() bool { return true }
