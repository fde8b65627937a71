package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
)

const (
	// DefaultAgentTimeout is how long a command waits for a local agent that is starting or slow.
	DefaultAgentTimeout = 2 * time.Minute
	// agentNoticeAfter is when it tells the user that it is waiting.
	agentNoticeAfter = 2 * time.Second
	agentPollEvery   = 100 * time.Millisecond
)

// ErrAgentSlow indicates that a local agent exists but does not respond.
var ErrAgentSlow = errors.New("the agent on this machine")

// startingPrefix begins the names of the sockets of agents that are still starting. Older commands ignore them.
func (a *App) startingPrefix() string {
	return strings.TrimSuffix(a.AnnouncePrefix, "/") + "-starting/"
}

// AnnounceStart tells commands that an agent is starting, until stop is called. The agent opens its ports before it
// can announce the socket on which root needs no token.
func (a *App) AnnounceStart() (stop func()) {
	name := "@" + a.startingPrefix() + strconv.Itoa(os.Getpid())
	closeSocket, err := serveText(name, func() string { return "" })
	if err != nil { // commands then report that no agent runs, until it does
		return func() {}
	}
	return func() { _ = closeSocket() } // may be called twice
}

// agentWait is one command's wait for the local agent.
type agentWait struct {
	app   *App
	ctx   context.Context
	began time.Time
	told  bool
}

func (a *App) newAgentWait() *agentWait {
	w := &agentWait{app: a, ctx: context.Background(), began: time.Now()}
	if a.Cmd != nil && a.Cmd.Context() != nil {
		w.ctx = a.Cmd.Context()
	}
	return w
}

// next pauses before another look at an agent in the given state, or returns why the wait is over.
func (w *agentWait) next(state string) error {
	waited := time.Since(w.began)
	if waited >= w.app.AgentTimeout {
		return fmt.Errorf("%w %s: gave up after %s\n  See its log (`journalctl -u drover` for the service), and "+
			"try again", ErrAgentSlow, state, waited.Round(time.Second))
	}
	if waited >= agentNoticeAfter && !w.told {
		w.told = true
		fmt.Fprintf(w.app.Err, "The agent on this machine %s; waiting for up to %s.\n", state, w.app.AgentTimeout)
	}
	return pause.For(w.ctx, agentPollEvery)
}

// socketOf asks an agent for the socket at which this user needs no token; "" for none. An agent that has exited gives
// an error for which agentGone is true.
func (w *agentWait) socketOf(x LocalAgent) (string, error) {
	const slow = "is running but slow to respond"
	conn, err := net.Dial("unix", x.name)
	for errors.Is(err, syscall.EAGAIN) { // its backlog is full
		if err := w.next(slow); err != nil {
			return "", err
		}
		conn, err = net.Dial("unix", x.name)
	}
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }() // nothing was written
	if uid, err := peerUID(conn); err != nil || uid != x.uid {
		return "", errors.Join(err, syscall.ECONNRESET) // another process has taken the name
	}
	var text []byte
	for {
		if err := conn.SetReadDeadline(time.Now().Add(agentPollEvery)); err != nil {
			return "", err
		}
		part, err := io.ReadAll(io.LimitReader(conn, 4096))
		text = append(text, part...)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return string(text), err
		}
		if err := w.next(slow); err != nil {
			return "", err
		}
	}
}

func agentGone(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
}
