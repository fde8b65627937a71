package runtime

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
)

// acceptRetry is the pause after a failed accept, for example for lack of file descriptors.
const acceptRetry = 200 * time.Millisecond

// taskAPIListener opens a Unix socket in the secrets directory of each task, and merges their connections into one
// net.Listener.
type taskAPIListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// newTaskAPIListener returns a listener without sockets.
func newTaskAPIListener() *taskAPIListener {
	return &taskAPIListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept returns the next connection. Its remote address is the name of its socket.
func (l *taskAPIListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close ends Accept. The sockets stay open until they are closed, and drop their connections.
func (l *taskAPIListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *taskAPIListener) Addr() net.Addr {
	return &net.UnixAddr{Net: "unix", Name: "the sockets of tasks"}
}

// taskAPISocket is the socket of one task.
type taskAPISocket struct {
	listener *net.UnixListener
	closed   chan struct{}
	wg       sync.WaitGroup
}

// Open creates a socket at the path rel below dir, replacing any file. It follows no symbolic links below dir. Every
// user who can reach the socket's directory may connect.
func (l *taskAPIListener) Open(dir, rel, name, namespace string) (*taskAPISocket, error) {
	parent, base, err := safefs.OpenParent(dir, rel)
	if err != nil {
		return nil, err
	}
	defer unix.Close(parent)
	if err := unix.Unlinkat(parent, base, 0); err != nil && !errors.Is(err, unix.ENOENT) {
		return nil, fmt.Errorf("replace %s: %w", rel, err)
	}
	// The actual path may exceed the 107 bytes of a socket address.
	path := fmt.Sprintf("/proc/self/fd/%d/%s", parent, base)
	ul, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", rel, err)
	}
	ul.SetUnlinkOnClose(false) // by then the descriptor in its path refers to something else
	if err := allowAll(parent, base); err != nil {
		return nil, errors.Join(fmt.Errorf("set the permissions of %s: %w", rel, err), ul.Close())
	}
	s := &taskAPISocket{listener: ul, closed: make(chan struct{})}
	s.wg.Go(func() { s.forward(l, &net.UnixAddr{Net: "unix", Name: name}, namespace) })
	return s, nil
}

// allowAll makes a socket writable for all users. The task may have replaced it since it was created.
func allowAll(parent int, base string) error {
	fd, err := safefs.Openat(parent, base, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFSOCK || st.Nlink != 1 {
		return errors.New("the socket was replaced")
	}
	return unix.Chmod(fmt.Sprintf("/proc/self/fd/%d", fd), 0o666)
}

// forward passes the socket's connections to the listener until the socket is closed.
func (s *taskAPISocket) forward(to *taskAPIListener, remote net.Addr, namespace string) {
	for {
		c, err := s.listener.Accept()
		if err != nil {
			select {
			case <-s.closed:
				return
			case <-time.After(acceptRetry):
				continue
			}
		}
		select {
		case to.conns <- taskAPIConn{c, remote, namespace}:
			continue
		case <-to.closed:
		case <-s.closed:
		}
		_ = c.Close() // nothing was sent on it
	}
}

// Close stops accepting connections. Those that were accepted stay open. s may be nil.
func (s *taskAPISocket) Close() {
	if s == nil {
		return
	}
	close(s.closed)
	_ = s.listener.Close() // it holds no data
	s.wg.Wait()
}

type taskAPIConn struct {
	net.Conn
	remote    net.Addr
	namespace string
}

// Namespace returns the namespace of the socket's task.
func (c taskAPIConn) Namespace() string { return c.namespace }

// RemoteAddr returns the name of the socket.
func (c taskAPIConn) RemoteAddr() net.Addr { return c.remote }
