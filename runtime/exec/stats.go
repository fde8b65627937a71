package exec

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/runtime"
)

var _ runtime.StatsReader = (*Driver)(nil)

// Stats returns the task's resource usage from its cgroup or, without cgroups, from its processes.
func (d *Driver) Stats(_ context.Context, id runtime.TaskID) (runtime.Usage, error) {
	name, err := taskName(id)
	if err != nil {
		return runtime.Usage{}, fmt.Errorf("read stats: %w", err)
	}
	t, err := d.load(name)
	if err != nil {
		return runtime.Usage{}, fmt.Errorf("read stats of task %s: %w", name, err)
	}
	init := t.process()
	if init == nil {
		return runtime.Usage{}, fmt.Errorf("read stats of task %s: the task has exited: %w", name, runtime.ErrNotFound)
	}
	defer init.close()
	var u runtime.Usage
	switch {
	case t.rec.Cgroup == "" || d.groups.version == CgroupsNone:
		return processUsage(t.rec.PID), nil
	default:
		v2 := d.groups.version == CgroupsV2
		u = runtime.CgroupUsage(v2, func(controller string) string {
			return filepath.Join(d.groups.roots[controller], t.rec.Cgroup)
		})
	}
	if initThreadCount := threads(t.rec.PID); u.Pids > initThreadCount && d.groups.contains(t.rec.Cgroup, t.rec.PID) {
		u.Pids -= initThreadCount // earlier versions put the init process in the task's cgroup
	}
	return u, nil
}

// Processes implements runtime.ProcessLister. The init process adopts orphans, so all of them descend from it.
func (d *Driver) Processes(_ context.Context, id runtime.TaskID) ([]int, error) {
	name, err := taskName(id)
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	t, err := d.load(name)
	if err != nil {
		return nil, fmt.Errorf("list processes of task %s: %w", name, err)
	}

	init := t.process()
	if init == nil {
		return nil, fmt.Errorf("list processes of task %s: the task has exited: %w", name, runtime.ErrNotFound)
	}
	defer init.close()
	return proc.Descendants(t.rec.PID), nil
}

// threads counts a process's threads.
func threads(pid int) uint64 {
	entries, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // empty if the process has exited
	return uint64(len(entries))
}

// processUsage sums the usage of an init process's descendants, for tasks without a cgroup. Exited processes are not
// included.
func processUsage(init int) runtime.Usage {
	const tick = uint64(time.Second / 100) // USER_HZ, on every architecture that Go supports on Linux
	var u runtime.Usage
	for _, pid := range proc.Descendants(init) {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			continue
		}
		s := string(data)
		f := strings.Fields(s[strings.LastIndexByte(s, ')')+1:])
		if len(f) < 22 {
			continue
		}
		statField := func(field int) uint64 { // numbered as in proc(5)
			n, _ := strconv.ParseUint(f[field-3], 10, 64)
			return n
		}
		// including reaped children
		u.CPUNanos += (statField(14) + statField(15) + statField(16) + statField(17)) * tick
		u.MemoryRSS += statField(24) * uint64(os.Getpagesize())
		u.Pids += statField(20)
	}
	u.MemoryBytes = u.MemoryRSS
	return u
}
