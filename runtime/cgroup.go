package runtime

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/drover-io/drover/internal/values"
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
func FormatCores(cores []int) string { return values.FormatCPUList(cores) }

// ParseCores parses the kernel's list format, such as "0-2,5". The result is sorted and has no duplicates.
func ParseCores(text string) ([]int, error) { return values.ParseCPUList(text) }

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

// LimitNodeMemory limits the memory of all tasks in a node's cgroup ("/drover/<node>") to a number of bytes, or to less
// if that would not leave a margin beside the machine's other programs. It returns an error instead of killing a task,
// and fs.ErrNotExist if the cgroup does not exist.
func LimitNodeMemory(mount, path string, limit, margin int64) error {
	limit = min(limit, cgroup.NodeLimit(mount, path, cgroup.ReadFile("/proc/meminfo"), margin))
	return cgroup.LimitNode(mount, path, limit)
}

// CgroupUsage returns the current and cumulative resource usage of a cgroup. at returns the cgroup's directory for a
// controller; cgroup v2 has a single directory, for the controller "". Values that cannot be read are 0.
func CgroupUsage(v2 bool, at func(controller string) string) Usage {
	return Usage(cgroup.ReadUsage(v2, at))
}

// updateCgroup sets the weight of the allocation's cgroup from its CPU reservation, or releases it once the
// allocation has finished. It also limits the memory of a pod.
func (a *alloc) updateCgroup() {
	rec := a.record()
	if a.r.cfg.Weigh == nil || a.r.cfg.Cgroup == "" || rec == nil || rec.Job == nil {
		return
	}
	a.limitPodMemory(rec)

	shares := int64(0)
	if !rec.Ended {
		node, mhz := a.r.cfg.Node(), 0
		for i := range rec.group().Tasks {
			mhz += weighedCPU(node, &rec.group().Tasks[i])
		}
		shares = cpuShares(node, mhz)
	}
	err := a.r.cfg.Weigh(filepath.Join(a.r.cfg.Cgroup, a.id), shares)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the cgroup is removed with the last task
		a.log.Warn("cannot set the CPU weight of the allocation's cgroup; using the default weight", "error", err)
	}
}

// unreservedCPU is the weight in MHz of a Compose service that reserves no CPU. It equals a job's default reservation.
const unreservedCPU = 100

// weighedCPU returns the MHz by which a task shares a busy CPU. A service that reserves none would otherwise starve.
func weighedCPU(node *state.Node, t *state.Task) int {
	if t.Resources.CPU == state.LeastCPU && t.Config["docker_defaults"] == true {
		return unreservedCPU
	}
	return t.Resources.CPUOn(&node.Resources)
}
