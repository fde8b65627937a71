package node

import (
	"context"
	"strconv"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
)

// Stats returns the resource usage of an allocation's running tasks.
func (c *Client) Stats(ctx context.Context, allocID string) (*api.AllocStats, error) {
	used, err := c.runner.Usage(ctx, []string{allocID})
	if err != nil {
		return nil, insideError(err)
	}
	stats := c.allocStats(used)[allocID]
	if stats.Tasks == nil {
		stats = api.AllocStats{Tasks: map[string]api.TaskStats{}, Timestamp: time.Now().UnixNano()}
	}
	if u, ok := c.runner.DiskUsage(ctx, allocID); ok {
		stats.Disk = &api.DiskStats{Directory: uint64(u.Directory), WritableLayers: uint64(u.Layers),
			Limit: uint64(u.Limit)}
	}
	return &stats, nil
}

// allocStats aggregates task usage by allocation.
func (c *Client) allocStats(used map[runtime.TaskID]runtime.TaskUsage) map[string]api.AllocStats {
	// The frequency is 0 if the node does not report it.
	mhz, _ := strconv.ParseFloat(c.current().Attributes["cpu.frequency"], 64)
	out := map[string]api.AllocStats{}
	for id, u := range used {
		a := out[id.AllocID]
		if a.Tasks == nil {
			a.Tasks = map[string]api.TaskStats{}
		}
		taskUsage := api.ResourceUsage{
			CpuStats: api.CPUStats{
				Percent: u.CPUPercent, TotalTicks: u.CPUPercent / 100 * mhz, TotalNanos: u.CPUNanos,
				ThrottledPeriods: u.ThrottledPeriods, ThrottledTime: u.ThrottledNanos,
			},
			MemoryStats: api.MemoryStats{Usage: u.MemoryBytes, RSS: u.MemoryRSS, Cache: u.MemoryCache,
				Limit: u.MemoryLimit},
			Processes: u.Pids,
		}
		a.Tasks[id.Task] = api.TaskStats{ResourceUsage: taskUsage, Timestamp: u.At.UnixNano()}
		a.ResourceUsage.Add(taskUsage)
		a.Timestamp = max(a.Timestamp, u.At.UnixNano())
		out[id.AllocID] = a
	}
	return out
}

// MachineStats returns the resource usage of every allocation on this node.
func (c *Client) MachineStats(ctx context.Context) (*api.MachineStats, error) {
	used, err := c.runner.Usage(ctx, c.runner.Running())
	if err != nil {
		return nil, insideError(err)
	}
	return &api.MachineStats{NodeID: c.cfg.NodeID, Allocs: c.allocStats(used), Timestamp: time.Now().UnixNano()}, nil
}
