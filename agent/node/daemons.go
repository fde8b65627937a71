package node

import (
	"context"
	"os"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/runtime/watchdog"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// daemonInterval is how often the daemons that outlive the agent are checked.
const daemonInterval = 3 * time.Second

// replaceContainerdEarly replaces an outdated containerd before it has requests that would postpone that. A node with
// singletons must renew their leases first, and leaves this to daemonLoop.
func (c *Client) replaceContainerdEarly(ctx context.Context) {
	ctr, ok := c.drivers["containerd"].(*containerd.Driver)
	if !ok || c.watchdog != nil && len(c.watchdog.Leases()) > 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, fingerprintTimeout)
	defer cancel()
	if err := ctr.Maintain(ctx); err != nil {
		c.log.Warn("cannot update containerd; retrying", "error", err)
	}
}

// daemonLoop makes containerd and the watchdog run the agent's binary, and tracks the processes that cannot be
// replaced. The edge has its own supervisor. It also keeps the tasks from taking the memory that these daemons need.
func (c *Client) daemonLoop(ctx context.Context) error {
	ctr, _ := c.drivers["containerd"].(*containerd.Driver)
	leases, checkWatchdog := c.watchdog.(*watchdog.Watchdog)
	c.outdated.find()
	if c.outdated.allocs() != "" {
		c.LookAgain()
	}

	for pause.Aligned(ctx, daemonInterval) == nil {
		if checkWatchdog {
			err := leases.Replace(ctx)
			condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "update the watchdog of singletons", err)
			checkWatchdog = err != nil
		}
		if os.Geteuid() == 0 && c.cfg.Simulated == nil {
			err := c.limitTaskMemory()
			condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "limit the tasks' memory", err)
		}
		if ctr != nil {
			condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "update containerd", ctr.Maintain(ctx))
		}
	}
	return ctx.Err()
}
