//go:build linux

package ospackage

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/google/rpmpack"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
)

const (
	binary = "/usr/bin/drover"
	config = "/etc/drover.d/drover.hcl"
	manual = "/usr/share/drover/manual"
	// deleted is what read returns for a file that does not exist.
	deleted = "(deleted)"
)

// fixture is a private root directory with one of the real package managers.
type fixture struct {
	*testing.T
	machine
	format string
}

// eachFormat runs a test with dpkg and with rpm.
func eachFormat(t *testing.T, test func(fixture)) {
	for format, program := range map[string]string{"deb": "dpkg", "rpm": "rpm"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			need.Root(t) // the package managers run scripts in a chroot
			need.Program(t, program)

			f := fixture{T: t, machine: machine(t.TempDir()), format: format}
			f.write(dpkgDatabase+"/status", "")
			f.write(dpkgDatabase+"/info/format", "1\n")
			f.must(os.Mkdir(f.path(dpkgDatabase+"/updates"), 0o755))
			f.write("/tmp/.keep", "")
			for _, file := range regexp.MustCompile(`/\S+`).FindAllString("/bin/sh "+f.run("ldd", "/bin/sh"), -1) {
				f.must(copyInstalled(file, f.path(file)))
			}

			test(f)
		})
	}
}

func (f fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f fixture) run(program string, args ...string) string {
	f.Helper()
	out, err := output(command(f.Context(), program, args...))
	f.must(err)
	return strings.TrimSpace(out)
}

func (f fixture) write(file, text string) {
	f.Helper()
	if text == deleted {
		f.must(os.Remove(f.path(file)))
		return
	}
	f.must(os.MkdirAll(filepath.Dir(f.path(file)), 0o755))
	f.must(os.WriteFile(f.path(file), []byte(text), 0o755))
}

func (f fixture) expect(file, want string) {
	f.Helper()
	text, err := os.ReadFile(f.path(file))
	if errors.Is(err, fs.ErrNotExist) {
		text = []byte(deleted)
	}
	if got := string(text); got != want {
		f.Errorf("%s contains %q, want %q", file, got, want)
	}
}

func (f fixture) expectError(err error, text string) {
	f.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		f.Errorf("got error %v, want one with %q", err, text)
	}
}

func (f fixture) expectVersion(want string) {
	f.Helper()
	got, err := dpkg{f.machine}.field(f.Context(), "Version")
	if f.format == "rpm" {
		got, err = rpm{f.machine}.query(f.Context(), "%{VERSION}")
	}
	if err != nil || got != want {
		f.Errorf("got version %q, %v, want %q", got, err, want)
	}

	f.expect(binary, "binary "+want)
	f.expect("/script", want+" 1\n")
}

// spec describes a test package. Empty fields have the values of a good one.
type spec struct{ name, version, arch, body, preinstall string }

// build returns a package whose files and script contain its version.
func (f fixture) build(s spec) string {
	f.Helper()
	file := filepath.Join(f.TempDir(), "package")
	files := map[string]string{binary: "binary " + s.version + s.body, config: "default " + s.version, manual: "manual"}
	script := "#!/bin/sh\necho " + s.version + " $DROVER_NO_RESTART >/script\n"
	if s.name == "" {
		s.name = name
	}

	if f.format == "deb" {
		if s.arch == "" {
			s.arch = f.run("dpkg", "--print-architecture")
		}
		files["DEBIAN/control"] = "Package: " + s.name + "\nVersion: " + s.version + "\nArchitecture: " + s.arch +
			"\nMaintainer: test\nDescription: test\n second line\n"
		files["DEBIAN/conffiles"] = config + "\n"
		files["DEBIAN/preinst"] = "#!/bin/sh\n" + s.preinstall
		files["DEBIAN/postinst"] = script

		tree := fixture{T: f.T, machine: machine(f.TempDir())}
		for path, text := range files {
			tree.write(path, text)
		}
		f.run("dpkg-deb", "-Zgzip", "--build", tree.path("/"), file)
		return file
	}

	if s.arch == "" {
		s.arch = f.run("rpm", "--eval", "%{_arch}")
	}
	meta := rpmpack.RPMMetaData{Name: s.name, Version: s.version, Release: "1", Arch: s.arch, Epoch: rpmpack.NoEpoch}
	f.must(meta.Recommends.Set("restic >= 0.14"))
	pkg, err := rpmpack.NewRPM(meta)
	f.must(err)
	for path, text := range files {
		entry := rpmpack.RPMFile{Name: path, Body: []byte(text), Mode: 0o755, Owner: "root", Group: "root"}
		if path == config {
			entry.Type = rpmpack.ConfigFile | rpmpack.NoReplaceFile
		}
		pkg.AddFile(entry)
	}
	pkg.AddPrein(s.preinstall)
	pkg.AddPostin(script)

	var b bytes.Buffer
	f.must(pkg.Write(&b))
	f.must(os.WriteFile(file, b.Bytes(), 0o644))
	return file
}

