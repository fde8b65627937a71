package exec

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
	"github.com/drover-io/drover/runtime/internal/cgroup"
)

var _ runtime.Resizer = (*Driver)(nil)

// Resize changes the limits of a running task's cgroup. A task without a cgroup has no limits to change.
func (d *Driver) Resize(ctx context.Context, spec runtime.TaskSpec) error {
	u, err := d.Stats(ctx, spec.ID)
	if err != nil || spec.Cgroup == "" || d.groups.version == CgroupsNone {
		return err
	}
	if err := runtime.CheckMemoryLimit(u, uint64(spec.Limits.MemoryMB)<<20); err != nil {
		return err
	}
	return d.groups.resize(spec.Cgroup, spec.Limits)
}

// resize changes the CPU and memory limits of an existing cgroup.
func (g cgroups) resize(path string, l runtime.Limits) error {
	v2 := g.version == CgroupsV2
	memory, cpu := g.roots["memory"], g.roots["cpu"]
	file, weight := "cpu.shares", min(max(l.CPUShares, minShares), maxShares)
	if v2 {
		memory, cpu = g.roots[""], g.roots[""]
		file, weight = "cpu.weight", runtime.CPUWeight(l.CPUShares)
	}
	if memory != "" && l.MemoryMB > 0 {
		if err := cgroup.SetMemory(v2, filepath.Join(memory, path), l.MemoryMB<<20, l.MemorySoftMB<<20); err != nil {
			return fmt.Errorf("set the memory limit: %w", err)
		}
	}
	if cpu == "" || l.CPUShares <= 0 {
		return nil
	}
	err := execinit.WriteKernelFile(filepath.Join(cpu, path, file), strconv.FormatInt(weight, 10))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the CPU controller is optional
		return fmt.Errorf("set the CPU weight: %w", err)
	}
	return nil
}
