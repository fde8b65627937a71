package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/runtime/internal/cgroup"
	"github.com/drover-io/drover/state"
)

// Cpusets pins cgroups to CPU cores with the kernel's cpuset controller.
type Cpusets struct {
	sets cgroup.Cpusets
}

// OpenCpusets finds the cpuset controller below the cgroup mount, usually "/sys/fs/cgroup", and checks that it works.
// The error explains why this node cannot dedicate cores to tasks.
func OpenCpusets(mount string) (*Cpusets, error) {
	sets, err := cgroup.OpenCpusets(mount)
	if err != nil {
		return nil, err
	}
	return &Cpusets{sets: *sets}, nil
}

// Cores returns the cores that processes on this node may use, in ascending order.
func (c *Cpusets) Cores() []int { return c.sets.Cores }

// Pin restricts the cgroup at path ("/drover/<node>/<alloc>/<task>") to cores. It returns fs.ErrNotExist if the cgroup
// does not exist. With cgroup v2, child cgroups that the task created follow the change. With v1, the kernel refuses to
// remove a core that a child still uses.
func (c *Cpusets) Pin(path string, cores []int) error { return c.sets.Pin(path, cores) }

// FormatCores formats cores in the kernel's list format, such as "0-2,5".
func FormatCores(cores []int) string { return cgroup.FormatCores(cores) }

// ParseCores parses the kernel's list format, such as "0-2,5". The result is sorted and has no duplicates.
func ParseCores(text string) ([]int, error) { return cgroup.ParseCores(text) }

// CPUWeight converts CPU shares (1024 per core) to a cgroup v2 "cpu.weight" (100 per core). Unlike the formulas of the
// OCI runtimes, which also differ between versions, it preserves the ratios between the reservations of jobs.
func CPUWeight(shares int64) int64 { return cgroup.CPUWeight(shares) }

// AllocGroups configures the cgroups of allocations and their ancestors. Drivers create these cgroups together with
// those of the tasks and remove them with the last task. The kernel divides CPU and memory among siblings at each
// level, so a task's reservation only takes effect if it is also set on the parent cgroups.
type AllocGroups struct {
	groups cgroup.AllocGroups
}

// OpenAllocGroups returns the AllocGroups below the cgroup mount, usually "/sys/fs/cgroup".
func OpenAllocGroups(mount string) *AllocGroups {
	return &AllocGroups{groups: cgroup.OpenAllocGroups(mount)}
}

// Weigh sets the CPU weight of an allocation's cgroup ("/drover/<node>/<alloc>") to shares, at 1024 per core. With
// cgroup v2 it also protects the memory that the tasks have reserved. Zero shares means that the allocation has
// finished, which lowers the protection of its ancestors. Weigh returns fs.ErrNotExist if the cgroup does not exist.
func (g *AllocGroups) Weigh(path string, shares int64) error { return g.groups.Weigh(path, shares) }

// CgroupUsage returns the current and cumulative resource usage of a cgroup. at returns the cgroup's directory for a
// controller; cgroup v2 has a single directory, for the controller "". Values that cannot be read are 0.
func CgroupUsage(v2 bool, at func(controller string) string) Usage {
	return Usage(cgroup.ReadUsage(v2, at))
}

// updateCPUWeight sets the weight of the allocation's cgroup from its CPU reservation, or releases it once the
// allocation has finished.
func (a *alloc) updateCPUWeight() {
	rec := a.record()
	if a.r.cfg.Weigh == nil || a.r.cfg.Cgroup == "" || rec == nil || rec.Job == nil {
		return
	}
	shares := int64(0)
	if !rec.Ended {
		node := a.r.cfg.Node()
		shares = cpuShares(node, rec.group().ResourcesOn(&node.Resources).CPU)
	}
	err := a.r.cfg.Weigh(filepath.Join(a.r.cfg.Cgroup, a.id), shares)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the cgroup is removed with the last task
		a.log.Warn("cannot set the CPU weight of the allocation's cgroup; using the default weight", "error", err)
	}
}

const (
	// maxWorkingSetPercent is how much of a lower memory limit a task may be using when it gets that limit.
	maxWorkingSetPercent = 90
	// resizeRetryInterval is the time between attempts to resize a task, and resizeTimeout limits each attempt.
	resizeRetryInterval, resizeTimeout = 5 * time.Second, 5 * time.Second
)

// CheckMemoryLimit returns an error if limit, in bytes, is lower than a task's current limit and too close to its
// working set. Depending on the cgroup version, the kernel would refuse such a limit or kill the task.
func CheckMemoryLimit(u Usage, limit uint64) error {
	lowers := limit > 0 && (u.MemoryLimit == 0 || limit < u.MemoryLimit)
	if !lowers || u.MemoryBytes < limit/100*maxWorkingSetPercent {
		return nil
	}
	return fmt.Errorf("it uses %d MiB, which is not below %d%% of the new limit of %d MiB, so it keeps its limit of "+
		"%d MiB",
		u.MemoryBytes>>20, maxWorkingSetPercent, limit>>20, u.MemoryLimit>>20)
}

