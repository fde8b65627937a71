package dist

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/need"
)

// installer is a machine for install.sh. Its path has only basic tools and fakes, which record their calls.
type installer struct {
	*host
	release string
}

// fakeDrover is the binary of the test's release.
const fakeDrover = `#!/bin/sh
[ "$1" != --version ] || exec echo Drover 1.2.3
printf '[%s]' drover "$@" >>"$INSTALL_TEST_ROOT/calls"
`

// newInstaller returns a Linux machine with the given package manager, on which the user is root.
func newInstaller(t *testing.T, manager string) installer {
	t.Helper()
	h := &host{t: t, root: t.TempDir(), bin: t.TempDir(), env: os.Environ()}
	m := installer{host: h, release: t.TempDir()}

	const tools = "cat chmod cmp cp curl dirname echo grep gzip mkdir mktemp mv rm sed sha256sum tar"
	for _, tool := range strings.Fields(tools) {
		if err := os.Symlink(need.Program(t, tool), filepath.Join(h.bin, tool)); err != nil {
			t.Fatal(err)
		}
	}
	m.fake("id", "echo 0")
	m.fake("uname", `[ $1 = -s ] && echo Linux || echo x86_64`)
	m.fake("update-ca-certificates", "")
	m.fake("mkfs.ext4", "")
	if manager != "" {
		m.fakeManager(manager, "")
	}

	h.run("mkdir", "-p", h.path("usr/bin"), h.path("tmp"))
	h.write(h.path("calls"), "")
	h.write(h.path("drover"), fakeDrover)
	h.run("sh", "-ec", `cp install.sh $1; cd $1
		for p in linux_amd64 darwin_arm64; do tar -C $2 -czf drover_1.2.3+4_$p.tar.gz drover; done
		for f in deb rpm; do cp $2/drover drover_1.2.3+4_linux_amd64.$f; done
		sha256sum * >SHA256SUMS`, "sh", m.release, h.root)

	return m
}

func (m installer) fake(name, script string) {
	m.t.Helper()
	m.write(filepath.Join(m.bin, name), "#!/bin/sh\n"+script+"\n")
}

// fakeManager installs a package manager that records its arguments except options, and lacks one package.
func (m installer) fakeManager(name, lacks string) {
	m.t.Helper()
	m.fake(name, `call=${0##*/} status=0
		for a; do
			case $a in -q | -qp) [ "$call" != rpm ] || exec echo $a ;; -* | *::*) ;; *) call="$call ${a##*/}" ;; esac
			case $a in *.deb | *.rpm) cp $a $INSTALL_TEST_ROOT/usr/bin/drover; chmod +x $INSTALL_TEST_ROOT/usr/bin/* ;; esac
			[ $a != "`+lacks+`" ] || status=1
		done
		echo $call >>$INSTALL_TEST_ROOT/calls; exit $status`)
}

