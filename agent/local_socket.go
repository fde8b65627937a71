package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"

	"golang.org/x/sys/unix"

	apiserver "github.com/drover-io/drover/api/server"
)

// socketFile is the agent's socket for users of this machine, where root needs no token. It lies in the data directory
// because tasks do not see that: one that runs as root would otherwise control the cluster.
const socketFile = "api.sock"

// maxSocketPath is the longest path that the kernel takes for a socket.
const maxSocketPath = 107

// listenLocal opens the socket. An open cluster can do without.
func (a *Agent) listenLocal(ctx context.Context) error {
	l, err := a.network.ListenLocal(ctx, a.self.dir.Path(socketFile))
	switch {
	case err != nil && a.Secured():
		return err
	case err != nil:
		a.log.Warn("no socket for users of this machine", "error", err)
		return nil
	}
	a.local = l
	a.closers = append(a.closers, func() error { return ignoreClosed(l.Close()) })
	return nil
}

// Socket is the path of the socket at which root needs no token; "" for none.
func (a *Agent) Socket() string {
	if a.local == nil {
		return ""
	}
	return a.self.dir.Path(socketFile)
}

// ListenLocal opens a unix socket whose connections say whether root uses them.
func (hostNetwork) ListenLocal(ctx context.Context, path string) (net.Listener, error) {
	if len(path) > maxSocketPath {
		return nil, fmt.Errorf("open socket %s: its path has %d bytes, the kernel takes %d: choose a shorter data "+
			"directory", path, len(path), maxSocketPath)
	}
	// That of an agent that was killed: who has the directory's lock is alone in it.
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("open socket: %w", err)
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "unix", path)
	if err != nil {
		return nil, fmt.Errorf("open socket %s: %w", path, err)
	}
	return localListener{l}, nil
}

type localListener struct{ net.Listener }

// Accept waits for a user.
func (l localListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return localConn{c, rooted(c)}, nil
}

type localConn struct {
	net.Conn
	rooted bool
}

var _ apiserver.Local = localConn{}

// Rooted reports whether the connection belongs to root, or to the agent's own user.
func (c localConn) Rooted() bool { return c.rooted }

// rooted asks the kernel whose a connection is.
func rooted(c net.Conn) bool {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return false
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return false
	}
	var cred *unix.Ucred
	var bad error
	err = raw.Control(func(fd uintptr) { cred, bad = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return err == nil && bad == nil && (cred.Uid == 0 || int(cred.Uid) == os.Geteuid())
}
