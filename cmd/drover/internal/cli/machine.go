package cli

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/drover-io/drover/dist"
	"github.com/drover-io/drover/internal/atomicfile"
)

// Locations of the files of the service. The Package paths are used by distribution packages.
const (
	ExePath         = "/usr/local/bin/drover"
	UnitPath        = "/etc/systemd/system/drover.service"
	PackageUnitPath = "/usr/lib/systemd/system/drover.service"
	ConfigDir       = "/etc/drover.d"
	FlagsFile       = ConfigDir + "/service.json" // the saved flags of `up` and `join`

	ShutdownUnitPath        = "/etc/systemd/system/drover-shutdown.service"
	PackageShutdownUnitPath = "/usr/lib/systemd/system/drover-shutdown.service"
)

// EnabledUnit exists once the service is enabled. Unlike the data directory, it is visible to every user.
const EnabledUnit = "/etc/systemd/system/multi-user.target.wants/drover.service"

// Machine is the system on which the Drover service is installed. It installs the service and locates its files.
type Machine struct {
	Root      string // prefix of every path; "" except in tests
	UID       int
	Systemctl func(ctx context.Context, args ...string) error
}

// localMachine returns the machine that this process runs on.
func localMachine() Machine {
	return Machine{UID: os.Geteuid(), Systemctl: systemctl}
}

func systemctl(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s: %w: %s\n  See: journalctl -u drover", strings.Join(args, " "), err,
			strings.TrimSpace(string(out)))
	}
	return nil
}

// Path returns the location of name below m.Root.
func (m Machine) Path(name string) string { return filepath.Join(m.Root, name) }

// Exists reports whether the named file exists.
func (m Machine) Exists(name string) bool {
	_, err := os.Stat(m.Path(name))
	return err == nil
}

// HasSystemd reports whether systemd manages the machine's services.
func (m Machine) HasSystemd() bool { return m.Exists("/run/systemd/system") }

// WriteFile atomically replaces the named file.
func (m Machine) WriteFile(name string, from io.Reader, mode fs.FileMode) error {
	path := m.Path(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	opts := atomicfile.Options{Perm: mode, Sync: true, Concurrent: true}
	err := atomicfile.WriteFunc(path, opts, func(w io.Writer) error {
		_, err := io.Copy(w, from)
		return err
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// Install installs the executable and its units, unless a package already has. It returns the files that it wrote.
func (m Machine) Install(exe string) (written []string, err error) {
	if exe == dist.PackagedExe && m.Exists(PackageUnitPath) {
		return nil, os.MkdirAll(m.Path(ConfigDir), 0o755)
	}
	if exe != m.Path(ExePath) {
		f, err := os.Open(exe)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // read-only
		if err := m.WriteFile(ExePath, f, 0o755); err != nil {
			return nil, err
		}
		written = append(written, ExePath)
	}
	for name, text := range map[string]string{UnitPath: dist.Unit(), ShutdownUnitPath: dist.ShutdownUnit()} {
		unit := strings.ReplaceAll(text, dist.PackagedExe, ExePath)
		if err := m.WriteFile(name, strings.NewReader(unit), 0o644); err != nil {
			return nil, err
		}
	}
	return append(written, UnitPath, ShutdownUnitPath), os.MkdirAll(m.Path(ConfigDir), 0o755)
}

// CheckInstallable returns an error if the service cannot be installed on this machine or by this user.
func (m Machine) CheckInstallable(cmd string) error {
	switch {
	case !m.HasSystemd():
		return fmt.Errorf("--service: systemd is not running on this machine\n  Without --service, `drover %s` runs "+
			"in the foreground, which suits any other service manager", cmd)
	case m.UID != 0:
		return fmt.Errorf("--service: only root can install a service: sudo drover %s … --service", cmd)
	}
	return nil
}

// InstalledFiles returns the files that Drover has installed on the machine, excluding data.
func (m Machine) InstalledFiles() []string {
	key := fmt.Sprintf("/dev/shm/drover-%d.key", m.UID) // see bootCipher in package runtime
	return slices.DeleteFunc([]string{UnitPath, ShutdownUnitPath, ConfigDir, ExePath, key}, func(name string) bool {
		return !m.Exists(name) || name == ConfigDir && m.Exists(PackageUnitPath)
	})
}

// DefaultDataDir is the default data directory of `drover up` and `drover join`.
const DefaultDataDir = "/var/lib/drover"
