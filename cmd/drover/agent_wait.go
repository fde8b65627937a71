package main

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
	"github.com/drover-io/drover/trust"
)

const (
	// agentPatience is how long a command waits for a local agent that is starting or slow.
	agentPatience = 2 * time.Minute
	// agentNoticeAfter is when it tells the user that it is waiting.
	agentNoticeAfter = 2 * time.Second
	agentPollEvery   = 100 * time.Millisecond
)

// errAgentSlow marks a local agent that exists and does not respond.
var errAgentSlow = errors.New("the agent on this machine")

// startingPrefix begins the names of the sockets of agents that are still starting. Older commands ignore them.
func (a *app) startingPrefix() string { return strings.TrimSuffix(a.announced, "/") + "-starting/" }

// announceStart tells commands that an agent is starting, until stop is called. Its ports open before it can say where
// root needs no token.
func (a *app) announceStart() (stop func()) {
	name := "@" + a.startingPrefix() + strconv.Itoa(os.Getpid())
	closeSocket, err := serveText(name, func() string { return "" })
	if err != nil { // commands then report that no agent runs, until it does
		return func() {}
	}
	return func() { _ = closeSocket() } // may be called twice
}

// agentWait is one command's wait for the local agent.
type agentWait struct {
	app   *app
	ctx   context.Context
	began time.Time
	told  bool
}

func (a *app) newAgentWait() *agentWait {
	w := &agentWait{app: a, ctx: context.Background(), began: time.Now()}
	if a.cmd != nil && a.cmd.Context() != nil {
		w.ctx = a.cmd.Context()
	}
	return w
}

// next pauses before another look at an agent in the given state, or returns why the wait is over.
func (w *agentWait) next(state string) error {
	waited := time.Since(w.began)
	if waited >= w.app.patience {
		return fmt.Errorf("%w %s: gave up after %s\n  See its log (`journalctl -u drover` for the service), and "+
			"try again", errAgentSlow, state, waited.Round(time.Second))
	}
	if waited >= agentNoticeAfter && !w.told {
		w.told = true
		fmt.Fprintf(w.app.err, "The agent on this machine %s; waiting for up to %s.\n", state, w.app.patience)
	}
	return pause.For(w.ctx, agentPollEvery)
}

// socketOf asks an agent for the socket at which this user needs no token; "" for none. An agent that has exited gives
// an error for which agentGone is true.
func (w *agentWait) socketOf(x agentHere) (string, error) {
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

// enabledUnit exists once the service is enabled. Unlike the data directory, every user can see it.
const enabledUnit = "/etc/systemd/system/multi-user.target.wants/drover.service"

// startAdvice says how to start the agent of a machine that belongs to a cluster; "" if it belongs to none.
func (m machine) startAdvice() string {
	if _, err := os.Lstat(m.path(enabledUnit)); err == nil {
		return "start it with `systemctl start drover`; `journalctl -u drover` shows why it stopped"
	}
	if cfg, _ := m.config(""); trust.Has(cfg.DataDir) { // the data directory is set even if a file is invalid
		return "start it with `drover up`"
	}
	return ""
}