// apply checks and installs a package file.
func (f fixture) apply(file string) {
	f.Helper()
	f.must(f.check(f.Context(), f.format, file))
	f.must(f.install(f.Context(), f.format, file))
}

func (f fixture) saved() string {
	f.Helper()
	file := filepath.Join(f.TempDir(), "saved")
	f.must(f.save(f.Context(), f.format, file))
	return file
}

func TestOwner(t *testing.T) {
	eachFormat(t, func(f fixture) {
		expect := func(file, want string) {
			f.Helper()
			if got, err := f.owner(f.Context(), f.path(file)); got != want || err != nil {
				f.Errorf("%s: got %q, %v, want %q", file, got, err, want)
			}
		}
		expect(binary, "")
		f.expectError(f.save(f.Context(), f.format, f.path("saved")), "drover package")

		f.apply(f.build(spec{version: "1"}))
		f.write("/usr/local/bin/drover", "another binary")
		f.must(os.Symlink("usr/bin", f.path("sbin")))

		expect(binary, f.format)
		expect("/sbin/drover", f.format)
		expect("/usr/local/bin/drover", "")
		expect("/missing", "")
	})
}

func TestOwnerWithoutPackageManager(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if got, err := Owner(t.Context(), binary); got != "" || err != nil {
		t.Errorf("got %q, %v, want no format and no error", got, err)
	}
}

func TestRollback(t *testing.T) {
	eachFormat(t, func(f fixture) {
		f.apply(f.build(spec{version: "1"}))
		f.write(manual, deleted)
		saved := f.saved()

		f.apply(f.build(spec{version: "2"}))
		f.expectVersion("2")
		f.expect(config, "default 2")

		f.apply(saved)
		f.expectVersion("1")
		f.expect(config, "default 1")
		if info, err := os.Stat(f.path(binary)); err != nil || info.Mode() != 0o755 {
			f.Errorf("got binary %v, %v, want mode 0755", info, err)
		}

		f.apply(f.build(spec{version: "1", body: " rebuilt"}))
		f.expect(binary, "binary 1 rebuilt")
		f.apply(saved)
		f.expectVersion("1")
	})
}

// TestEditedConfigIsKept edits the configuration before the package is saved, after it, or both. The last edit must
// survive two rollbacks and the upgrades after them.
func TestEditedConfigIsKept(t *testing.T) {
	for title, c := range map[string]struct{ before, after string }{
		"before":  {"mine", "mine"},
		"after":   {"default 1", "mine"},
		"both":    {"mine", "mine again"},
		"emptied": {"", ""},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			eachFormat(t, func(f fixture) {
				f.apply(f.build(spec{version: "1"}))
				f.write(config, c.before)
				saved, next := f.saved(), f.build(spec{version: "2"})
				f.apply(next)
				f.write(config, c.after)

				f.apply(saved)
				f.expect(config, c.after)

				for _, file := range []string{f.saved(), next, saved, next} {
					f.apply(file)
					f.expect(config, c.after)
				}
			})
		})
	}
}

