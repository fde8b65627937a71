package main

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// aloneApp is an app in an environment without addresses.
func aloneApp(t *testing.T) (*app, *lockedBuffer) {
	var out lockedBuffer
	a := (&storyCluster{t: t, tmp: t.TempDir()}).app(strings.NewReader(""), &out, &out)
	a.getenv = func(string) string { return "" }
	return a, &out
}

// TestBusyAgentIsAwaited: a command never goes to the agent's TCP port, where root would need a token.
func TestBusyAgentIsAwaited(t *testing.T) {
	t.Parallel()
	a, out := aloneApp(t)
	l, err := net.Listen("unix", "@"+a.announced+a.fallback) // accepts nothing yet, like a stopped process
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a.patience = 300 * time.Millisecond
	if _, err := a.target(); !errors.Is(err, errAgentSlow) || !strings.Contains(err.Error(), "slow to respond") {
		t.Errorf("an agent that never responds: %v", err)
	}

	a.patience = agentPatience
	found := make(chan target)
	go func() { found <- a.localAgent() }()
	(&storyCluster{t: t}).waitFor(out, "is running but slow to respond; waiting for up to 2m0s")
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = io.WriteString(conn, "/srv/api.sock")
			_ = conn.Close()
		}
	}()
	if got := <-found; got.err != nil || got.url != "unix:///srv/api.sock" {
		t.Errorf("an agent that responds late: %+v", got)
	}
}

func TestStartingAgentIsAwaited(t *testing.T) {
	t.Parallel()
	a, out := aloneApp(t)
	started := a.announceStart()
	defer started()
	found := make(chan target)
	go func() { found <- a.localAgent() }()
	(&storyCluster{t: t}).waitFor(out, "is still starting; waiting")
	stop, err := a.announce(a.fallback, func() string { return "/srv/api.sock" })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stop() }()
	started()
	if got := <-found; got.err != nil || got.url != "unix:///srv/api.sock" {
		t.Errorf("%+v", got)
	}
}

func TestStoppedAgentIsNamed(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		usualDataDir + "/trust.json": "is not running: start it with `drover up`",
		enabledUnit:                  "is not running: start it with `systemctl start drover`",
	} {
		a, out := aloneApp(t)
		if err := a.machine.write(file, strings.NewReader("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
		if code := a.run(t.Context(), []string{"job", "status"}); code != 1 || !strings.Contains(out.String(), want) {
			t.Errorf("with %s: exit %d\n%s", file, code, out)
		}
	}
}
