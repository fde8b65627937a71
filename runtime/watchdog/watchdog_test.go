package watchdog

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == Command {
		os.Exit(Main(os.Args[2:]))
	}
	os.Exit(m.Run())
}

// rig is a Watchdog with the cgroup of an allocation named "a".
type rig struct {
	*Watchdog
	t    *testing.T
	task cgroup
}

// forEachVersion runs a test with each cgroup hierarchy that the machine has. A hybrid machine has both versions.
func forEachVersion(t *testing.T, test func(t *testing.T, r rig)) {
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		t.Run(filepath.Base(mount), func(t *testing.T) {
			w, err := Open(Config{Dir: filepath.Join(t.TempDir(), "leases"), Cgroups: mount,
				Parent: fmt.Sprint("/drover-watchdog-test-", os.Getpid()), StopAfter: time.Hour,
				KillAfter: 2 * time.Hour})
			if err != nil {
				t.Skip(err)
			}
			r := rig{w, t, w.parent.child("a").child("task")}
			if err := errors.Join(os.MkdirAll(r.task.Dir, 0o755), os.MkdirAll(r.task.Pids, 0o755)); err != nil {
				t.Skip(err)
			}
			t.Cleanup(r.close)
			test(t, r)
		})
	}
}

func (r rig) close() {
	waitfor.Until(r.t, "the task is gone", func() bool { r.task.kill(); return r.task.empty() })
	if err := r.Set(nil); err != nil {
		r.t.Error(err)
	}
	waitfor.Until(r.t, "the watchdog has exited", func() bool { return r.pid() == 0 })
	for _, c := range []cgroup{r.task, r.parent.child("a"), r.parent} {
		waitfor.Until(r.t, c.Dir+" is removed", func() bool {
			return !errors.Is(errors.Join(unix.Rmdir(c.Dir), unix.Rmdir(c.Pids)), unix.EBUSY)
		})
	}
}

// pid returns the watchdog's process ID, or 0.
func (r rig) pid() int {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		if args, _ := os.ReadFile(file); strings.Contains(string(args), Command+"\x00"+r.cfg.Dir+"\x00") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			return pid
		}
	}
	return 0
}

// run starts a task that keeps forking and survives SIGTERM. The result reports whether it has received that signal.
func (r rig) run() (signaled func() bool) {
	dir := r.t.TempDir()
	cmd := exec.Command("sh", "-c", `trap ': > term' TERM; echo $$ > $0/cgroup.procs; echo $$ > $1/cgroup.procs
		: > ready; while :; do sleep 0.05 & wait; done`, r.task.Dir, r.task.Pids)
	cmd.Dir = dir
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	exists := func(name string) func() bool {
		return func() bool { _, err := os.Stat(filepath.Join(dir, name)); return err == nil }
	}
	waitfor.Until(r.t, "the task has started", exists("ready"))
	return exists("term")
}

// renew sets the lease as if it had been renewed the given time ago.
func (r rig) renew(ago time.Duration) {
	r.t.Helper()
	if err := r.Set(map[string]time.Duration{"a": Now() - ago}); err != nil {
		r.t.Fatal(err)
	}
}

func TestSignalsThenKills(t *testing.T) {
	forEachVersion(t, func(t *testing.T, r rig) {
		r.renew(0)
		signaled := r.run()
		if signaled() {
			t.Fatal("the task was signaled while its lease was valid")
		}
		r.renew(time.Hour)
		waitfor.Until(t, "the task is signaled", signaled)
		if r.task.empty() {
			t.Fatal("the task was killed before the second deadline")
		}
		r.renew(2 * time.Hour)
		waitfor.Until(t, "the task is killed", r.task.empty)
	})
}

func TestLeaseOutlivesAgentAndFile(t *testing.T) {
	forEachVersion(t, func(t *testing.T, r rig) {
		r.run()
		r.renew(2*time.Hour - time.Second)
		next, err := Open(r.cfg)
		if err != nil || next.Leases()["a"] != r.Leases()["a"] {
			t.Fatalf("the next agent has leases %v (%v), want %v", next.Leases(), err, r.Leases())
		}
		if err := errors.Join(next.Set(nil), os.RemoveAll(r.cfg.Dir)); err != nil {
			t.Fatal(err)
		}
		waitfor.Until(t, "the task is killed", r.task.empty)
	})
}

func TestCheckRestartsProcess(t *testing.T) {
	forEachVersion(t, func(t *testing.T, r rig) {
		r.renew(0)
		first := r.pid()
		r.renew(0)
		if first == 0 || r.pid() != first {
			t.Fatalf("the watchdog is process %d after a renewal, and was %d", r.pid(), first)
		}
		if err := unix.Kill(first, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		waitfor.Until(t, "the watchdog is restarted", func() bool {
			return r.Check() == nil && r.pid() != 0 && r.pid() != first
		})
	})
}

// A system shutdown waits for every process, so the watchdog must not linger after SIGTERM.
func TestSIGTERMEndsTheWaitForExpiredLeases(t *testing.T) {
	w := Watchdog{cfg: Config{Dir: t.TempDir()}}
	e := enforcer{dir: w.cfg.Dir, signaled: map[string]time.Duration{}, term: make(chan os.Signal, 1)}
	empty := cgroup{Dir: t.TempDir()}
	for _, step := range []struct {
		name          string
		killIn        time.Duration
		term, running bool
	}{
		{"expired", 0, false, true},
		{"valid, after SIGTERM", time.Hour, true, true},
		{"expired, changed since SIGTERM", 0, false, true},
		{"expired, after SIGTERM", 0, true, false},
	} {
		at := Now() + step.killIn
		if err := w.write(leases{"a": {Cgroup: empty, StopAt: at, KillAt: at}}); err != nil {
			t.Fatal(err)
		}
		if step.term {
			e.term <- unix.SIGTERM
		}
		if _, running := e.enforce(); running != step.running {
			t.Errorf("%s: keeps running = %v, want %v", step.name, running, step.running)
		}
	}
}
