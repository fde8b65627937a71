package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/cmd/drover/internal/humanize"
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
			found.Unknown = found.Unknown || errors.Is(err, unix.EAGAIN)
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

// peerUID returns the user ID of the peer of a Unix connection.
func peerUID(conn net.Conn) (int, error) {
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	var cred *unix.Ucred
	var credErr error
	err = raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err = errors.Join(err, credErr); err != nil {
		return 0, err
	}
	return int(cred.Uid), nil
}

// Values of Target.Source when the user has not selected an agent.
const (
	SourceDefault = "the default"
	SourceLocal   = "the local agent"
)

// Target is the agent that a command sends its requests to.
type Target struct {
	URL    string
	Source string // where the URL came from: a flag, a variable, a context or the agent itself
	Hint   string // what to do if the agent is unreachable
	Err    error  // set if the choice of agent is ambiguous

	context bool // URL is the address of the active context
}

// ResolveTarget returns the agent to use. An address that the user configured takes precedence over the local
// agent.
func (a *App) ResolveTarget() (Target, error) {
	if a.Address != "" {
		return Target{URL: a.Address, Source: "--address",
			Hint: "start an agent at that address, or use another address"}, nil
	}
	for _, name := range []string{"DROVER_ADDR", "NOMAD_ADDR"} {
		if url := a.Getenv(name); url != "" {
			return Target{URL: url, Source: name, Hint: "start an agent at that address, or change " + name}, nil
		}
	}
	if a.Context.Address != "" {
		return Target{URL: a.Context.Address, Source: fmt.Sprintf("context %q", a.Context.Name), context: true,
			Hint: "start an agent at that address, or stop using the context: `drover context use --none`"}, nil
	}
	t := a.LocalTarget()
	return t, t.Err
}

// LocalTarget returns the agent to use when no address is configured. It waits for an agent that is starting or
// slow, because the default address may belong to the same agent, and root would be anonymous there.
func (a *App) LocalTarget() Target {
	w := a.newAgentWaiter()
	for {
		agents := a.LocalAgents()
		t, agent := a.ChooseAgent(agents)
		state := "is still starting"
		switch {
		case agent == nil && agents.Starting:
		case agent == nil && agents.Unknown:
			state = "is running but slow to respond"
		case agent == nil, cmp.Or(a.Token, a.Env("TOKEN")) != "", os.Geteuid() != 0 && os.Geteuid() != agent.uid:
			return t
		default:
			socket, err := w.querySocket(*agent)
			if socket != "" {
				t.URL = "unix://" + socket
			}
			t.Err = err
			if !isAgentGone(err) {
				return t
			}
			state = "is restarting"
		}
		if t.Err = w.wait(state); t.Err != nil {
			return t
		}
	}
}

// ChooseAgent returns the default target and the announced agent that listens there, if any.
func (a *App) ChooseAgent(agents LocalAgents) (Target, *LocalAgent) {
	var own []string
	for _, x := range agents.Own {
		own = append(own, x.URL)
	}
	url, err := pickAgent(own, a.FallbackURL)
	t := Target{URL: url, Err: err, Source: SourceDefault, Hint: "no agent is running on this machine: start one " +
		"with `drover agent --dev`, or select a remote agent with --address, DROVER_ADDR or `drover context`"}
	if i := slices.Index(own, url); i >= 0 {
		t.Source = SourceLocal
		t.Hint = "the agent is running but not responding: check its log"
		return t, &agents.Own[i]
	}
	if len(agents.Foreign) > 0 {
		t.Hint = "select an agent with --address or DROVER_ADDR; other users are running " +
			humanize.Join(agents.Foreign)
	} else if start := a.StartHint(a.Machine); start != "" {
		t.Hint = "the local agent is not running: " + start
	}
	return t, nil
}

// pickAgent selects one of the local agents. Any listener at the default address, such as a forwarded port, takes
// precedence. Otherwise it returns an error if the choice is ambiguous.
func pickAgent(agents []string, fallback string) (string, error) {
	switch {
	case len(agents) == 0 || slices.Contains(agents, fallback) || isListening(fallback):
		return fallback, nil
	case len(agents) == 1:
		return agents[0], nil
	}
	return "", fmt.Errorf("%d agents are running on this machine: select one with --address or DROVER_ADDR\n  %s",
		len(agents),
		strings.Join(agents, "\n  "))
}

// isListening reports whether a local URL accepts TCP connections.
func isListening(url string) bool {
	conn, err := net.DialTimeout("tcp", strings.TrimPrefix(url, "http://"), time.Second)
	if err != nil {
		return false
	}
	return conn.Close() == nil
}
