package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/dist"
	"github.com/drover-io/drover/trust"
)

// Where a service that was not installed by a package is.
const (
	ownExe      = "/usr/local/bin/drover"
	ownUnit     = "/etc/systemd/system/drover.service"
	packageUnit = "/usr/lib/systemd/system/drover.service"
	configDir   = "/etc/drover.d"
	flagsFile   = configDir + "/service.json" // what the flags of `up` and `join` said

	ownShutdownUnit     = "/etc/systemd/system/drover-shutdown.service"
	packageShutdownUnit = "/usr/lib/systemd/system/drover-shutdown.service"
)

// machine is what services are installed on.
type machine struct {
	root      string // before each path; "" but in tests
	user      int
	systemctl func(ctx context.Context, args ...string) error
	traces    func(context.Context, config.Config) ([]agent.Trace, func() error, error)
}

func thisMachine() machine {
	return machine{user: os.Geteuid(), traces: agent.Traces, systemctl: systemctl}
}

func systemctl(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s: %w: %s\n  See: journalctl -u drover", strings.Join(args, " "), err,
			strings.TrimSpace(string(out)))
	}
	return nil
}

func (m machine) path(name string) string { return filepath.Join(m.root, name) }

func (m machine) has(name string) bool {
	_, err := os.Stat(m.path(name))
	return err == nil
}

// systemd reports whether it looks after this machine's services.
func (m machine) systemd() bool { return m.has("/run/systemd/system") }

// write replaces a file that everybody may read.
func (m machine) write(name string, from io.Reader, mode fs.FileMode) error {
	path := m.path(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".drover-*")
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(f.Name()))
	}
	return nil
}

// install puts a program and its unit in place, unless a package has. It says what is new.
func (m machine) install(exe string) (wrote []string, err error) {
	if exe == dist.PackagedExe && m.has(packageUnit) {
		return nil, os.MkdirAll(m.path(configDir), 0o755)
	}
	if exe != m.path(ownExe) {
		f, err := os.Open(exe)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // only read
		if err := m.write(ownExe, f, 0o755); err != nil {
			return nil, err
		}
		wrote = append(wrote, ownExe)
	}
	for name, text := range map[string]string{ownUnit: dist.Unit(), ownShutdownUnit: dist.ShutdownUnit()} {
		unit := strings.ReplaceAll(text, dist.PackagedExe, ownExe)
		if err := m.write(name, strings.NewReader(unit), 0o644); err != nil {
			return nil, err
		}
	}
	return append(wrote, ownUnit, ownShutdownUnit), os.MkdirAll(m.path(configDir), 0o755)
}

// ready refuses a machine on which nothing can be installed, or by this user.
func (m machine) ready(cmd string) error {
	switch {
	case !m.systemd():
		return fmt.Errorf("--service: systemd does not run here\n  Without --service `drover %s` runs in the "+
			"foreground, for any other service manager", cmd)
	case m.user != 0:
		return fmt.Errorf("--service: only root can install a service: sudo drover %s … --service", cmd)
	}
	return nil
}

// serve makes this machine a member, and has systemd run its agent. On a member it installs this binary in the place of
// the one before.
func (a *app) serve(cmd *cobra.Command, files []string, flags []config.Flag, how *agent.Membership) error {
	m, ctx := a.machine, cmd.Context()
	if err := m.ready(cmd.Name()); err != nil {
		return err
	}
	if len(files) > 0 {
		return fmt.Errorf("--config: a service reads the files in %s: put them there", configDir)
	}
	exe, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find own binary: %w", err)
	}
	wrote, err := m.configure(flags)
	if err != nil {
		return err
	}
	if err := a.checkService(ctx, how); err != nil {
		return err
	}
	begins, err := m.enrol(ctx, how)
	if err != nil {
		return err
	}
	installed, err := m.install(exe)
	if err != nil {
		return err
	}
	if wrote = append(installed, wrote...); len(wrote) > 0 {
		fmt.Fprintf(a.out, "Wrote %s.\n", joinWords(wrote))
	}
	for _, args := range [][]string{{"daemon-reload"}, {"enable", "drover.service"}, {"restart", "drover.service"}} {
		if err := m.systemctl(ctx, args...); err != nil {
			return err
		}
	}
	fmt.Fprint(a.out, "The agent runs, now and after each boot: systemctl status drover, journalctl -u drover.\n")
	if begins {
		return a.invitesOfService(ctx)
	}
	return nil
}

// configure keeps what the flags say for the service, which is started without them.
func (m machine) configure(flags []config.Flag) (wrote []string, err error) {
	if len(flags) == 0 {
		return nil, nil
	}
	text, err := config.FileOf(flags)
	if err != nil {
		return nil, err
	}
	return []string{flagsFile}, m.write(flagsFile, bytes.NewReader(text), 0o644)
}

// enrol makes the machine a member unless it is one, and says whether it begins a cluster.
func (m machine) enrol(ctx context.Context, how *agent.Membership) (begins bool, err error) {
	cfg, err := m.config("")
	if err != nil || how.Token+how.Restore == "" && trust.Has(cfg.DataDir) {
		return false, err
	}
	return how.Token+how.Restore == "", agent.Enrol(ctx, cfg, agent.Options{Membership: how})
}

// config is that of the machine's service.
func (m machine) config(dataDir string) (config.Config, error) {
	src := config.Sources{Flags: []config.Flag{{Name: "client", Value: "true"}}}
	if m.has(configDir) {
		src.Files = []string{m.path(configDir)}
	}
	cfg, _, err := config.Load(src)
	if err != nil {
		cfg = config.Default()
	}
	cfg.DataDir = orElse(dataDir, orElse(cfg.DataDir, m.path(usualDataDir)))
	return cfg, err
}

// stopWithin bounds how long an agent may take to end.
const stopWithin = time.Minute

// uninstall removes the service. What a package has installed stays for it to remove.
func (m machine) uninstall(ctx context.Context) error {
	if m.systemd() && (m.has(ownUnit) || m.has(packageUnit)) {
		ctx, cancel := context.WithTimeout(ctx, stopWithin)
		defer cancel()
		if err := m.systemctl(ctx, "disable", "--now", "drover.service"); err != nil {
			return err
		}
	}
	if m.systemd() && (m.has(ownShutdownUnit) || m.has(packageShutdownUnit)) {
		if err := m.systemctl(ctx, "stop", "drover-shutdown.service"); err != nil {
			return err
		}
	}
	if !m.has(ownUnit) && !m.has(ownShutdownUnit) {
		return nil
	}
	err := errors.Join(os.RemoveAll(m.path(ownUnit)), os.RemoveAll(m.path(ownShutdownUnit)))
	if err != nil || !m.systemd() {
		return err
	}
	return m.systemctl(ctx, "daemon-reload")
}

// files are what Drover has put on the machine, beside data.
func (m machine) files() []string {
	key := fmt.Sprintf("/dev/shm/drover-%d.key", m.user) // see bootCipher in package runtime
	return slices.DeleteFunc([]string{ownUnit, ownShutdownUnit, configDir, ownExe, key}, func(name string) bool {
		return !m.has(name) || name == configDir && m.has(packageUnit)
	})
}
