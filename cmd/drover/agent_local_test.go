package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// runWithoutEnv runs a command with an empty environment, so that it has to discover the local agent.
func (h *storyCluster) runWithoutEnv(args ...string) cmdResult {
	var out, errOut lockedBuffer
	a := h.app(strings.NewReader(""), &out, &errOut)
	a.Getenv = func(string) string { return "" }
	return cmdResult{execute(h.t.Context(), a, args), out.String(), errOut.String()}
}

// TestAddressPrecedence checks the sources of the agent address, from the highest precedence to the lowest.
func TestAddressPrecedence(t *testing.T) {
	t.Parallel()
	h := &storyCluster{t: t}
	a := h.app(nil, nil, nil)
	vars := map[string]string{"NOMAD_NAMESPACE": "old", "NOMAD_ADDR": "http://nomad", "DROVER_ADDR": "http://drover"}
	a.Getenv = func(name string) string { return vars[name] }
	a.Context = cli.SavedContext{Name: "prod", Address: "http://saved"}
	a.Address = "http://flag"
	wantTarget := func(url, from string) {
		t.Helper()
		if got, err := a.ResolveTarget(); err != nil || got.URL != url || got.Source != from {
			t.Errorf("got %+v, %v; want %s from %s", got, err, url, from)
		}
	}
	wantTarget("http://flag", "--address")
	a.Address = ""
	wantTarget("http://drover", "DROVER_ADDR")
	delete(vars, "DROVER_ADDR")
	wantTarget("http://nomad", "NOMAD_ADDR")
	delete(vars, "NOMAD_ADDR")
	wantTarget("http://saved", `context "prod"`)
	a.Context = cli.SavedContext{Name: "prod", Namespace: "shop"}
	wantTarget(h.unusedURL(), "the default")
	if a.CurrentNamespace() != "old" {
		t.Error(a.CurrentNamespace())
	}

	socketAt := func(socket string) func() string { return func() string { return socket } }
	first, err := a.Announce("http://10.0.0.1:4646", socketAt(""))
	if err != nil {
		t.Fatal(err)
	}
	wantTarget("http://10.0.0.1:4646", "the local agent")
	second, err := a.Announce("http://[fd06::1]:4646", socketAt("/srv/api.sock"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.ResolveTarget(); err == nil ||
		!strings.Contains(err.Error(), "2 agents are running on this machine: select one "+
			"with --address or DROVER_ADDR\n  http://10.0.0.1:4646\n  http://[fd06::1]:4646") {
		t.Errorf("two agents: %v", err)
	}
	third, err := a.Announce(h.unusedURL(), socketAt(""))
	if err != nil {
		t.Fatal(err)
	}
	wantTarget(h.unusedURL(), "the local agent") // the agent at the default address takes precedence
	for _, stop := range []func() error{third, first} {
		if err := stop(); err != nil {
			t.Error(err)
		}
	}
	wantTarget("unix:///srv/api.sock", "the local agent") // the socket gives the agent's user full access
	vars["DROVER_TOKEN"] = "secret"
	wantTarget("http://[fd06::1]:4646", "the local agent")
	if err := second(); err != nil {
		t.Error(err)
	}
	wantTarget(h.unusedURL(), "the default") // stopped agents leave no announcement behind
}

// TestRootNeedsNoToken checks that the user who ran `drover up` can use the cluster immediately, and that a request
// without a token gets an error that explains how to log in.
func TestRootNeedsNoToken(t *testing.T) {
	t.Parallel()
	h := &storyCluster{t: t, tmp: t.TempDir()}
	p := freePorts(t)
	x := h.agentProcess("up", "--bind", "127.0.0.1", "--node", "n1", "--http-port", fmt.Sprint(p.HTTP), "--rpc-port",
		fmt.Sprint(p.RPC), "--serf-port", fmt.Sprint(p.Serf), "--data-dir", filepath.Join(h.tmp, "data"))
	x.waitOutput("drover join")
	if got := h.runWithoutEnv("job", "run", "--detach", "testdata/web.hcl"); got.code != 0 {
		t.Errorf("exit %d:\n%s", got.code, got.all())
	}
	if got := h.runWithoutEnv("job", "status", "--address", "unix://"+filepath.Join(h.tmp,
		"drover.sock")); got.code != 0 {
		t.Errorf("through the socket link: exit %d:\n%s", got.code, got.all())
	}
	created := h.runWithoutEnv("acl", "token", "create", "--policy", "developer", "--json")
	_, secret, _ := strings.Cut(created.out, `"SecretID": "`)
	secret, _, _ = strings.Cut(secret, `"`)
	if got := h.runWithoutEnv("node", "status", "--token", secret); got.code != 0 || !strings.Contains(got.out, "n1") {
		t.Errorf("node status with a developer token: exit %d:\n%s%s", got.code, got.all(), created.all())
	}
	got := h.runWithoutEnv("job", "status", "--address", fmt.Sprintf("http://127.0.0.1:%d", p.HTTP))
	if got.code != 1 || !strings.Contains(got.all(), "GET /v1/jobs requires list-jobs") ||
		!strings.Contains(got.all(), "se sudo on a server, or run `drover login`") {
		t.Errorf("without a token: exit %d:\n%s", got.code, got.all())
	}

	x.signals <- syscall.SIGHUP
	h.wait("the reload", func(context.Context) error {
		if n := strings.Count(x.notifications.String(), "READY=1"); n != 2 {
			return fmt.Errorf("%d READY messages", n)
		}
		return nil
	})
	if out := x.out.String(); strings.Contains(out, "no agent to join") || !strings.Contains(out, "/ui/") {
		t.Errorf("want the UI's address and no warning:\n%s", out)
	}
	if code := x.terminate(syscall.SIGTERM); code != 0 {
		t.Errorf("exit %d:\n%s", code, x.out.String())
	}
}

// TestUnreachableAgentIsNamed checks that the error gives the address, where it was configured, and how to fix it.
func TestUnreachableAgentIsNamed(t *testing.T) {
	t.Parallel()
	h := &storyCluster{t: t, tmp: t.TempDir()}
	url := h.unusedURL()
	host := strings.TrimPrefix(url, "http://")
	for _, c := range []struct {
		name, value string // environment variable
		flag        string
		want, next  string
	}{
		{"", "", "", url + " (the default)",
			"No agent is running on this machine: start one with `drover agent --dev`"},
		{"DROVER_ADDR", url, "", url + " (DROVER_ADDR)", "or change DROVER_ADDR"},
		{"NOMAD_ADDR", host, "", host + " (NOMAD_ADDR)", "or change NOMAD_ADDR"},
		{"NOMAD_ADDR", host, url, url + " (--address)", "or use another address"},
		{"DROVER_ADDR", "x://y", "", `DROVER_ADDR: parse address "x://y"`, "expected http://host:port"},
	} {
		var out lockedBuffer
		a := h.app(strings.NewReader(""), &out, &out)
		a.Getenv = func(name string) string {
			if name == c.name {
				return c.value
			}
			return ""
		}
		code := execute(t.Context(), a, []string{"--address", c.flag, "job", "status"})
		if output := out.String(); code != 1 || !strings.Contains(output, c.want) || !strings.Contains(output, c.next) {
			t.Errorf("%s=%s --address=%s: exit %d\n%s", c.name, c.value, c.flag, code, output)
		}
	}
}

// TestIdleDevAgentLeavesNothing checks that a dev agent without jobs removes its temporary data directory when it
// exits, and that an agent with a job keeps it. It runs in real time, because `drover agent` opens real sockets.
func TestIdleDevAgentLeavesNothing(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	h := &storyCluster{t: t, tmp: t.TempDir()}
	left := func() []string {
		dirs, err := filepath.Glob(tmp + "/drover-dev-*")
		if err != nil {
			t.Fatal(err)
		}
		return dirs
	}
	x := h.startCommand(agentArgs(t)...)
	x.waitOutput("drover job status hello\n")
	if len(left()) != 1 {
		t.Fatalf("directories: %v", left())
	}
	if code := x.interrupt(); code != 0 || len(left()) != 0 ||
		!strings.Contains(x.out.String(), "its data was removed") {
		t.Errorf("exit %d, left %v:\n%s", code, left(), x.out.String())
	}

	args := agentArgs(t)
	x = h.startCommand(args...)
	x.waitOutput("drover job status hello\n")
	h.wait("a job", func(ctx context.Context) error {
		if got := h.runWithoutEnv("job", "run", "--detach", "testdata/web.hcl"); got.code != 0 {
			return errors.New(got.all())
		}
		return nil
	})
	if code := x.interrupt(); code != 0 || len(left()) != 1 ||
		!strings.Contains(x.out.String(), "--data-dir "+left()[0]) {
		t.Errorf("with a job: exit %d, left %v:\n%s", code, left(), x.out.String())
	}
}

// TestUnitRestartsOnlyOnFailure checks that the systemd unit does not restart an agent that left the cluster, which
// exits with code 0 (see TestLeaveOnTerminate).
func TestUnitRestartsOnlyOnFailure(t *testing.T) {
	unit, err := os.ReadFile("../../dist/drover.service")
	if err != nil || !strings.Contains(string(unit), "\nRestart=on-failure\n") {
		t.Errorf("%v\n%s", err, unit)
	}
}
