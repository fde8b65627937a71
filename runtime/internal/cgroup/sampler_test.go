package cgroup

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
)

// runInCgroup starts a process in a new cgroup, and returns its ID and a function that removes both.
func runInCgroup(t *testing.T, dir string) (pid string, remove func()) {
	t.Helper()
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Skipf("cannot create a cgroup: %v", err)
	}
	cmd := exec.CommandContext(t.Context(), "sleep", "60")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pid = strconv.Itoa(cmd.Process.Pid)
	if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(pid), 0); err != nil {
		t.Error(err)
	}
	return pid, func() {
		err := cmd.Process.Kill()
		_ = cmd.Wait() // reports the signal
		if err := errors.Join(err, os.Remove(dir)); err != nil {
			t.Error(err)
		}
	}
}

func TestSamplerFollowsARestartedTask(t *testing.T) {
	const root = "/sys/fs/cgroup"
	path := "drover-sampler-" + strconv.Itoa(os.Getpid())
	dir := filepath.Join(root, path)
	if _, err := os.Stat(filepath.Join(root, "cgroup.controllers")); err != nil {
		dir = filepath.Join(root, "memory", path)
	}
	var s Sampler
	defer s.Close()
	for run := range 2 {
		want, remove := runInCgroup(t, dir)
		for range 2 {
			if _, pid := s.Sample(root, path); pid != want {
				t.Errorf("run %d: process %q, want %s", run, pid, want)
			}
		}
		remove()
	}
	if _, pid := s.Sample(root, path); pid != "" {
		t.Errorf("process %q in a removed cgroup", pid)
	}
}

func TestSamplerClosesUnusedFiles(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("cgroup.controllers", "")
	write("cgroup.procs", "7\n8\n")
	var s Sampler
	for _, want := range []uint64{100, 20} {
		write("pids.current", strconv.FormatUint(want, 10))
		if u, pid := s.Sample(root, "."); pid != "7" || u.Pids != want {
			t.Errorf("process %q and %d processes, want 7 and %d", pid, u.Pids, want)
		}
		s.CloseUnused()
		if len(s.cgroups) != 1 {
			t.Error("a sampled cgroup was closed")
		}
	}
	s.CloseUnused()
	if len(s.cgroups) != 0 {
		t.Error("an unused cgroup is still open")
	}
}
