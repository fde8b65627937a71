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
	"github.com/drover-io/drover/agent/config"
)

func noTraces(context.Context, config.Config) ([]agent.Trace, func() error, error) {
	return nil, func() error { return nil }, nil
}

// TestService installs a service on a machine that is a directory, and removes it again with all that Drover has there.
func TestService(t *testing.T) {
	root := t.TempDir()
	data := filepath.Join(root, "data")
	var told, removed []string
	running := true
	host := machine{root: root, systemctl: func(_ context.Context, args ...string) error {
		told = append(told, strings.Join(args, " "))
		return nil
	}}
	host.traces = func(_ context.Context, cfg config.Config) ([]agent.Trace, func() error, error) {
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
	typed := func(in string, args ...string) (string, int) {
		var out lockedBuffer
		a := newApp(strings.NewReader(in), &out, &out)
		a.machine = host
		a.getenv = func(string) string { return "" }
		code := a.run(t.Context(), args)
		return out.String(), code
	}
	has := func(path string) bool { return host.has(path) } // of the machine as it is now
	up := []string{"up", "--service", "--data-dir", data, "--node-class", "ssd"}

	if out, code := typed("", up...); code != 1 || !strings.Contains(out, "systemd does not run here") || has(ownUnit) {
		t.Errorf("without systemd: exit code %d\n%s", code, out)
	}
	if err := os.MkdirAll(host.path("/run/systemd/system"), 0o755); err != nil {
		t.Fatal(err)
	}
	host.user = 1000
	if out, code := typed("", up...); code != 1 || !strings.Contains(out, "sudo drover up … --service") {
		t.Errorf("as an ordinary user: exit code %d\n%s", code, out)
	}
	host.user = 0

	// A member already: nobody is to be invited by an agent that does not run here.
	cfg := config.Default()
	cfg.Name = "n1"
	cfg.DataDir = data
	cfg.Client.Enabled = true
	if err := agent.Enrol(t.Context(), cfg, agent.Options{Membership: &agent.Membership{}}); err != nil {
		t.Fatal(err)
	}
	out, code := typed("", up...)
	want := []string{"daemon-reload", "enable drover.service", "restart drover.service"}
	if code != 0 || !slices.Equal(told, want) || !has(ownExe) || !has(flagsFile) {
		t.Errorf("exit code %d, systemd was told %q\n%s", code, told, out)
	}
	unit, err := os.ReadFile(host.path(ownUnit))
	if err != nil || !strings.Contains(string(unit), "ExecStart="+ownExe+" up --config "+configDir+"\n") {
		t.Errorf("%v\n%s", err, unit)
	}
	unit, err = os.ReadFile(host.path(ownShutdownUnit))
	if err != nil || !strings.Contains(string(unit), ownExe+" agent shutdown") {
		t.Errorf("%v\n%s", err, unit)
	}

	if out, code := typed("", "uninstall", "--dry-run"); code != 0 || !strings.Contains(out, ownUnit) {
		t.Errorf("exit code %d\n%s", code, out)
	}
	if out, code := typed("y\n", "uninstall"); code != 1 || !strings.Contains(out, "tasks that run here: 1") {
		t.Errorf("while something runs: exit code %d\n%s", code, out)
	}
	if _, code := typed("n\n", "uninstall", "--force"); code != 1 || removed != nil || !has(ownUnit) {
		t.Errorf("declined: exit code %d, removed %q", code, removed)
	}
	running = false
	if out, code := typed("", "uninstall", "--yes", "--keep-data"); code != 0 || len(removed) != 1 {
		t.Errorf("exit code %d, removed %q\n%s", code, removed, out)
	}
	if told[3] != "disable --now drover.service" || has(ownUnit) || has(ownExe) || has(configDir) ||
		told[4] != "stop drover-shutdown.service" || has(ownShutdownUnit) {
		t.Errorf("it stays; systemd was told %q", told)
	}
	if _, err := os.Stat(data); err != nil {
		t.Error("with --keep-data:", err)
	}
	host.traces = noTraces
	const key = "/dev/shm/drover-0.key"
	if err := host.write(key, strings.NewReader("key"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, code := typed("", "uninstall", "--yes", "--data-dir", data); code != 0 || has(key) {
		t.Errorf("exit code %d\n%s", code, out)
	}
	if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) {
		t.Error("the data directory stays:", err)
	}
}

func TestUninstallFiles(t *testing.T) {
	const contexts = "/root/.config/drover/contexts/prod.json"
	own := []string{ownExe, flagsFile, ownUnit + ".d/override.conf", contexts}
	stuck := agent.Trace{Kind: "mount", Name: "/x", Remove: func(context.Context) error { return errors.New("busy") }}
	other := func(dir string) agent.Trace { return agent.Trace{Kind: agent.KindOtherAgent, Name: dir, Kept: "why"} }
	for name, c := range map[string]struct {
		trace agent.Trace
		code  int
		says  string
		stay  []string
	}{
		"alone":                  {agent.Trace{Kind: "mount", Name: "x", Kept: "why"}, 0, "Keeping mount x: why", nil},
		"failure":                {stuck, 1, "remove mount /x: busy", own},
		"another agent":          {other("/tmp/dev"), 0, "Keeping other agent /tmp/dev", []string{ownExe, contexts}},
		"the service is another": {other("/srv/drover"), 0, "Keeping other agent /srv/drover", own},
	} {
		t.Run(name, func(t *testing.T) {
			host := machine{root: t.TempDir(), user: os.Geteuid()}
			if host.user != 0 {
				t.Skip("only root can uninstall")
			}
			host.traces = func(context.Context, config.Config) ([]agent.Trace, func() error, error) {
				return []agent.Trace{c.trace}, func() error { return nil }, nil
			}
			for _, file := range own {
				if err := host.write(file, strings.NewReader(`{"data_dir": "/srv/drover"}`), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var out lockedBuffer
			a := newApp(strings.NewReader(""), &out, &out)
			a.machine = host
			a.getenv = func(name string) string { return map[string]string{"HOME": "/root"}[name] }
			code := a.run(t.Context(), []string{"uninstall", "--yes", "--data-dir", host.path("/data")})
			if code != c.code || !strings.Contains(out.String(), c.says) {
				t.Errorf("exit code %d\n%s", code, out.String())
			}
			for _, file := range own {
				if host.has(file) != slices.Contains(c.stay, file) {
					t.Errorf("%s exists: %v", file, host.has(file))
				}
			}
		})
	}
}
