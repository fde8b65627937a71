package testbed

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// CheckHealthy returns nil if the agent reports that it is healthy in all its roles.
func (n *Node) CheckHealthy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	health, err := n.API.AgentHealth(ctx)
	if err == nil && (health.Client == nil || !health.Client.OK) {
		err = fmt.Errorf("the agent on %s is not healthy yet", n.Name)
	}
	return err
}

// CheckVoters returns nil if the Raft configuration has exactly want servers, and all are voters.
func CheckVoters(ctx context.Context, c *api.Client, want int) error {
	conf, _, err := c.RaftConfiguration(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}

	voters := 0
	for _, s := range conf.Servers {
		if s.Voter {
			voters++
		}
	}
	if voters != want || len(conf.Servers) != want {
		return fmt.Errorf("want %d voters, have %+v", want, conf.Servers)
	}
	return nil
}

// Deployed returns a condition that holds when a job's latest deployment has succeeded.
func (n *Node) Deployed(job string) func(context.Context) error {
	return func(ctx context.Context) error {
		d, _, err := n.API.JobDeployment(ctx, job, api.QueryOptions{})
		if err == nil && d.Status != state.RolloutSuccessful {
			err = fmt.Errorf("the deployment of %s is %s", job, d.Status)
		}
		return err
	}
}

// Live returns the allocations that should run and are reported as running.
func Live(allocs []api.AllocListItem) []api.AllocListItem {
	return slices.DeleteFunc(slices.Clone(allocs), func(a api.AllocListItem) bool {
		return a.DesiredStatus != state.DesiredRun || a.ClientStatus != state.ClientRunning
	})
}

// CheckResponding returns nil if count of the allocations are live, none of them on excluded, which may be nil, and
// each responds on its first port with its own ID and node.
func CheckResponding(ctx context.Context, allocs []api.AllocListItem, count int, excluded *Node) error {
	live := Live(allocs)
	if len(live) != count {
		return fmt.Errorf("%d of %d allocations are running", len(live), count)
	}

	for _, a := range live {
		if excluded != nil && a.NodeName == excluded.Name {
			return fmt.Errorf("allocation %s is running on %s", a.ID, excluded.Name)
		}
		got, err := Get(ctx, fmt.Sprintf("%s:%d", a.Ports[0].HostIP, a.Ports[0].HostPort), "")
		if err != nil {
			return fmt.Errorf("send a request to %s on %s: %w", a.Name, a.NodeName, err)
		}
		if got.Alloc != a.ID || got.Node != a.NodeName {
			return fmt.Errorf("allocation %s on %s responds as %s on %s", a.ID, a.NodeName, got.Alloc, got.Node)
		}
	}
	return nil
}
