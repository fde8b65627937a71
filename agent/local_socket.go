package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/apiserver"
)

// socketFile is the Unix socket for local users, on which root needs no token. It is in the data directory because
// tasks cannot see that directory; otherwise a task running as root could control the cluster.
const socketFile = "api.sock"

// maxSocketPath is the kernel's limit on the length of a socket path.
const maxSocketPath = 107

// listenLocal opens the local socket. Failure is fatal only in a secure cluster.
func (a *Agent) listenLocal(ctx context.Context) error {
	l, err := a.network.ListenLocal(ctx, a.self.dir.Path(socketFile))
	switch {
	case err != nil && a.Secured():
		return err
	case err != nil:
		a.log.Warn("cannot open the local API socket", "error", err)
		return nil
	}
	a.local = l
	a.closers = append(a.closers, func() error { return ignoreClosed(l.Close()) })
	return nil
}

// Socket returns the path of the local socket, on which root needs no token, or "" if there is none.
func (a *Agent) Socket() string {
	if a.local == nil {
		return ""
	}
	return a.self.dir.Path(socketFile)
}

// ListenLocal opens a Unix socket whose connections report whether the peer is root.
func (hostNetwork) ListenLocal(ctx context.Context, path string) (net.Listener, error) {
	if len(path) > maxSocketPath {
		return nil, fmt.Errorf("open socket %s: the path is %d bytes long and the kernel's limit is %d; choose a "+
			"shorter data directory", path, len(path), maxSocketPath)
	}
	// Remove the socket of a killed agent. The directory lock guarantees that no other agent is using it.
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

// Accept waits for the next connection and checks its peer credentials.
func (l localListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return localConn{c, isPrivileged(c)}, nil
}

type localConn struct {
	net.Conn
	privileged bool
}

var _ apiserver.Local = localConn{}

// Rooted reports whether the connection belongs to root, or to the agent's own user.
func (c localConn) Rooted() bool { return c.privileged }

// isPrivileged reports whether the peer of a Unix socket runs as root or as the agent's user.
func isPrivileged(c net.Conn) bool {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return false
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return false
	}
	var cred *unix.Ucred
	var credErr error
	err = raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	return err == nil && credErr == nil && (cred.Uid == 0 || int(cred.Uid) == os.Geteuid())
}
