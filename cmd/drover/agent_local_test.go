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

// runAlone types a command in an environment without addresses.
func (h *storyCluster) runAlone(args ...string) typed {
	var out, errOut lockedBuffer
	a := h.app(strings.NewReader(""), &out, &errOut)
	a.Getenv = func(string) string { return "" }
	return typed{execute(h.t.Context(), a, args), out.String(), errOut.String()}
}

// TestWhomCommandsAsk goes from the strongest word to the weakest.
func TestWhomCommandsAsk(t *testing.T) {
	t.Parallel()
	h := &storyCluster{t: t}
	a := h.app(nil, nil, nil)
	vars := map[string]string{"NOMAD_NAMESPACE": "old", "NOMAD_ADDR": "http://nomad", "DROVER_ADDR": "http://drover"}
	a.Getenv = func(name string) string { return vars[name] }
	a.Context = cli.SavedContext{Name: "prod", Address: "http://saved"}
	a.Address = "http://flag"
	asks := func(url, from string) {
		t.Helper()
		if got, err := a.ResolveTarget(); err != nil || got.URL != url || got.Source != from {
			t.Errorf("%+v, %v; want %s of %s", got, err, url, from)
		}
	}
	asks("http://flag", "--address")
	a.Address = ""
	asks("http://drover", "DROVER_ADDR")
	delete(vars, "DROVER_ADDR")
	asks("http://nomad", "NOMAD_ADDR")
	delete(vars, "NOMAD_ADDR")
	asks("http://saved", `context "prod"`)
	a.Context = cli.SavedContext{Name: "prod", Namespace: "shop"}
	asks(h.nobody(), "the default")
	if a.CurrentNamespace() != "old" {
		t.Error(a.CurrentNamespace())
	}

	said := func(socket string) func() string { return func() string { return socket } }
	first, err := a.Announce("http://10.0.0.1:4646", said(""))
	if err != nil {
		t.Fatal(err)
	}
	asks("http://10.0.0.1:4646", "the agent of this machine")
	second, err := a.Announce("http://[fd06::1]:4646", said("/srv/api.sock"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.ResolveTarget(); err == nil ||
		!strings.Contains(err.Error(), "2 agents run on this machine: name one "+
			"with --address or DROVER_ADDR\n  http://10.0.0.1:4646\n  http://[fd06::1]:4646") {
		t.Errorf("two agents: %v", err)
	}
	third, err := a.Announce(h.nobody(), said(""))
	if err != nil {
		t.Fatal(err)
	}
	asks(h.nobody(), "the agent of this machine") // the one at the default address is whom commands always asked
	for _, stop := range []func() error{third, first} {
		if err := stop(); err != nil {
			t.Error(err)
		}
	}
	asks("unix:///srv/api.sock", "the agent of this machine") // where it lets its own user do everything
	vars["DROVER_TOKEN"] = "secret"
	asks("http://[fd06::1]:4646", "the agent of this machine")
	if err := second(); err != nil {
		t.Error(err)
	}
	asks(h.nobody(), "the default") // nothing is left of those that ended
}

// TestRootNeedsNoToken: who has started a cluster with `drover up` uses it at once, and others are told what to do.
func TestRootNeedsNoToken(t *testing.T) {
	t.Parallel()
	h := &storyCluster{t: t, tmp: t.TempDir()}
	p := freePorts(t)
	x := h.agentProcess("up", "--bind", "127.0.0.1", "--node", "n1", "--http-port", fmt.Sprint(p.HTTP), "--rpc-port",
		fmt.Sprint(p.RPC), "--serf-port", fmt.Sprint(p.Serf), "--data-dir", filepath.Join(h.tmp, "data"))
	x.shows("drover join")
	if got := h.runAlone("job", "run", "--detach", "testdata/web.hcl"); got.code != 0 {
		t.Errorf("exit %d:\n%s", got.code, got.all())
	}
	if got := h.runAlone("job", "status", "--address", "unix://"+filepath.Join(h.tmp, "drover.sock")); got.code != 0 {
		t.Errorf("by the link: exit %d:\n%s", got.code, got.all())
	}
	made := h.runAlone("acl", "token", "create", "--policy", "developer", "--json")
	_, secret, _ := strings.Cut(made.out, `"SecretID": "`)
	secret, _, _ = strings.Cut(secret, `"`)
	if got := h.runAlone("node", "status", "--token", secret); got.code != 0 || !strings.Contains(got.out, "n1") {
		t.Errorf("a developer looks at nodes: exit %d:\n%s%s", got.code, got.all(), made.all())
	}
	got := h.runAlone("job", "status", "--address", fmt.Sprintf("http://127.0.0.1:%d", p.HTTP))
	if got.code != 1 || !strings.Contains(got.all(), "GET /v1/jobs needs list-jobs") ||
		!strings.Contains(got.all(), "se sudo on a server, or `drover login`") {
		t.Errorf("without a token: exit %d:\n%s", got.code, got.all())
	}
	if code := x.ends(syscall.SIGTERM); code != 0 {
		t.Errorf("exit %d:\n%s", code, x.out.String())
	}
}

// TestUnreachableAgentIsNamed: the error says which address was asked, who named it, and what to do about that.
func TestUnreachableAgentIsNamed(t *testing.T) {
	t.Parallel()
	h := &storyCluster{t: t, tmp: t.TempDir()}
	url := h.nobody()
	host := strings.TrimPrefix(url, "http://")
	for _, c := range []struct {
		name, value string // in the environment
		flag        string
		want, next  string
	}{
		{"", "", "", url + " (the default)", "No agent runs here: start one with `drover agent --dev`"},
		{"DROVER_ADDR", url, "", url + " (DROVER_ADDR)", "or change DROVER_ADDR"},
		{"NOMAD_ADDR", host, "", host + " (NOMAD_ADDR)", "or change NOMAD_ADDR"},
		{"NOMAD_ADDR", host, url, url + " (--address)", "or name another"},
		{"DROVER_ADDR", "x://y", "", `DROVER_ADDR: parse address "x://y"`, "want http://host:port"},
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
		if said := out.String(); code != 1 || !strings.Contains(said, c.want) || !strings.Contains(said, c.next) {
			t.Errorf("%s=%s --address=%s: exit %d\n%s", c.name, c.value, c.flag, code, said)
		}
	}
}

// TestIdleDevAgentLeavesNothing: neither its directory nor, where it had to start one, its containerd. A directory that
// the user named stays, and so does that of an agent with a job.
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
	x := h.begin(agentArgs(t)...)
	x.shows("drover job status hello\n")
	if len(left()) != 1 {
		t.Fatalf("directories: %v", left())
	}
	if code := x.end(); code != 0 || len(left()) != 0 || !strings.Contains(x.out.String(), "its data is removed") {
		t.Errorf("exit %d, left %v:\n%s", code, left(), x.out.String())
	}

	args := agentArgs(t)
	x = h.begin(args...)
	x.shows("drover job status hello\n")
	h.wait("a job", func(ctx context.Context) error {
		if got := h.runAlone("job", "run", "--detach", "testdata/web.hcl"); got.code != 0 {
			return errors.New(got.all())
		}
		return nil
	})
	if code := x.end(); code != 0 || len(left()) != 1 || !strings.Contains(x.out.String(), "--data-dir "+left()[0]) {
		t.Errorf("with a job: exit %d, left %v:\n%s", code, left(), x.out.String())
	}
}

// TestUnitLeavesAgentsThatLeft: an agent that left the cluster ends with code 0 (TestLeaveOnTerminate), and the unit
// must not start it again.
func TestUnitLeavesAgentsThatLeft(t *testing.T) {
	unit, err := os.ReadFile("../../dist/drover.service")
	if err != nil || !strings.Contains(string(unit), "\nRestart=on-failure\n") {
		t.Errorf("%v\n%s", err, unit)
	}
}
