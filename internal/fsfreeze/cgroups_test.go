package fsfreeze

import (
	"crypto/rand"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// dyingCaller is the first argument of a process that is killed while a cgroup is frozen.
const dyingCaller = "dying-caller"

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) > 1 && os.Args[1] == Command:
		os.Exit(Main(os.Args[2:]))
	case len(os.Args) > 1 && os.Args[1] == dyingCaller:
		die := func() error { return syscall.Kill(os.Getpid(), syscall.SIGKILL) }
		_ = Cgroups(os.Args[2], os.Args[3:], time.Hour, die)
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// writer is a process in a new cgroup that keeps appending to a file.
type writer struct {
	cgroup
	t    *testing.T
	file string
}

func startWriter(t *testing.T, mount string, controllers ...string) *writer {
	w := &writer{cgroup{mount, "drover-test-" + rand.Text()}, t, filepath.Join(t.TempDir(), "out")}
	for _, controller := range controllers {
		task := filepath.Join(w.dir(controller), "task")
		if err := os.MkdirAll(task, 0o755); err != nil {
			t.Skip("needs writable cgroups: ", err)
		}
		t.Cleanup(func() { _, _ = syscall.Rmdir(task), syscall.Rmdir(w.dir(controller)) })
	}

	cmd := exec.Command("sh", "-c", `while :; do echo >>"$0"; done`, w.file)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _, _ = ThawCgroup(mount, w.path), cmd.Process.Kill(), cmd.Wait() })

	for _, controller := range controllers {
		if err := move([]string{strconv.Itoa(cmd.Process.Pid)}, filepath.Join(w.dir(controller), "task")); err != nil {
			t.Fatal(err)
		}
	}
	w.awaitWrite()
	return w
}

func (w *writer) size() int64 {
	info, err := os.Stat(w.file)
	if err != nil {
		return 0
	}
	return info.Size()
}

func (w *writer) awaitWrite() {
	w.t.Helper()
	before := w.size()
	waitfor.Until(w.t, "a write", func() bool { return w.size() > before })
}

func TestCgroups(t *testing.T) {
	need.Root(t)
	const root = "/sys/fs/cgroup"

	for name, c := range map[string]struct {
		mount       string
		controllers []string
	}{
		"v2":           {root, []string{""}},
		"hybrid v2":    {root + "/unified", []string{""}},
		"v1 container": {root, []string{"memory", "freezer"}},
		"v1 exec task": {root, []string{"memory"}},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := os.Stat(filepath.Join(c.mount, c.controllers[0], "cgroup.procs")); err != nil {
				t.Skip("needs this version of cgroups")
			}
			w := startWriter(t, c.mount, c.controllers...)
			paths := []string{w.path}

			err := Cgroups(c.mount, append(paths, "drover-test-removed"), time.Minute, func() error {
				before := w.size()
				if err := pause.For(t.Context(), 100*time.Millisecond); err != nil || w.size() == before {
					return err
				}
				return errors.New("the process has written while it was frozen")
			})
			if _, annexErr := os.Stat(w.annex()); err != nil || annexErr == nil {
				t.Errorf("got error %v; the annex remains: %t", err, annexErr == nil)
			}
			w.awaitWrite()

			hang := func() error { w.awaitWrite(); return nil }
			if Cgroups(c.mount, paths, 200*time.Millisecond, hang) == nil {
				t.Error("exceeding the limit is no error")
			}

			if exec.Command("/proc/self/exe", dyingCaller, c.mount, w.path).Run() == nil {
				t.Error("the caller was not killed")
			}
			w.awaitWrite()
		})
	}
}
