package containerd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
)

// cdiFile describes two cards. Its hooks save their environment.
const cdiFile = `cdiVersion: 0.7.0
kind: acme.com/gpu
containerEdits:
  env: [ACME_DRIVER=1.2]
  additionalGids: [4444]
  mounts: [{hostPath: %[1]s/libacme.so, containerPath: /usr/lib/libacme.so, options: [ro, nosuid, nodev, bind]}]
  hooks:
  - {hookName: createContainer, path: /bin/sh, args: [sh, -c, "env >%[1]s/created"]}
  - {hookName: poststop, path: /bin/sh, args: [sh, -c, "env >%[1]s/stopped"]}
devices:
- {name: a, containerEdits: {deviceNodes: [{path: /dev/acme0, hostPath: %[1]s/card}]}}
- {name: b, containerEdits: {deviceNodes: [{path: /dev/acme1, hostPath: %[1]s/card}]}}
`

func TestCDI(t *testing.T) { withBothDaemons(t, testCDI) }

func testCDI(t *testing.T, h *host) {
	d, dir := h.driver(t, "n-cdi"), t.TempDir()
	d.cdiDirs = []string{dir}
	const nullDevice = 1<<8 | 3
	if err := errors.Join(
		os.WriteFile(filepath.Join(dir, "acme.yaml"), fmt.Appendf(nil, cdiFile, dir), 0o600),
		os.WriteFile(filepath.Join(dir, "libacme.so"), []byte("the library"), 0o644),
		unix.Mknod(filepath.Join(dir, "card"), unix.S_IFCHR|0o600, nullDevice),
	); err != nil {
		t.Fatal(err)
	}
	task := func(args ...string) runtime.TaskSpec {
		spec := h.task(t, d, args...)
		spec.User, spec.Config["readonly_rootfs"] = "1000:1000", true
		spec.Env = map[string]string{"OF_THE_JOB": "1"}
		spec.DeviceInstances = []runtime.DeviceInstance{
			{Vendor: "acme", Type: "gpu", ID: "a", Assigned: true}, {Vendor: "acme", Type: "gpu", ID: "b"},
		}
		return spec
	}

	for _, c := range []struct {
		args         []string
		secret, fail bool
		want         string
	}{
		{args: []string{"cat", "/usr/lib/libacme.so"}, want: "the library"},
		{args: []string{"cat", "/proc/self/environ"}, want: "ACME_DRIVER=1.2", secret: true},
		{args: []string{"cat", "/proc/self/status"}, want: "4444"},
		{args: []string{"cat", "/dev/acme0"}},
		{args: []string{"cat", "/dev/acme1"}, want: "no such file", fail: true},
	} {
		spec := task(c.args...)
		spec.Secret = c.secret
		exit, out := run(t, d, spec)
		if out += read(t, spec.Stderr); (exit.Code != 0) != c.fail || !strings.Contains(out, c.want) {
			t.Errorf("%s: exit code %d and output %q, want %q", c.args, exit.Code, out, c.want)
		}
		h.remove(t, d, spec.ID)
	}

	for _, hook := range []string{"created", "stopped"} {
		if env := read(t, filepath.Join(dir, hook)); strings.Contains(env, "OF_THE_JOB") {
			t.Errorf("the hook %q got the job's environment: %s", hook, env)
		}
	}

	if err := os.WriteFile(filepath.Join(dir, "acme.yaml"), []byte("kind: ["), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := d.Start(t.Context(), task("sleep")); !strings.Contains(fmt.Sprint(err), "acme.yaml is invalid") {
		t.Errorf("start with an invalid file: %v", err)
	}
}
