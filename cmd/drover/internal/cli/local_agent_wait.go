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
	// agentNoticeDelay is how long a command waits before it prints a notice.
	agentNoticeDelay  = 2 * time.Second
	agentPollInterval = 100 * time.Millisecond
)

// ErrAgentSlow indicates that a local agent exists but does not respond.
var ErrAgentSlow = errors.New("the local agent")

// startingPrefix returns the prefix of the socket names of agents that are still starting.
func (a *App) startingPrefix() string {
	return strings.TrimSuffix(a.AnnouncePrefix, "/") + "-starting/"
}

// AnnounceStart tells commands that an agent is starting, until stop is called. The agent opens its ports before it
// can announce the socket on which root needs no token.
func (a *App) AnnounceStart() (stop func()) {
	name := "@" + a.startingPrefix() + strconv.Itoa(os.Getpid())
	closeSocket, err := serveText(name, func() string { return "" })
	if err != nil { // commands then report that no agent is running until it has started
		return func() {}
	}
	return func() { _ = closeSocket() } // may be called twice
}

// agentWaiter tracks how long a command has waited for the local agent.
type agentWaiter struct {
	app      *App
	ctx      context.Context
	start    time.Time
	notified bool
}

func (a *App) newAgentWaiter() *agentWaiter {
	w := &agentWaiter{app: a, ctx: context.Background(), start: time.Now()}
	if a.Cmd != nil && a.Cmd.Context() != nil {
		w.ctx = a.Cmd.Context()
	}
	return w
}

// wait pauses before the next poll of an agent in the given state. It returns an error if the timeout has expired or
// the command was interrupted.
func (w *agentWaiter) wait(state string) error {
	waited := time.Since(w.start)
	if waited >= w.app.AgentTimeout {
		return fmt.Errorf("%w %s: timed out after %s\n  Check its log (`journalctl -u drover` for the service) and "+
			"try again", ErrAgentSlow, state, waited.Round(time.Second))
	}
	if waited >= agentNoticeDelay && !w.notified {
		w.notified = true
		fmt.Fprintf(w.app.Err, "The local agent %s; waiting for up to %s.\n", state, w.app.AgentTimeout)
	}
	return pause.For(w.ctx, agentPollInterval)
}

// querySocket returns the path of the agent's socket on which this user needs no token, or "" if there is none. If the
// agent has exited, the error satisfies isAgentGone.
func (w *agentWaiter) querySocket(x LocalAgent) (string, error) {
	const slow = "is running but slow to respond"
	conn, err := net.Dial("unix", x.name)
	for errors.Is(err, syscall.EAGAIN) { // the listen backlog is full
		if err := w.wait(slow); err != nil {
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
		if err := conn.SetReadDeadline(time.Now().Add(agentPollInterval)); err != nil {
			return "", err
		}
		part, err := io.ReadAll(io.LimitReader(conn, 4096))
		text = append(text, part...)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return string(text), err
		}
		if err := w.wait(slow); err != nil {
			return "", err
		}
	}
}

func isAgentGone(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
}
