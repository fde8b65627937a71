package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec"
	"github.com/drover-io/drover/runtime/watchdog"
	"github.com/drover-io/drover/state"
)

// renewalTimeout is how long one server may take to renew the leases of singletons before the next is tried.
const renewalTimeout = 2 * time.Second

// openWatchdog returns the watchdog that enforces the leases of singletons, or why the node cannot have one.
func (c *Client) openWatchdog(ctx context.Context) (runtime.Watchdog, error) {
	if c.cfg.Simulated != nil {
		for _, d := range c.drivers {
			if simulated, ok := d.(interface{ Watchdog() runtime.Watchdog }); ok {
				return simulated.Watchdog(), nil
			}
		}
		return nil, errors.New("the simulated drivers have no watchdog")
	}
	if os.Geteuid() != 0 {
		return nil, errors.New("the agent does not run as root")
	}
	if d := c.drivers["exec"]; d != nil && d.Fingerprint(ctx).Attributes[attrExecCgroups] == exec.CgroupsNone {
		return nil, errors.New("the agent cannot create cgroups")
	}
	w, err := watchdog.Open(watchdog.Config{
		Dir: c.cfg.leasesDir(), Cgroups: cgroupMount, Parent: "/drover/" + c.cfg.NodeID,
		Own: "/drover/" + initGroup, StopAfter: state.LeaseStopAfter, KillAfter: state.LeaseKillAfter,
	})
	if err != nil {
		return nil, err
	}
	return w, nil
}

// leasesDir returns the directory of the watchdog's leases.
func (c Config) leasesDir() string { return filepath.Join(runDir, "leases-"+c.NodeID) }

// attrExecCgroups is the attribute with the cgroup version that the exec driver uses.
const attrExecCgroups = "driver.exec.cgroups"

// renewSingletons asks the leader to renew the leases of the given allocations.
func (c *Client) renewSingletons(ctx context.Context, allocIDs []string) (grant runtime.LeaseGrant, err error) {
	req := &api.SingletonRequest{NodeID: c.cfg.NodeID, ClusterID: c.agent.ClusterID(), AllocIDs: allocIDs}
	err = c.peers.EachWithin(ctx, renewalTimeout, func(ctx context.Context, peer *api.Client) error {
		resp, err := peer.NodeRenewSingletons(ctx, req)
		if err == nil {
			grant = runtime.LeaseGrant(*resp)
		}
		return err
	})
	return grant, err
}

// LeasesExtended calls runtime.Runner.LeasesExtended.
func (c *Client) LeasesExtended(end bool) bool { return c.runner.LeasesExtended(end) }

// describeFencing records on the node why it cannot run singletons.
func (c *Client) describeFencing(node *state.Node) {
	if c.noWatchdog != nil {
		node.Attributes[state.AttrNoFencing] = c.noWatchdog.Error()
	}
}