func TestRemovalAfterRollbackKeepsEditedConfig(t *testing.T) {
	eachFormat(t, func(f fixture) {
		f.apply(f.build(spec{version: "1"}))
		f.write(config, "mine")
		f.apply(f.saved())

		if f.format == "deb" {
			f.run("dpkg", "--root="+f.path("/"), "--log="+f.path("dpkg.log"), "--remove", name)
		} else {
			f.run("rpm", "--root", f.path("/"), "--erase", name)
		}

		f.expect(config, "mine")
		if got, err := f.owner(f.Context(), f.path(binary)); got != "" || err != nil {
			f.Errorf("got owner %q, %v, want none", got, err)
		}
	})
}

func TestCheck(t *testing.T) {
	eachFormat(t, func(f fixture) {
		f.apply(f.build(spec{version: "1"}))
		check := func(file string) error { return f.check(f.Context(), f.format, file) }
		good := f.build(spec{version: "2"})
		f.must(check(good))

		f.expectError(check(f.build(spec{version: "2", name: "other"})), `named "other"`)
		f.expectError(check(f.build(spec{version: "2", arch: "s390x"})), "is for s390x")
		f.expectError(check(f.path("missing")), "No such file")
		f.expectError(f.check(f.Context(), "apk", good), "unknown package format")

		intact, err := os.ReadFile(good)
		f.must(err)
		corrupt := bytes.Clone(intact)
		corrupt[len(corrupt)-40] ^= 0xff
		for _, text := range []string{string(intact[:len(intact)-30]), string(corrupt), good + "\n", ""} {
			f.write("damaged", text)
			f.expectError(check(f.path("damaged")), "exit status")
		}

		if f.format == "deb" {
			hold := command(f.Context(), "dpkg", "--root="+f.path("/"), "--set-selections")
			hold.Stdin = strings.NewReader("drover hold\n")
			f.must(hold.Run())
		} else {
			f.write("/etc/dnf/plugins/versionlock.list", "drover-tools-0:1-1.*\n")
			f.must(check(good))
			f.write("/etc/dnf/plugins/versionlock.list", "# Added lock\ndrover-0:1-1.*\n")
		}
		f.expectError(check(good), "on hold")
		f.expectVersion("1")
	})
}

func TestInstallReportsOutput(t *testing.T) {
	eachFormat(t, func(f fixture) {
		file := f.build(spec{version: "1", preinstall: "echo the script failed >&2; exit 1"})
		err := f.install(f.Context(), f.format, file)

		f.expectError(err, "the script failed")
		if _, ok := errors.AsType[*exec.ExitError](err); !ok {
			f.Errorf("got %v, want an exit status", err)
		}
	})
}

func TestInstallWaitsForLock(t *testing.T) {
	eachFormat(t, func(f fixture) {
		f.apply(f.build(spec{version: "1"}))
		next := f.build(spec{version: "2"})

		tool, err := f.tool(f.format)
		f.must(err)
		locks, err := tool.locks(f.Context())
		f.must(err)
		lock, err := os.OpenFile(locks[0], os.O_RDWR, 0)
		f.must(err)
		defer lock.Close()
		f.must(unix.FcntlFlock(lock.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: syscall.F_WRLCK}))

		done := make(chan error)
		go func() { done <- f.install(f.Context(), f.format, next) }()

		ctx, cancel := context.WithTimeout(f.Context(), 2*lockInterval)
		defer cancel()
		if err := awaitUnlocked(ctx, locks); !errors.Is(err, context.DeadlineExceeded) {
			f.Errorf("got %v, want a timeout", err)
		}
		f.expectVersion("1")

		f.must(lock.Close())
		f.must(<-done)
		f.expectVersion("2")
	})
}
