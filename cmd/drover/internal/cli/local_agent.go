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

// An agent announces its API to the commands of its machine by a unix socket without a file, whose name holds the URL.
// The kernel lists such sockets to all users of the agent's network, the only ones who can use the URL, and takes them
// away with the process: a dead agent leaves nothing to be misled by.
//
// Where users need rights, the agent also tells whoever connects there the path of the socket at which root has them.

// LinkSocket points a.SocketLink at socket, if the user has permission and no other agent is listening there. The
// returned function removes the link.
func (a *App) LinkSocket(socket string) (unlink func()) {
	none := func() {}
	if conn, err := net.DialTimeout("unix", a.SocketLink, time.Second); err == nil {
		_ = conn.Close() // another agent's
		return none
	}
	if old, err := os.Lstat(a.SocketLink); err == nil && old.Mode()&os.ModeSymlink != 0 {
		_ = os.Remove(a.SocketLink) // of an agent that was killed; Symlink says so when it stays
	}
	if os.Symlink(socket, a.SocketLink) != nil {
		return none
	}
	return func() {
		if to, err := os.Readlink(a.SocketLink); err == nil && to == socket {
			_ = os.Remove(a.SocketLink) // the next agent does it otherwise
		}
	}
}

// Announce makes an agent discoverable by commands on this machine until stop is called.
func (a *App) Announce(url string, socket func() string) (stop func() error, err error) {
	return serveText("@"+a.AnnouncePrefix+url, socket)
}

// serveText writes a text to each connection to a unix socket until stop is called.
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
			case err != nil: // out of file descriptors, most likely
				time.Sleep(100 * time.Millisecond)
			default:
				_, _ = io.WriteString(conn, text()) // who connects may only want to know whose it is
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
	name string // of the socket that announces it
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
		seen = append(seen, name) // each connection to the socket is listed, too
		uid, err := listenerUID("@" + name)
		own := uid == 0 || uid == os.Geteuid()
		switch {
		case err != nil: // otherwise it has exited meanwhile
			found.Unknown = found.Unknown || errors.Is(err, unix.EAGAIN)
		case !serving:
			found.Starting = found.Starting || own
		case own:
			found.Own = append(found.Own, LocalAgent{name: "@" + name, URL: url, uid: uid})
		default:
			found.Foreign = append(found.Foreign, fmt.Sprintf("%s (of user %d)", url, uid))
		}
	}
	slices.SortFunc(found.Own, func(x, y LocalAgent) int { return strings.Compare(x.URL, y.URL) })
	slices.Sort(found.Foreign)
	return found
}

// listenerUID is the user who listens at a unix socket.
func listenerUID(name string) (int, error) {
	conn, err := net.Dial("unix", name)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }() // nothing was written
	return peerUID(conn)
}

// peerUID is the user at the other end of a unix connection.
func peerUID(conn net.Conn) (int, error) {
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	var cred *unix.Ucred
	var bad error
	err = raw.Control(func(fd uintptr) { cred, bad = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err = errors.Join(err, bad); err != nil {
		return 0, err
	}
	return int(cred.Uid), nil
}

// Values of Target.Source when the user has not selected an agent.
const SourceDefault, SourceLocal = "the default", "the agent of this machine"

// Target is the agent that a command sends its requests to.
type Target struct {
	URL    string
	Source string // where the URL came from: a flag, a variable, a context or the agent itself
	Hint   string // what to do if the agent is unreachable
	Err    error  // set if the choice of agent is ambiguous

	context bool // url is the address of the context in use
}

// ResolveTarget returns the agent to use. An address that the user configured takes precedence over the local
// agent.
func (a *App) ResolveTarget() (Target, error) {
	if a.Address != "" {
		return Target{URL: a.Address, Source: "--address", Hint: "start an agent there, or name another"}, nil
	}
	for _, name := range []string{"DROVER_ADDR", "NOMAD_ADDR"} {
		if url := a.Getenv(name); url != "" {
			return Target{URL: url, Source: name, Hint: "start an agent there, or change " + name}, nil
		}
	}
	if a.Context.Address != "" {
		return Target{URL: a.Context.Address, Source: fmt.Sprintf("context %q", a.Context.Name), context: true,
			Hint: "start an agent there, or leave the context: `drover context use --none`"}, nil
	}
	t := a.LocalTarget()
	return t, t.Err
}

// LocalTarget returns the agent to use when no address is configured. It waits for an agent that is starting or
// slow, because the default address may belong to the same agent, and root would be anonymous there.
func (a *App) LocalTarget() Target {
	w := a.newAgentWait()
	for {
		here := a.LocalAgents()
		t, x := a.ChooseAgent(here)
		state := "is still starting"
		switch {
		case x == nil && here.Starting:
		case x == nil && here.Unknown:
			state = "is running but slow to respond"
		case x == nil, cmp.Or(a.Token, a.Env("TOKEN")) != "", os.Geteuid() != 0 && os.Geteuid() != x.uid:
			return t
		default:
			socket, err := w.socketOf(*x)
			if socket != "" {
				t.URL = "unix://" + socket
			}
			t.Err = err
			if !agentGone(err) {
				return t
			}
			state = "is restarting"
		}
		if t.Err = w.next(state); t.Err != nil {
			return t
		}
	}
}

// ChooseAgent returns the default target and the announced agent that listens there, if any.
func (a *App) ChooseAgent(here LocalAgents) (Target, *LocalAgent) {
	var own []string
	for _, x := range here.Own {
		own = append(own, x.URL)
	}
	url, err := pickAgent(own, a.FallbackURL)
	t := Target{URL: url, Err: err, Source: SourceDefault, Hint: "no agent runs here: start one with `drover agent " +
		"--dev`, or name another with --address, DROVER_ADDR or `drover context`"}
	if i := slices.Index(own, url); i >= 0 {
		t.Source = SourceLocal
		t.Hint = "it runs and does not answer: see its log"
		return t, &here.Own[i]
	}
	if len(here.Foreign) > 0 {
		t.Hint = "name the agent with --address or DROVER_ADDR; here runs " + humanize.Join(here.Foreign)
	} else if start := a.Machine.StartHint(); start != "" {
		t.Hint = "the agent of this machine is not running: " + start
	}
	return t, nil
}

// pickAgent chooses among the agents of this machine. Whoever listens at the default address comes first, as it always
// did: a forwarded port, for example. Which of several others is meant only the user knows.
func pickAgent(here []string, fallback string) (string, error) {
	switch {
	case len(here) == 0 || slices.Contains(here, fallback) || accepts(fallback):
		return fallback, nil
	case len(here) == 1:
		return here[0], nil
	}
	return "", fmt.Errorf("%d agents run on this machine: name one with --address or DROVER_ADDR\n  %s", len(here),
		strings.Join(here, "\n  "))
}

// accepts reports whether somebody listens at a URL of this machine.
func accepts(url string) bool {
	conn, err := net.DialTimeout("tcp", strings.TrimPrefix(url, "http://"), time.Second)
	if err != nil {
		return false
	}
	return conn.Close() == nil
}
