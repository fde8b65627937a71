package main

import (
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
)

// An agent announces its API to the commands of its machine by a unix socket without a file, whose name holds the URL.
// The kernel lists such sockets to all users of the agent's network, the only ones who can use the URL, and takes them
// away with the process: a dead agent leaves nothing to be misled by.
//
// Where users need rights, the agent also tells whoever connects there the path of the socket at which root has them.

// linkSocket has a.link lead to a socket, where this user may and no other agent lives there. unlink takes it away.
func (a *app) linkSocket(socket string) (unlink func()) {
	none := func() {}
	if conn, err := net.DialTimeout("unix", a.link, time.Second); err == nil {
		_ = conn.Close() // another agent's
		return none
	}
	if old, err := os.Lstat(a.link); err == nil && old.Mode()&os.ModeSymlink != 0 {
		_ = os.Remove(a.link) // of an agent that was killed; Symlink says so when it stays
	}
	if os.Symlink(socket, a.link) != nil {
		return none
	}
	return func() {
		if to, err := os.Readlink(a.link); err == nil && to == socket {
			_ = os.Remove(a.link) // the next agent does it otherwise
		}
	}
}

// announce lets commands find an agent until stop is called.
func (a *app) announce(url string, socket func() string) (stop func() error, err error) {
	return serveText("@"+a.announced+url, socket)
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

// agentHere is an agent that announces itself.
type agentHere struct {
	name string // of the socket that announces it
	url  string
	uid  int
}

// localAgents are the agents that announce themselves on this machine.
type localAgents struct {
	own      []agentHere // of root or this user, sorted by URL
	foreign  []string    // of other users, who must not be sent anybody's commands
	starting bool        // one of root or this user has no URL yet
	unknown  bool        // one accepts no connections, so its owner is unknown
}

// agentsHere lists the agents of this machine. Only the kernel is asked, so a busy agent does not delay it.
func (a *app) agentsHere() (found localAgents) {
	list, err := os.ReadFile("/proc/net/unix")
	if err != nil {
		return found
	}
	var seen []string
	for line := range strings.Lines(string(list)) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), " @")
		url, serving := strings.CutPrefix(name, a.announced)
		if !serving && !strings.HasPrefix(name, a.startingPrefix()) || slices.Contains(seen, name) {
			continue
		}
		seen = append(seen, name) // each connection to the socket is listed, too
		uid, err := listenerUID("@" + name)
		own := uid == 0 || uid == os.Geteuid()
		switch {
		case err != nil: // otherwise it has exited meanwhile
			found.unknown = found.unknown || errors.Is(err, unix.EAGAIN)
		case !serving:
			found.starting = found.starting || own
		case own:
			found.own = append(found.own, agentHere{name: "@" + name, url: url, uid: uid})
		default:
			found.foreign = append(found.foreign, fmt.Sprintf("%s (of user %d)", url, uid))
		}
	}
	slices.SortFunc(found.own, func(x, y agentHere) int { return strings.Compare(x.url, y.url) })
	slices.Sort(found.foreign)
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

// Values of target.from when the user has named no agent.
const fromDefault, fromThisMachine = "the default", "the agent of this machine"

// target is the agent that a command asks.
type target struct {
	url  string
	from string // who says so: a flag, a variable, a context, the agent itself
	next string // what to do when it cannot be reached
	err  error  // nobody can tell which is meant

	context bool // url is the address of the context in use
}

// target finds the agent to ask: the user's word counts first, then the agent of this machine.
func (a *app) target() (target, error) {
	if a.address != "" {
		return target{url: a.address, from: "--address", next: "start an agent there, or name another"}, nil
	}
	for _, name := range []string{"DROVER_ADDR", "NOMAD_ADDR"} {
		if url := a.getenv(name); url != "" {
			return target{url: url, from: name, next: "start an agent there, or change " + name}, nil
		}
	}
	if a.saved.Address != "" {
		return target{url: a.saved.Address, from: fmt.Sprintf("context %q", a.saved.Name), context: true,
			next: "start an agent there, or leave the context: `drover context use --none`"}, nil
	}
	t := a.localAgent()
	return t, t.err
}

// localAgent is the agent that commands ask when nobody says which. It waits for one that is starting or slow: the
// default address may be the same agent's, where root would be an anonymous user.
func (a *app) localAgent() target {
	w := a.newAgentWait()
	for {
		here := a.agentsHere()
		t, x := a.chooseAgent(here)
		state := "is still starting"
		switch {
		case x == nil && here.starting:
		case x == nil && here.unknown:
			state = "is running but slow to respond"
		case x == nil, orElse(a.token, a.env("TOKEN")) != "", os.Geteuid() != 0 && os.Geteuid() != x.uid:
			return t
		default:
			socket, err := w.socketOf(*x)
			if socket != "" {
				t.url = "unix://" + socket
			}
			t.err = err
			if !agentGone(err) {
				return t
			}
			state = "is restarting"
		}
		if t.err = w.next(state); t.err != nil {
			return t
		}
	}
}

// chooseAgent returns the default target, and the announced agent that listens there, if any.
func (a *app) chooseAgent(here localAgents) (target, *agentHere) {
	var own []string
	for _, x := range here.own {
		own = append(own, x.url)
	}
	url, err := pickAgent(own, a.fallback)
	t := target{url: url, err: err, from: fromDefault, next: "no agent runs here: start one with `drover agent " +
		"--dev`, or name another with --address, DROVER_ADDR or `drover context`"}
	if i := slices.Index(own, url); i >= 0 {
		t.from = fromThisMachine
		t.next = "it runs and does not answer: see its log"
		return t, &here.own[i]
	}
	if len(here.foreign) > 0 {
		t.next = "name the agent with --address or DROVER_ADDR; here runs " + joinWords(here.foreign)
	} else if start := a.machine.startAdvice(); start != "" {
		t.next = "the agent of this machine is not running: " + start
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
