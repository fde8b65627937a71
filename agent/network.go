package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/multiplex"
)

// Network abstracts how an agent listens and dials. Tests use an in-memory implementation.
type Network interface {
	// Listen opens a TCP listener on host:port.
	Listen(ctx context.Context, addr string) (net.Listener, error)
	// ListenLocal opens a socket for local users. Its connections implement apiserver.Local.
	ListenLocal(ctx context.Context, path string) (net.Listener, error)
	// Dial connects to host:port.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// GossipTransport returns a memberlist transport bound to host:port, or nil for memberlist's default.
	GossipTransport(addr string) (memberlist.Transport, error)
}

// hostNetwork implements Network with the host's network stack.
type hostNetwork struct{}

var _ Network = hostNetwork{}

func (hostNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp", addr)
	if err != nil {
		var op *net.OpError
		if errors.As(err, &op) {
			err = op.Err // drop the "listen tcp" prefix, which repeats the address
		}
		next := "another program may be using the port: check with `ss -ltnp`, or set ports{} in the configuration"
		if errors.Is(err, syscall.EACCES) {
			next = "run the agent as root, or choose ports above 1023 in ports{}"
		}
		return nil, fmt.Errorf("listen on %s: %w; %s", addr, err, next)
	}
	return l, nil
}

func (hostNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	// Keep-alives detect an unreachable peer within about 15 seconds.
	d := net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 5 * time.Second,
		Count: 2}}
	if multiplex.Requested(ctx) {
		d.Timeout, d.Control = multiplex.UserTimeout, setUserTimeout
	}
	return d.DialContext(ctx, "tcp", addr)
}

func setUserTimeout(_, _ string, c syscall.RawConn) (err error) {
	timeout := int(multiplex.UserTimeout.Milliseconds())
	controlErr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, timeout)
	})
	return errors.Join(controlErr, err)
}

// maxUnsentBytes is how much the kernel queues on a shared connection in addition to the data in flight.
const maxUnsentBytes = 16 << 10

// limitUnsent keeps responses in the HTTP/2 server, which interleaves them and drops the canceled ones. The kernel
// would queue megabytes, and send them all before the next response.
func limitUnsent(c net.Conn) {
	controlSocket(c, func(fd uintptr) {
		// The connection also works without the limit.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentBytes)
	})
}

// closedByPeer reports whether the other end has closed a connection, even if its data is still unread.
func closedByPeer(c net.Conn) (closed bool) {
	controlSocket(c, func(fd uintptr) {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		closed = err == nil && n > 0
	})
	return closed
}

// controlSocket calls f if c is an open TCP socket.
func controlSocket(c net.Conn, f func(fd uintptr)) {
	tcp := tcpConn(c)
	if tcp == nil {
		return
	}
	if socket, err := tcp.SyscallConn(); err == nil {
		_ = socket.Control(f) // fails only if the socket is closed
	}
}

func (hostNetwork) GossipTransport(string) (memberlist.Transport, error) { return nil, nil }