// shell runs sh with the given input and arguments, and returns its output and exit code.
func (m installer) shell(input string, args ...string) (string, int) {
	m.t.Helper()
	cmd := exec.Command("/bin/sh", args...)
	cmd.Env = []string{"PATH=" + m.bin, "INSTALL_TEST_ROOT=" + m.root, "TMPDIR=" + m.path("tmp")}
	cmd.Stdin = strings.NewReader(input)

	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		m.t.Fatal(err)
	}
	if left, _ := os.ReadDir(m.path("tmp")); len(left) > 0 {
		m.t.Errorf("temporary files are left: %v", left)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// install runs the release's script, and checks its exit code and a part of its output.
func (m installer) install(code int, message string, args ...string) {
	m.t.Helper()
	out, got := m.shell("", append([]string{filepath.Join(m.release, "install.sh")}, args...)...)
	if got != code || !strings.Contains(out, message) {
		m.t.Errorf("%q: got exit code %d, want %d and %q:\n%s", args, got, code, message, out)
	}
}

// expectCalls checks the calls of the fakes since the last check.
func (m installer) expectCalls(calls ...string) {
	m.t.Helper()
	m.expect("cat "+m.path("calls"), strings.Join(calls, "\n"))
	m.write(m.path("calls"), "")
}

func TestInstallFromURL(t *testing.T) {
	m := newInstaller(t, "apt-get")
	server := httptest.NewServer(http.FileServer(http.Dir(m.release)))
	defer server.Close()

	script := m.read("install.sh")
	out, code := m.shell(script, "-s", "--", "--from", server.URL+"/", "join", "--meta", "a=b c", "--from")
	if code != 0 {
		t.Fatalf("got exit code %d:\n%s", code, out)
	}
	m.expectCalls("apt-get update", "apt-get install runc xfsprogs restic apparmor",
		"apt-get install drover_1.2.3+4_linux_amd64.deb", "[drover][join][--meta][a=b c][--from]")

	m.install(1, "cannot download "+server.URL+"/v9/SHA256SUMS", "--from="+server.URL+"/v9")
	m.expectCalls()
}

func TestInstallWithMissingPrerequisite(t *testing.T) {
	m := newInstaller(t, "")
	m.fakeManager("rpm", "")

	m.fakeManager("dnf", "runc")
	m.install(1, "cannot install runc")
	m.expectCalls("dnf install runc xfsprogs restic", "dnf install runc")

	m.fakeManager("dnf", "restic")
	m.fake("runc", "")
	m.install(0, "Warning: cannot install restic")
	m.expectCalls("dnf install xfsprogs restic", "dnf install xfsprogs", "dnf install restic",
		"rpm drover_1.2.3+4_linux_amd64.rpm")
}

// TestInstallKeepsKindOfInstallation checks that a machine never gets both a package and a binary that hides it.
func TestInstallKeepsKindOfInstallation(t *testing.T) {
	m := newInstaller(t, "apt-get")
	m.fakeManager("systemctl", "")
	binary := m.path("usr/local/bin/drover")
	m.run("install", "-D", "/dev/null", binary)
	m.run("mkdir", "-p", m.path("etc/systemd/system"))
	m.write(m.path("etc/systemd/system/drover.service"), "ExecStart="+binary+" up\n")

	m.install(0, "Installed Drover 1.2.3 as "+binary, "--no-prerequisites")
	m.expectCalls("systemctl try-restart drover.service")
	m.install(0, "Installed", "--no-prerequisites")
	m.expectCalls()

	m.run("install", "-D", "/dev/null", m.path("usr/lib/systemd/system/drover.service"))
	m.install(1, "the drover package is installed", "--binary")
}

func TestInstallClient(t *testing.T) {
	m := newInstaller(t, "apt-get")
	m.fake("id", "echo 501")
	m.install(1, "needs root")
	m.install(0, "drover login", "--client", "--bin-dir", m.path("my bin"))
	m.install(1, "cannot write to", "--client", "--bin-dir", m.path("calls/bin"))

	m.fake("uname", `[ $1 = -s ] && echo Darwin || echo arm64`)
	m.install(2, "needs Linux", "up")
	m.install(0, "darwin_arm64.tar.gz")

	m.expectCalls()
	m.expect("cd "+m.root+"; cmp drover 'my bin/drover'; cmp drover usr/local/bin/drover", "")
	m.expect("ls -A "+m.path("usr/local/bin"), "drover")
}

// TestInstallRefuses checks that a bad release or command line changes nothing.
func TestInstallRefuses(t *testing.T) {
	for _, c := range []struct {
		prepare, args string
		code          int
		message       string
	}{
		{"truncate -s 10 *.deb", "up", 1, "is damaged"},
		{"echo >>*linux*.tar.gz", "--binary", 1, "is damaged"},
		{"rm *.deb", "", 1, "has no file drover_1.2.3+4_linux_amd64.deb"},
		{"echo '<html>' >SHA256SUMS", "", 1, "lists no tar.gz file for linux/amd64"},
		{"cp *.deb drover_2.0.0_linux_amd64.deb; sha256sum *.deb >SHA256SUMS", "", 1, "lists several deb files"},
		{"rm SHA256SUMS", "", 2, "pass the directory or URL of a release"},
		{"", "--from /missing", 1, "has no file SHA256SUMS"},
		{"", "--from", 2, "--from needs a value"},
		{"", "--token=secret join", 2, "unknown flag --token;"},
		{"", "./release", 2, "unexpected argument"},
	} {
		m := newInstaller(t, "apt-get")
		m.expect("cd "+m.release+"; "+c.prepare, "")

		m.install(c.code, c.message, strings.Fields(c.args)...)
		m.expectCalls()
		m.expect("find "+m.path("usr")+" -type f", "")
	}
}

func TestTruncatedInstallerDoesNothing(t *testing.T) {
	m := newInstaller(t, "apt-get")
	script := strings.TrimSpace(m.read("install.sh"))

	for size := len(script) - 1; size > strings.Index(script, "{"); size -= 1 + (len(script)-size)/4 {
		if out, code := m.shell(script[:size], "-s", "--", "--from", m.release); code == 0 {
			t.Errorf("the first %d bytes ran:\n%s", size, out)
		}
	}
	m.expectCalls()
}
