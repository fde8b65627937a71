package watchdog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// noProcess is above the kernel's limit for process IDs, so signals to it have no effect.
const noProcess = "2147483647"

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// onPlainFiles returns a Watchdog whose cgroups are ordinary directories, and the cgroup of the running allocation "a".
// The test holds the lock of the watchdog process, so none is started.
func onPlainFiles(t *testing.T) (*Watchdog, cgroup) {
	root := t.TempDir()
	w := &Watchdog{parent: cgroup{Dir: root, Pids: root},
		cfg: Config{Dir: t.TempDir(), StopAfter: time.Hour, KillAfter: 2 * time.Hour}}
	lock, err := os.Open(w.cfg.Dir)
	must(t, err, unix.Flock(int(lock.Fd()), unix.LOCK_EX))
	t.Cleanup(func() { must(t, lock.Close()) })

	c := w.parent.child("a")
	must(t, os.MkdirAll(c.Dir+"/task", 0o700), os.WriteFile(c.Dir+"/task/cgroup.procs", []byte(noProcess), 0o600),
		os.WriteFile(c.Dir+"/cgroup.kill", nil, 0o600))
	return w, c
}

func wasKilled(c cgroup) bool {
	data, _ := os.ReadFile(c.Dir + "/cgroup.kill")
	return string(data) == "1"
}

func TestOmittedLeaseStaysWhileItHasProcesses(t *testing.T) {
	w, _ := onPlainFiles(t)
	must(t, w.Set(map[string]time.Duration{"a": 1, "exited": 1}), w.Set(nil))

	if stored, err := readLeases(w.cfg.Dir); len(stored) != 1 || stored["a"].Renewed != 1 {
		t.Errorf("the file has %v (%v), want only the lease of a", stored, err)
	}
}

func TestRenewalFailsUnlessItIsStored(t *testing.T) {
	w, _ := onPlainFiles(t)
	must(t, w.Set(map[string]time.Duration{"a": 1}), os.Mkdir(filepath.Join(w.cfg.Dir, leasesFile+".tmp"), 0o700))

	if err := w.Set(map[string]time.Duration{"a": 2}); err == nil || w.Leases()["a"] != 1 {
		t.Errorf("got %v, and the leases %v", err, w.Leases())
	}
}

func TestAgentKillsIfTheWatchdogDoesNot(t *testing.T) {
	for age, want := range map[time.Duration]bool{0: false, time.Hour: false, 2 * time.Hour: true} {
		w, c := onPlainFiles(t)
		must(t, w.Set(map[string]time.Duration{"a": Now() - age}), w.Check())
		if got := wasKilled(c); got != want {
			t.Errorf("%s after the renewal: killed = %t, want %t", age, got, want)
		}
	}
}

func TestEnforcerStaysUntilProcessesHaveExited(t *testing.T) {
	w, c := onPlainFiles(t)
	longAgo := Now() - 2*abandonAfter
	e := enforcer{dir: w.cfg.Dir, leases: leases{"a": {Cgroup: c, StopAt: longAgo, KillAt: longAgo}}}

	if _, active := e.enforce(); !active || !wasKilled(c) {
		t.Errorf("active = %t, killed = %t", active, wasKilled(c))
	}
}

func TestKillWithoutKillFileForbidsForks(t *testing.T) {
	_, c := onPlainFiles(t)
	must(t, os.Remove(c.Dir+"/cgroup.kill"), os.WriteFile(c.Pids+"/task/pids.max", nil, 0o600))

	c.kill()
	if got, err := os.ReadFile(c.Pids + "/task/pids.max"); string(got) != "0" {
		t.Errorf("pids.max is %q (%v)", got, err)
	}
}

// A signal to process 0 would go to the sender's own process group.
func TestProcessesOfOtherNamespacesAreNotListed(t *testing.T) {
	_, c := onPlainFiles(t)
	must(t, os.WriteFile(c.Dir+"/cgroup.procs", []byte("0\n"), 0o600))

	if got := c.processes(); len(got) != 1 {
		t.Errorf("got %v", got)
	}
}

func TestOpenRequiresCgroups(t *testing.T) {
	if _, err := Open(Config{Dir: t.TempDir(), Cgroups: t.TempDir()}); err == nil {
		t.Error("opened a watchdog that cannot kill anything")
	}
}
