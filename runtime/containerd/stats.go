package containerd

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"os"

	v1 "github.com/containerd/cgroups/v3/cgroup1/stats"
	v2 "github.com/containerd/cgroups/v3/cgroup2/stats"
	"github.com/containerd/containerd/api/types"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

var _ runtime.StatsReader = (*Driver)(nil)

// noLimit is the threshold from which a memory limit means unlimited. cgroup v1 reports the largest page-aligned value,
// and v2 the largest value.
const noLimit = math.MaxInt64 &^ 0xFFFF

// Stats returns a container's resource usage.
func (d *Driver) Stats(ctx context.Context, id runtime.TaskID) (runtime.Usage, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return runtime.Usage{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, metricTimeout)
	defer cancel()
	name := containerID(id)
	task, err := d.task(ctx, s, name)
	if err != nil && !errdefs.IsNotFound(err) {
		return runtime.Usage{}, images.WrapDaemonError(err, "look up container %s", name)
	}
	var metric *types.Metric
	if err == nil {
		metric, err = task.Metrics(ctx)
	}
	if errdefs.IsNotFound(err) {
		return runtime.Usage{}, fmt.Errorf("read stats of container %s: %w", name, runtime.ErrNotFound)
	}
	if err != nil {
		return runtime.Usage{}, images.WrapDaemonError(err, "read stats of container %s", name)
	}
	v, err := typeurl.UnmarshalAny(metric.Data)
	if err != nil {
		return runtime.Usage{}, fmt.Errorf("decode stats of container %s: %w", name, err)
	}
	switch m := v.(type) {
	case *v1.Metrics:
		return usageV1(m), nil
	case *v2.Metrics:
		return usageV2(m), nil
	}
	return runtime.Usage{}, fmt.Errorf("decode stats of container %s: unknown type %T", name, v)
}

// Processes implements runtime.ProcessLister.
func (d *Driver) Processes(ctx context.Context, id runtime.TaskID) ([]int, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	name := containerID(id)
	task, err := d.task(ctx, s, name)
	if err != nil {
		return nil, images.WrapDaemonError(err, "look up container %s", name)
	}

	// If the daemon has another PID namespace, its PIDs are those of unrelated processes here.
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", task.Pid()))
	if err != nil || !bytes.Contains(groups, []byte(id.AllocID)) {
		return nil, fmt.Errorf("list processes of container %s: they are not visible to the agent", name)
	}

	processes, err := task.Pids(ctx)
	if err != nil {
		return nil, images.WrapDaemonError(err, "list processes of container %s", name)
	}
	var pids []int
	for _, p := range processes {
		pids = append(pids, int(p.Pid))
	}
	return pids, nil
}

func usageV1(m *v1.Metrics) runtime.Usage {
	used := m.GetMemory().GetUsage().GetUsage()
	return normalizeLimit(runtime.Usage{
		CPUNanos:         m.GetCPU().GetUsage().GetTotal(),
		SystemNanos:      m.GetCPU().GetUsage().GetKernel(),
		ThrottledPeriods: m.GetCPU().GetThrottling().GetThrottledPeriods(),
		ThrottledNanos:   m.GetCPU().GetThrottling().GetThrottledTime(),
		MemoryBytes:      used - min(used, m.GetMemory().GetTotalInactiveFile()),
		MemoryRSS:        m.GetMemory().GetTotalRSS(),
		MemoryCache:      m.GetMemory().GetTotalCache(),
		MemoryLimit:      m.GetMemory().GetUsage().GetLimit(),
		Pids:             m.GetPids().GetCurrent(),
	})
}

func usageV2(m *v2.Metrics) runtime.Usage {
	used := m.GetMemory().GetUsage()
	return normalizeLimit(runtime.Usage{
		CPUNanos:         m.GetCPU().GetUsageUsec() * 1000,
		SystemNanos:      m.GetCPU().GetSystemUsec() * 1000,
		ThrottledPeriods: m.GetCPU().GetNrThrottled(),
		ThrottledNanos:   m.GetCPU().GetThrottledUsec() * 1000,
		MemoryBytes:      used - min(used, m.GetMemory().GetInactiveFile()),
		MemoryRSS:        m.GetMemory().GetAnon(),
		MemoryCache:      m.GetMemory().GetFile(),
		MemoryLimit:      m.GetMemory().GetUsageLimit(),
		Pids:             m.GetPids().GetCurrent(),
	})
}

func normalizeLimit(u runtime.Usage) runtime.Usage {
	if u.MemoryLimit >= noLimit {
		u.MemoryLimit = 0
	}
	return u
}