// sizeIndex returns the index of an allocation's last resize, or 0.
func sizeIndex(a *state.Alloc) uint64 {
	if !a.Whole() || a.Size == nil {
		return 0
	}
	return a.Size.Index
}

// applySizes writes the allocation's sizes into the tasks of the record's job, so that limits and environment variables
// derive from them. A memory_max that remains has been granted.
func (r *record) applySizes() {
	if r.Alloc.Size == nil {
		return
	}
	r.group().Tasks = slices.Clone(r.group().Tasks)
	for _, size := range r.Alloc.Size.Tasks {
		t := r.task(size.Task)
		if t == nil {
			continue
		}
		t.Resources.MemoryMB, t.Resources.MemoryMaxMB = size.MemoryMB, size.MemoryMaxMB
		if t.Resources.Cores == 0 {
			t.Resources.CPU, t.Resources.MilliCores = size.CPU, 0
		}
	}
}

// needsResize reports whether a task may be running with the limits of an earlier size. A task that is not running gets
// the current size when it starts.
func (r *record) needsResize(task string) bool {
	t := r.Tasks[task]
	return (t.Phase == phaseStarting || t.Phase == phaseRunning) && t.SizeIndex != sizeIndex(r.Alloc)
}

// memoryAtKill returns the memory that a task had reserved if it was killed for lack of memory. It returns 0 if it was
// not, or if its size was changing.
func (r *record) memoryAtKill(task string, x Exit) int {
	if !x.OutOfMemory() || r.needsResize(task) {
		return 0
	}
	return r.task(task).Resources.MemoryMB
}

// resizer gives running tasks their assigned sizes. It belongs to the allocation's goroutine, so the assignment does
// not change during a call.
type resizer struct {
	a     *alloc
	tasks []*task
	retry <-chan time.Time // nil unless a failed attempt is waiting to be repeated
	index uint64           // of the size that was last attempted
}

// apply resizes the running tasks that need it.
func (z *resizer) apply(ctx context.Context) {
	rec := z.a.record()
	index := sizeIndex(rec.Alloc)
	if z.retry != nil && index == z.index || rec.stopReason() != nil {
		return
	}
	z.index, z.retry = index, nil
	for _, t := range z.tasks {
		if !rec.needsResize(t.name) || rec.Tasks[t.name].Phase != phaseRunning {
			continue
		}
		err := t.resize(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			z.retry = time.After(resizeRetryInterval)
		}
		if !errors.Is(err, ErrNotFound) { // otherwise the task has just exited
			t.recordResize(rec, err)
		}
	}
}

// resize asks the driver to apply the task's current limits.
func (t *task) resize(ctx context.Context) error {
	var driver Resizer
	if t.driver != nil {
		driver, _ = t.driver.driver.(Resizer)
	}
	if driver == nil {
		return errors.New(`its driver cannot resize running tasks; set resize = "restart"`)
	}
	spec, err := t.a.spec(t.name)
	if err != nil {
		return t.a.redact(withoutErrorClass(err))
	}
	ctx, cancel := context.WithTimeout(ctx, resizeTimeout)
	defer cancel()
	if err := driver.Resize(ctx, spec); err != nil {
		return t.a.redact(err)
	}
	t.a.updateCPUWeight()
	return nil
}

// recordResize records the result of resizing the run of the task that rec describes. Only the first failure is
// recorded, so that changing usage does not cause a report for every attempt.
func (t *task) recordResize(rec *record, err error) {
	before := rec.Tasks[t.name]
	if err != nil && before.ResizeError != "" {
		return
	}
	r := &rec.task(t.name).Resources
	size := state.TaskSize{CPU: r.CPUOn(&t.a.r.cfg.Node().Resources), MemoryMB: r.MemoryMB, MemoryMaxMB: r.MemoryMaxMB}
	t.a.saveBestEffort(t.change(func(tr *taskRecord) {
		switch {
		case tr.Runs != before.Runs: // the task has restarted in the meantime
		case err != nil:
			e := newEvent(EventResizeFailure, "%v", err)
			tr.ResizeError, tr.State.Events = e.Message, addEvents(tr.State.Events, e)
		default:
			tr.SizeIndex, tr.ResizeError = sizeIndex(rec.Alloc), ""
			tr.State.Events = addEvents(tr.State.Events, newEvent(EventResized, "resized in place to %s", size))
		}
	}))
}
