package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const (
	// submitters is the number of clients that submit jobs concurrently.
	submitters = 32
	// pollInterval is the time between checks of the progress.
	pollInterval = 100 * time.Millisecond
	// stallTimeout is how long a run may make no progress before it fails.
	stallTimeout = 2 * time.Minute
)

// cluster consists of three servers and simulated nodes.
type cluster struct {
	servers fleet.Servers
	agents  *fleet.Agents // nil without nodes
}

// withCluster starts a secure cluster of the measured binary, calls do and stops the cluster.
func (b *bench) withCluster(ctx context.Context, plan fleet.Plan, do func(*cluster) error) error {
	return b.withClusterOf(ctx, fleet.Options{Drover: b.drover}, plan, do)
}

// withClusterOf is like withCluster for the binary and the kind of cluster in o. On failure it prints the tails of the
// servers' logs.
func (b *bench) withClusterOf(
	ctx context.Context, o fleet.Options, plan fleet.Plan, do func(*cluster) error,
) (err error) {
	o.Servers = 3
	if o.Dir, err = os.MkdirTemp(b.dir, ""); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			logf("%s", testbed.LogTails(o.Dir, 15))
		}
		err = errors.Join(err, os.RemoveAll(o.Dir))
	}()
	servers, err := fleet.StartServers(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, servers.Close()) }()
	c := &cluster{servers: servers}
	if plan.Nodes > 0 {
		begin := time.Now()
		c.agents, err = fleet.StartAgents(ctx, servers, plan, time.Minute+time.Duration(plan.Nodes)*50*time.Millisecond)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, c.agents.Close()) }()
		logf("%d nodes registered after %.1f s", plan.Nodes, time.Since(begin).Seconds())
	}
	return do(c)
}

// submit registers n jobs concurrently, spread over the servers.
func (c *cluster) submit(ctx context.Context, n int, job func(int) *state.Job) error {
	return concurrently(ctx, n, func(ctx context.Context, i int) error { return c.register(ctx, i, job(i)) })
}

// register registers one job. Like any client should, it retries a write with an unknown outcome under the same request
// ID.
func (c *cluster) register(ctx context.Context, i int, job *state.Job) error {
	w := api.WriteOptions{RequestID: api.NewRequestID()}
	for until := time.Now().Add(stallTimeout); ; i++ {
		_, err := c.servers[i%len(c.servers)].API.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, w)
		if err == nil {
			return nil
		}
		if errors.Is(err, api.ErrInvalid) || ctx.Err() != nil || time.Now().After(until) {
			return fmt.Errorf("register job %s: %w", job.ID, err)
		}
		if err := pause.For(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// waitRunning waits until allocs allocations are running and the servers are idle.
func (c *cluster) waitRunning(ctx context.Context, allocs int) error {
	if _, err := waitfor.Poll(ctx, 10*time.Minute, time.Second, func(context.Context) error {
		now, err := c.agents.Counts()
		if err == nil && int(now.Running) < allocs {
			err = fmt.Errorf("%d of %d allocations are running", now.Running, allocs)
		}
		return err
	}); err != nil {
		return err
	}
	_, err := c.servers.WaitIdle(ctx, time.Minute, time.Second)
	return err
}

// cpu returns the total CPU time of the servers.
func (c *cluster) cpu() (sum time.Duration, err error) {
	for _, s := range c.servers {
		u, err := s.Usage()
		if err != nil {
			return 0, err
		}
		sum += u.CPU
	}
	return sum, nil
}
