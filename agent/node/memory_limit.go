package node

import (
	"errors"
	"io/fs"

	"github.com/drover-io/drover/runtime"
)

// systemMemoryMB is about what the kernel and the code of running programs need on a small machine.
const systemMemoryMB = 256

// taskMemoryLimit returns how many MiB all tasks may use together, given what the node offers and what its
// configuration reserves, and the margin that they must leave beside the data of other programs. Without those, a
// leaking task makes the kernel evict the code of every other program long before it kills the task.
func taskMemoryLimit(offeredMB, reservedMB int) (limitMB, marginMB int) {
	total := offeredMB + reservedMB
	marginMB = min(systemMemoryMB+total/100, total/5)
	return total - max(reservedMB, marginMB), marginMB
}

// limitTaskMemory applies taskMemoryLimit to the node's cgroup, which exists only while the node has tasks.
func (c *Client) limitTaskMemory() error {
	offered := c.withRegion().Resources.MemoryMB
	if offered == 0 { // the node's resources are unknown
		return nil
	}

	limit, margin := taskMemoryLimit(offered, c.cfg.Client.Reserved.MemoryMB)
	err := runtime.LimitNodeMemory(cgroupMount, "/drover/"+c.cfg.NodeID, int64(limit)<<20, int64(margin)<<20)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// weighAndLimit returns the runner's Weigh function. The runner calls it after each start of a task, which may have
// recreated the node's cgroup.
func (c *Client) weighAndLimit() func(path string, shares int64) error {
	groups := runtime.OpenAllocGroups(cgroupMount)
	return func(path string, shares int64) error {
		_ = c.limitTaskMemory() // daemonLoop retries, and reports the error
		return groups.Weigh(path, shares)
	}
}
