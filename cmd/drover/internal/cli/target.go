package cli

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
)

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
		t := Target{URL: a.Context.Address, Source: a.contextSource(), context: true,
			Hint: "start an agent at that address, or stop using the context: `drover context use --none`"}
		if a.grouped() {
			t.Hint = "check the network, or select another region with --region"
		}
		return t, nil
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
	if runtime.GOOS != "linux" {
		t.Hint = "connect to a cluster with `drover login`, or select one with --address, DROVER_ADDR or " +
			"`drover context`"
	}
	if i := slices.Index(own, url); i >= 0 {
		t.Source = SourceLocal
		t.Hint = "the agent is running but not responding: check its log"
		return t, &agents.Own[i]
	}
	if len(agents.Foreign) > 0 {
		t.Hint = "select an agent with --address or DROVER_ADDR; other users are running " +
			Join(agents.Foreign)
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
