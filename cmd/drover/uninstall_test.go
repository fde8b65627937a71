package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/daemon"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/health/preflight"
	"github.com/drover-io/drover/internal/testing/need"
)

func noTraces(context.Context, config.Config) ([]agent.Trace, func() error, error) {
	return nil, func() error { return nil }, nil
}

// TestService installs the service under a temporary root directory, and then uninstalls it with all of Drover's files.
func TestService(t *testing.T) {
	root := t.TempDir()
	data := filepath.Join(root, "data")
	var calls, removed []string
	running := true
	m := cli.Machine{Root: root, Systemctl: func(_ context.Context, args ...string) error {
		calls = append(calls, strings.Join(args, " "))
		return nil
	}}
	traces := func(_ context.Context, cfg config.Config) ([]agent.Trace, func() error, error) {
		if cfg.DataDir != data || cfg.Client.NodeClass != "ssd" {
			t.Errorf("the service's configuration is %+v", cfg)
		}
		remove := func(context.Context) error {
			removed = append(removed, "web")
			return nil
		}
		_, release, err := noTraces(t.Context(), cfg)
		return []agent.Trace{{Kind: "container", Name: "web", Runs: running, Remove: remove}}, release, err
	}
	run := func(in string, args ...string) (string, int) {
		var out lockedBuffer
		a := cli.NewApp(strings.NewReader(in), &out, &out)
		a.Machine, a.Inspector = m, daemon.Inspector{Facts: preflight.Gather, Traces: traces}
		a.Getenv = func(string) string { return "" }
		code := execute(t.Context(), a, args)
		return out.String(), code
	}
	exists := func(path string) bool { return m.Exists(path) } // a closure, because m changes below
	up := []string{"up", "--service", "--data-dir", data, "--node-class", "ssd"}

	if out, code := run("", up...); code != 1 || !strings.Contains(out, "systemd is not running on this machine") ||
		exists(cli.UnitPath) {
		t.Errorf("without systemd: exit code %d\n%s", code, out)
	}
	if err := os.MkdirAll(m.Path("/run/systemd/system"), 0o755); err != nil {
		t.Fatal(err)
	}
	m.UID = 1000
	if out, code := run("", up...); code != 1 || !strings.Contains(out, "sudo drover up … --service") {
		t.Errorf("as an ordinary user: exit code %d\n%s", code, out)
	}
	m.UID = 0

	// Enroll the node first, so that the command does not request an invitation from an agent that is not running.
	cfg := config.Default()
	cfg.Name = "n1"
	cfg.DataDir = data
	cfg.Client.Enabled = true
	if err := agent.Enrol(t.Context(), cfg, agent.Options{Membership: &agent.Membership{}}); err != nil {
		t.Fatal(err)
	}
	out, code := run("", up...)
	want := []string{"daemon-reload", "enable drover.service", "restart drover.service"}
	if code != 0 || !slices.Equal(calls, want) || !exists(cli.ExePath) || !exists(cli.FlagsFile) {
		t.Errorf("exit code %d, systemctl calls %q\n%s", code, calls, out)
	}
	unit, err := os.ReadFile(m.Path(cli.UnitPath))
	if err != nil || !strings.Contains(string(unit), "ExecStart="+cli.ExePath+" up --config "+cli.ConfigDir+"\n") {
		t.Errorf("%v\n%s", err, unit)
	}
	unit, err = os.ReadFile(m.Path(cli.ShutdownUnitPath))
	if err != nil || !strings.Contains(string(unit), cli.ExePath+" agent shutdown") {
		t.Errorf("%v\n%s", err, unit)
	}

	if out, code := run("", "uninstall", "--dry-run"); code != 0 || !strings.Contains(out, cli.UnitPath) {
		t.Errorf("exit code %d\n%s", code, out)
	}
	if out, code := run("y\n", "uninstall"); code != 1 || !strings.Contains(out, "tasks running on this machine: 1") {
		t.Errorf("with a running task: exit code %d\n%s", code, out)
	}
	if _, code := run("n\n", "uninstall", "--force"); code != 1 || removed != nil || !exists(cli.UnitPath) {
		t.Errorf("declined: exit code %d, removed %q", code, removed)
	}
	running = false
	if out, code := run("", "uninstall", "--yes", "--data-dir", data); code != 0 || len(removed) != 1 {
		t.Errorf("exit code %d, removed %q\n%s", code, removed, out)
	}
	if calls[3] != "disable --now drover.service" || exists(cli.UnitPath) || exists(cli.ExePath) ||
		exists(cli.ConfigDir) ||
		calls[4] != "stop drover-shutdown.service" || exists(cli.ShutdownUnitPath) {
		t.Errorf("the service was not fully removed; systemctl calls %q", calls)
	}
	if _, err := os.Stat(data); err != nil {
		t.Error("without --delete-data:", err)
	}
	traces = noTraces
	const key = "/dev/shm/drover-0.key"
	if err := m.WriteFile(key, strings.NewReader("key"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, code := run("", "uninstall", "--yes", "--delete-data", "--data-dir", data); code != 0 || exists(key) {
		t.Errorf("exit code %d\n%s", code, out)
	}
	if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) {
		t.Error("the data directory was not removed:", err)
	}
}

func TestUninstallFiles(t *testing.T) {
	const contexts = "/root/.config/drover/contexts/prod.json"
	own := []string{cli.ExePath, cli.FlagsFile, cli.UnitPath + ".d/override.conf", contexts}
	stuck := agent.Trace{Kind: "mount", Name: "/x", Remove: func(context.Context) error { return errors.New("busy") }}
	other := func(dir string) agent.Trace { return agent.Trace{Kind: agent.KindOtherAgent, Name: dir, Kept: "why"} }
	for name, c := range map[string]struct {
		trace agent.Trace
		code  int
		want  string
		stay  []string
	}{
		"alone":   {agent.Trace{Kind: "mount", Name: "x", Kept: "why"}, 0, "Keeping mount x: why", nil},
		"failure": {stuck, 1, "remove mount /x: busy", own},
		"another agent": {other("/tmp/dev"), 0, "Keeping other agent /tmp/dev",
			[]string{cli.ExePath, contexts}},
		"service of another agent": {other("/srv/drover"), 0, "Keeping other agent /srv/drover", own},
	} {
		t.Run(name, func(t *testing.T) {
			m := cli.Machine{Root: t.TempDir(), UID: os.Geteuid()}
			if m.UID != 0 {
				need.Missing(t, "root")
			}
			traces := func(context.Context, config.Config) ([]agent.Trace, func() error, error) {
				return []agent.Trace{c.trace}, func() error { return nil }, nil
			}
			for _, file := range own {
				if err := m.WriteFile(file, strings.NewReader(`{"data_dir": "/srv/drover"}`), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var out lockedBuffer
			a := cli.NewApp(strings.NewReader(""), &out, &out)
			a.Machine, a.Inspector = m, daemon.Inspector{Facts: preflight.Gather, Traces: traces}
			a.Getenv = func(name string) string { return map[string]string{"HOME": "/root"}[name] }
			args := []string{"uninstall", "--yes", "--delete-data", "--data-dir", m.Path("/data")}
			code := execute(t.Context(), a, args)
			if code != c.code || !strings.Contains(out.String(), c.want) {
				t.Errorf("exit code %d\n%s", code, out.String())
			}
			for _, file := range own {
				if m.Exists(file) != slices.Contains(c.stay, file) {
					t.Errorf("%s exists: %v", file, m.Exists(file))
				}
			}
		})
	}
}
