package dist

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
)

// host is a root directory that dpkg treats as a machine running systemd.
type host struct {
	t         *testing.T
	root, bin string
	env       []string
}

// newHost returns a host with a fake systemctl that records its arguments.
func newHost(t *testing.T) *host {
	t.Helper()
	tier.Slow(t, "builds nFPM and packages")
	for _, program := range []string{"dpkg", "dpkg-deb"} {
		need.Program(t, program)
	}
	drover, err := filepath.Abs(os.Getenv("DROVER_BIN"))
	if err != nil || os.Getenv("DROVER_BIN") == "" {
		need.Missing(t, "DROVER_BIN, which `make test-full` sets, to generate the manual pages")
	}
	h := &host{t: t, root: t.TempDir(), bin: t.TempDir()}
	h.env = append(os.Environ(), "DROVER="+drover, "BINARY="+filepath.Join(h.bin, "drover"), "NOTICES=LICENSE",
		"PLATFORMS=linux/amd64", "PATH="+h.bin+":"+os.Getenv("PATH")+":/sbin")
	for _, dir := range []string{"var/lib/dpkg/updates", "var/lib/dpkg/info", "run/systemd/system"} {
		if err := os.MkdirAll(filepath.Join(h.root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	h.write(h.path("var/lib/dpkg/status"), "")
	h.write(filepath.Join(h.bin, "systemctl"), "#!/bin/sh\necho \"$@\" >>\"$DPKG_ROOT/systemctl\"\n")
	h.write(filepath.Join(h.bin, "drover"), "#!/bin/sh\n") // packaged in place of the large real binary
	return h
}

func (h *host) path(name string) string { return filepath.Join(h.root, name) }

func (h *host) write(path, text string) {
	h.t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) read(path string) string {
	h.t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		h.t.Fatal(err)
	}
	return string(text)
}

func (h *host) run(name string, args ...string) string {
	h.t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Env = h.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// release builds a release and returns its directory. An empty version selects the version of the current commit.
func (h *host) release(version string, env ...string) string {
	h.t.Helper()
	dir := h.t.TempDir()
	h.run("env", append(env, "VERSION="+version, "./release.sh", dir)...)
	return dir
}

// buildPackage builds a Debian package and returns its path.
func (h *host) buildPackage(version string) string {
	h.t.Helper()
	return filepath.Join(h.release(version, "FORMATS=deb"), "drover_"+version+"_linux_amd64.deb")
}

// dpkg runs dpkg on the host and returns the systemctl calls that it made.
func (h *host) dpkg(args ...string) (calls []string) {
	h.t.Helper()
	h.write(h.path("systemctl"), "")
	h.run("dpkg", append([]string{"--root=" + h.root, "--force-not-root,script-chrootless,bad-path"}, args...)...)
	return strings.Split(strings.TrimSpace(h.read(h.path("systemctl"))), "\n")
}

// TestPackage installs, upgrades, removes and purges the package. It checks that only the agent is restarted or
// stopped, and that the user's configuration is preserved.
func TestPackage(t *testing.T) {
	h := newHost(t)
	first, second := h.buildPackage("1.2.3-rc.1"), h.buildPackage("1.2.3+45.gabcdef")
	for file, order := range map[string]string{first: "lt", second: "gt"} {
		version := h.run("dpkg-deb", "--field", file, "Version")
		h.run("dpkg", "--compare-versions", version, order, "1.2.3")
		h.run("dpkg", "--compare-versions", version, "gt", "0~r9999") // the packages without a semantic version
	}

	steps := []struct {
		args       []string
		calls      []string
		configured bool
	}{
		{[]string{"--install", first}, []string{"daemon-reload", "try-restart drover.service"}, true},
		{[]string{"--install", second}, []string{"daemon-reload", "daemon-reload", "try-restart drover.service"}, true},
		{[]string{"--remove", "drover"},
			[]string{"disable --now drover.service", "stop drover-shutdown.service", "daemon-reload"}, true},
		{[]string{"--purge", "drover"}, []string{"daemon-reload"}, false},
	}
	config := h.path("etc/drover.d/drover.hcl")
	for i, step := range steps {
		if calls := h.dpkg(step.args...); !slices.Equal(calls, step.calls) {
			t.Errorf("%s: got systemctl calls %q, want %q", step.args[0], calls, step.calls)
		}
		if i == 0 {
			for _, name := range []string{
				"usr/bin/drover", "usr/lib/systemd/system/drover.service", "usr/share/man/man1/drover-job-run.1.gz",
				"usr/share/bash-completion/completions/drover", "usr/share/zsh/vendor-completions/_drover",
				"usr/share/fish/vendor_completions.d/drover.fish", "usr/share/doc/drover/examples/server.hcl",
				"usr/lib/systemd/system/drover-shutdown.service", "usr/share/man/man1/drover-agent-shutdown.1.gz",
				"usr/share/drover/prometheus/drover.rules.yml", "usr/share/drover/grafana/drover.json",
				"usr/share/doc/drover/copyright", "usr/share/doc/drover/THIRD_PARTY_NOTICES.txt",
			} {
				if info, err := os.Stat(h.path(name)); err != nil || info.Size() == 0 {
					t.Errorf("%s: %v", name, err)
				}
			}
			h.verifyUnit()
			h.write(config, "# mine\n")
		}
		text, err := os.ReadFile(config)
		if (err == nil && string(text) == "# mine\n") != step.configured {
			t.Errorf("after %s the configuration is %q, %v", step.args[0], text, err)
		}
	}
}

// TestPackageScripts runs the scripts with the arguments that dpkg and rpm pass.
func TestPackageScripts(t *testing.T) {
	h := &host{t: t, root: t.TempDir(), bin: t.TempDir()}
	h.env = []string{"PATH=" + h.bin + ":" + os.Getenv("PATH"), "DPKG_ROOT=" + h.root}
	h.run("mkdir", "-p", h.path("run/systemd/system"))
	h.write(filepath.Join(h.bin, "systemctl"), "#!/bin/sh\necho \"$1\"\n")

	for command, want := range map[string]string{
		"sh package/postinst configure 1.2.3":               "daemon-reload\ntry-restart",
		"sh package/postinst 2":                             "daemon-reload\ntry-restart",
		"sh package/postinst abort-upgrade 1.2.3":           "",
		"sh package/prerm upgrade 1.2.3":                    "",
		"sh package/prerm 1":                                "",
		"sh package/prerm 0":                                "disable\nstop",
		"DROVER_NO_RESTART=1 sh package/postinst configure": "daemon-reload",
		"DROVER_NO_RESTART=1 sh package/postinst 2":         "daemon-reload",
		"DROVER_NO_RESTART=1 sh package/prerm remove":       "",
		"DROVER_NO_RESTART=1 sh package/postrm 1":           "daemon-reload",
	} {
		if got := h.run("env", strings.Fields(command)...); got != want {
			t.Errorf("%s: got systemctl calls %q, want %q", command, got, want)
		}
	}
}

// TestRemovalWarnsOnlyOfData checks that the empty mount point that uninstall leaves is not reported as data.
func TestRemovalWarnsOnlyOfData(t *testing.T) {
	for dir, want := range map[string]bool{"other": false, "drover/lost+found": false, "drover/raft": true} {
		h := &host{t: t, root: t.TempDir()}
		h.env = []string{"PATH=" + os.Getenv("PATH"), "DPKG_ROOT=" + h.root}
		h.run("mkdir", "-p", h.path("var/lib/"+dir))

		out := h.run("sh", "-c", "sh package/prerm remove 2>&1")
		if got := strings.Contains(out, "their data remains"); got != want {
			t.Errorf("with %s: got %q", dir, out)
		}
	}
}

// verifyUnit checks the units with systemd-analyze, if it is installed.
func (h *host) verifyUnit() {
	h.t.Helper()
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		h.t.Run("systemd-analyze", func(t *testing.T) { t.Skip(err) })
		return
	}
	// systemd-analyze requires the executable to exist on this machine.
	dir, args := h.t.TempDir(), []string{"verify", "--man=no"}
	for name, text := range map[string]string{"drover.service": Unit(), "drover-shutdown.service": ShutdownUnit()} {
		args = append(args, filepath.Join(dir, name))
		text = strings.ReplaceAll(text, PackagedExe, h.path(PackagedExe))
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			h.t.Fatal(err)
		}
	}
	if out := h.run("systemd-analyze", args...); strings.Contains(out, "drover") {
		h.t.Error(out)
	}
}

// TestUnitSettings checks the settings whose effect only `make test-vm` can show.
func TestUnitSettings(t *testing.T) {
	for _, c := range []struct{ unit, key, value string }{
		{Unit(), "StandardError", "journal"},
		{Unit(), "After", "containerd.service"},
		{Unit(), "TimeoutStartSec", "15min"},
		{Unit(), "KillMode", "process"},
		{Unit(), "Wants", "drover-shutdown.service"},
		{ShutdownUnit(), "After", "drover.service"},
		{Unit(), "After", "time-sync.target"},
		{ShutdownUnit(), "After", "network-online.target"},
	} {
		_, rest, _ := strings.Cut(c.unit, "\n"+c.key+"=")
		if line, _, _ := strings.Cut(rest, "\n"); !slices.Contains(strings.Fields(line), c.value) {
			t.Errorf("%s=%s, want %s", c.key, line, c.value)
		}
	}
}

// TestUnitSharesMounts checks that the agent and its containerd stay in the host's mount namespace. In one of their
// own, a restarted agent would not see the volumes that it or a CSI plugin had mounted.
func TestUnitSharesMounts(t *testing.T) {
	for line := range strings.Lines(Unit()) {
		for _, prefix := range []string{"Private", "Protect", "MountFlags", "ReadOnly", "ReadWrite", "Inaccessible",
			"Bind",
			"TemporaryFileSystem", "DynamicUser"} {
			if strings.HasPrefix(line, prefix) {
				t.Errorf("%s gives the service its own mount namespace", strings.TrimSpace(line))
			}
		}
	}
}
