package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// MemoryLimit is a cgroup that limits the memory of a machine.
type MemoryLimit struct {
	dir    string
	events string // the file that counts OOM kills
}

// LimitMemory limits the processes that the machine starts from now on. Remove the limit after they have exited.
func (m *Machine) LimitMemory(bytes int) (*MemoryLimit, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	parent, limitFile, events := "/sys/fs/cgroup", "memory.max", "memory.events"
	if v1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); v1 != nil {
		parent, limitFile, events = "/sys/fs/cgroup/memory"+string(v1[1]), "memory.limit_in_bytes", "memory.oom_control"
	}

	dir, err := os.MkdirTemp(parent, "drover-testbed-")
	if err != nil {
		return nil, fmt.Errorf("create a memory cgroup: %w", err)
	}
	write := func(file string, n int) error {
		return os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(n)), 0)
	}
	if err := errors.Join(write(limitFile, bytes), write("cgroup.procs", m.InitPID())); err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	return &MemoryLimit{dir, events}, nil
}

// Check returns an error if the kernel has killed a process for lack of memory.
func (l *MemoryLimit) Check() error {
	text, err := os.ReadFile(filepath.Join(l.dir, l.events))
	if err == nil && !strings.Contains(string(text), "oom_kill 0\n") {
		return errors.New("the machine ran out of memory")
	}
	return err
}

// Remove deletes the cgroup.
func (l *MemoryLimit) Remove() error { return os.Remove(l.dir) }
