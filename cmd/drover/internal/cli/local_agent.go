package cli

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// An agent announces its API to local commands by listening on an abstract Unix socket whose name contains the URL. The
// kernel lists these sockets to all users in the agent's network namespace, who are the only ones that can reach the
// URL. It removes them when the process exits, so a dead agent leaves no stale entry.
//
// If ACLs are enabled, the agent also sends each client of this socket the path of the API socket on which root needs
// no token.

// LinkSocket points a.SocketLink at socket, if the user has permission and no other agent is listening there. The
// returned function removes the link.
func (a *App) LinkSocket(socket string) (unlink func()) {
	noop := func() {}
	if conn, err := net.DialTimeout("unix", a.SocketLink, time.Second); err == nil {
		_ = conn.Close() // another agent owns the link
		return noop
	}
	if old, err := os.Lstat(a.SocketLink); err == nil && old.Mode()&os.ModeSymlink != 0 {
		_ = os.Remove(a.SocketLink) // stale link of a killed agent; if this fails, so does Symlink
	}
	if os.Symlink(socket, a.SocketLink) != nil {
		return noop
	}
	return func() {
		if to, err := os.Readlink(a.SocketLink); err == nil && to == socket {
			_ = os.Remove(a.SocketLink) // best effort: the next agent removes a stale link
		}
	}
}

// Announce makes an agent discoverable by commands on this machine until stop is called.
func (a *App) Announce(url string, socket func() string) (stop func() error, err error) {
	return serveText("@"+a.AnnouncePrefix+url, socket)
}

// serveText writes the result of text to each connection on a Unix socket until stop is called.
func serveText(name string, text func() string) (stop func() error, err error) {
	l, err := net.Listen("unix", name)
	if err != nil {
		return nil, err
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			switch {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil: // most likely out of file descriptors
				time.Sleep(100 * time.Millisecond)
			default:
				_, _ = io.WriteString(conn, text()) // the client may hang up after checking the socket's owner
				_ = conn.Close()
			}
		}
	})
	return func() error {
		defer wg.Wait()
		return l.Close()
	}, nil
}

// LocalAgent is an agent that has announced itself on this machine.
type LocalAgent struct {
	name string // name of the announcement socket
	URL  string
	uid  int
}

// LocalAgents lists the agents that were discovered on this machine.
type LocalAgents struct {
	Own      []LocalAgent // agents of root or the current user, sorted by URL
	Foreign  []string     // agents of other users, which must not be sent any requests
	Starting bool         // an agent of root or the current user has no URL yet
	Unknown  bool         // an agent accepts no connections, so its owner is unknown
}

// LocalAgents lists the agents on this machine. It queries only the kernel, so a busy agent does not delay it.
func (a *App) LocalAgents() (found LocalAgents) {
	list, err := os.ReadFile("/proc/net/unix")
	if err != nil {
		return found
	}
	var seen []string
	for line := range strings.Lines(string(list)) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), " @")
		url, serving := strings.CutPrefix(name, a.AnnouncePrefix)
		if !serving && !strings.HasPrefix(name, a.startingPrefix()) || slices.Contains(seen, name) {
			continue
		}
		seen = append(seen, name) // the file also lists each connection to the socket
		uid, err := listenerUID("@" + name)
		own := uid == 0 || uid == os.Geteuid()
		switch {
		case err != nil: // any error but EAGAIN means that the agent has exited
			found.Unknown = found.Unknown || errors.Is(err, syscall.EAGAIN)
		case !serving:
			found.Starting = found.Starting || own
		case own:
			found.Own = append(found.Own, LocalAgent{name: "@" + name, URL: url, uid: uid})
		default:
			found.Foreign = append(found.Foreign, fmt.Sprintf("%s (user %d)", url, uid))
		}
	}
	slices.SortFunc(found.Own, func(x, y LocalAgent) int { return strings.Compare(x.URL, y.URL) })
	slices.Sort(found.Foreign)
	return found
}

// listenerUID returns the user ID of the process that listens on a Unix socket.
func listenerUID(name string) (int, error) {
	conn, err := net.Dial("unix", name)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }() // nothing was written
	return peerUID(conn)
}
