package main

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// appWithoutEnv returns an app with an empty environment, and the buffer that receives its output.
func appWithoutEnv(t *testing.T) (*cli.App, *lockedBuffer) {
	var out lockedBuffer
	a := (&storyCluster{t: t, tmp: t.TempDir()}).app(strings.NewReader(""), &out, &out)
	a.Getenv = func(string) string { return "" }
	return a, &out
}

// TestCommandWaitsForBusyAgent checks that a command waits for a slow agent instead of falling back to its TCP port,
// where root would need a token.
func TestCommandWaitsForBusyAgent(t *testing.T) {
	t.Parallel()
	a, out := appWithoutEnv(t)
	l, err := net.Listen("unix", "@"+a.AnnouncePrefix+a.FallbackURL) // accepts nothing yet, like a stopped process
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a.AgentTimeout = 300 * time.Millisecond
	if _, err := a.ResolveTarget(); !errors.Is(err, cli.ErrAgentSlow) ||
		!strings.Contains(err.Error(), "slow to respond") {
		t.Errorf("an agent that never responds: %v", err)
	}

	a.AgentTimeout = cli.DefaultAgentTimeout
	found := make(chan cli.Target)
	go func() { found <- a.LocalTarget() }()
	(&storyCluster{t: t}).waitFor(out, "is running but slow to respond; waiting for up to 2m0s")
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = io.WriteString(conn, "/srv/api.sock")
			_ = conn.Close()
		}
	}()
	if got := <-found; got.Err != nil || got.URL != "unix:///srv/api.sock" {
		t.Errorf("an agent that responds late: %+v", got)
	}
}

func TestCommandWaitsForStartingAgent(t *testing.T) {
	t.Parallel()
	a, out := appWithoutEnv(t)
	started := a.AnnounceStart()
	defer started()
	found := make(chan cli.Target)
	go func() { found <- a.LocalTarget() }()
	(&storyCluster{t: t}).waitFor(out, "is still starting; waiting")
	stop, err := a.Announce(a.FallbackURL, func() string { return "/srv/api.sock" })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stop() }()
	started()
	if got := <-found; got.Err != nil || got.URL != "unix:///srv/api.sock" {
		t.Errorf("%+v", got)
	}
}

func TestStoppedAgentIsNamed(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		cli.DefaultDataDir + "/trust.json": "is not running: start it with `drover up`",
		cli.EnabledUnit:                    "is not running: start it with `systemctl start drover`",
	} {
		a, out := appWithoutEnv(t)
		if err := a.Machine.WriteFile(file, strings.NewReader("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
		if code := execute(t.Context(), a, []string{"job", "status"}); code != 1 ||
			!strings.Contains(out.String(), want) {
			t.Errorf("with %s: exit %d\n%s", file, code, out)
		}
	}
}
