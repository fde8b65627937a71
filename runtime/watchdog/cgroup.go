package watchdog

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// cgroup is the cgroup of an allocation. Those of its tasks are below it.
type cgroup struct {
	Dir  string // in the v2 hierarchy, or in the memory hierarchy of v1
	Pids string // in the v2 hierarchy, or in the pids hierarchy of v1
}

// findCgroup returns the cgroup at path below a cgroup mount.
func findCgroup(mount, path string) (cgroup, error) {
	dir, pids := mount, mount
	if !isV2(mount) {
		dir, pids = filepath.Join(mount, "memory"), filepath.Join(mount, "pids")
	}
	if err := unix.Access(filepath.Join(dir, "cgroup.procs"), unix.W_OK); err != nil {
		return cgroup{}, fmt.Errorf("the cgroups in %s are not writable: %w", dir, err)
	}
	return cgroup{Dir: filepath.Join(dir, path), Pids: filepath.Join(pids, path)}, nil
}

func isV2(mount string) bool {
	_, err := os.Stat(filepath.Join(mount, "cgroup.controllers"))
	return err == nil
}

func (c cgroup) child(name string) cgroup {
	return cgroup{Dir: filepath.Join(c.Dir, name), Pids: filepath.Join(c.Pids, name)}
}

// processes lists the processes in the cgroup and its descendants.
func (c cgroup) processes() (pids []int) {
	// Errors are ignored, because cgroups disappear with their tasks.
	_ = filepath.WalkDir(c.Dir, func(dir string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			data, _ := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
			for _, field := range strings.Fields(string(data)) {
				if pid, _ := strconv.Atoi(field); pid > 0 { // 0 is a process in another PID namespace
					pids = append(pids, pid)
				}
			}
		}
		return nil
	})
	return pids
}

func (c cgroup) empty() bool { return len(c.processes()) == 0 }

func (c cgroup) signal(sig unix.Signal) {
	for _, pid := range c.processes() {
		_ = unix.Kill(pid, sig) // it may have exited
	}
}

// kill kills all processes. With cgroup v1, and before Linux 5.14, it first forbids the tasks to fork. Drivers create
// a task's cgroup anew for each run, which lifts that limit.
func (c cgroup) kill() {
	if c.empty() || writeKernelFile(filepath.Join(c.Dir, "cgroup.kill"), "1") == nil {
		return
	}
	tasks, _ := os.ReadDir(c.Pids) // the controller is optional
	for _, t := range tasks {
		if t.IsDir() {
			_ = writeKernelFile(filepath.Join(c.Pids, t.Name(), "pids.max"), "0")
		}
	}
	c.signal(unix.SIGKILL)
}

// writeKernelFile writes to an existing file in /proc or the cgroup file system.
func writeKernelFile(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(text)
	return err
}
