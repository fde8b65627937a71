package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const (
	// submitters is how many clients submit jobs at the same time.
	submitters = 32
	// lookEvery is how often the progress is looked at.
	lookEvery = 100 * time.Millisecond
	// patience is how long nothing may happen before a run is given up.
	patience = 2 * time.Minute
)

// cluster is three servers with simulated nodes.
type cluster struct {
	servers fleet.Servers
	agents  *fleet.Agents // nil without nodes
}

// onCluster starts a cluster, has do measure it, and ends it. When that goes wrong it shows how the servers' logs end.
func (b *bench) onCluster(ctx context.Context, plan fleet.Plan, do func(*cluster) error) (err error) {
	servers, err := fleet.StartServers(ctx, b.drover, b.dir, 3)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			showLogs(b.dir)
		}
		err = errors.Join(err, servers.Close())
	}()
	c := &cluster{servers: servers}
	if plan.Nodes > 0 {
		began := time.Now()
		c.agents, err = fleet.StartAgents(ctx, servers, plan, time.Minute+time.Duration(plan.Nodes)*50*time.Millisecond)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, c.agents.Close()) }()
		say("%d nodes registered after %.1f s", plan.Nodes, time.Since(began).Seconds())
	}
	return do(c)
}

func showLogs(dir string) {
	logs, _ := filepath.Glob(filepath.Join(dir, "s*", "agent.log")) // the pattern is well formed
	for _, log := range logs {
		if text, err := os.ReadFile(log); err == nil && len(text) > 0 {
			say("\n%s ends with\n%s", log, text[max(0, len(text)-2000):])
		}
	}
}

// submit registers n jobs from several clients that ask the servers in turn.
func (c *cluster) submit(ctx context.Context, n int, job func(int) *state.Job) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(submitters)
	for i := range n {
		g.Go(func() error { return c.register(ctx, i, job(i)) })
	}
	return g.Wait()
}

// register stores one job. A write whose outcome is unknown is sent again with its request ID, as every client should.
func (c *cluster) register(ctx context.Context, i int, job *state.Job) error {
	w := api.WriteOptions{RequestID: api.NewRequestID()}
	for until := time.Now().Add(patience); ; i++ {
		_, err := c.servers[i%len(c.servers)].API.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, w)
		if err == nil {
			return nil
		}
		if errors.Is(err, api.ErrInvalid) || ctx.Err() != nil || time.Now().After(until) {
			return fmt.Errorf("register job %s: %w", job.ID, err)
		}
		if err := pause.For(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// settle waits until so many allocations run and nothing is left to do.
func (c *cluster) settle(ctx context.Context, allocs int) error {
	if _, err := waitfor.True(ctx, 10*time.Minute, time.Second, func(context.Context) error {
		now, err := c.agents.Counts()
		if err == nil && int(now.Running) < allocs {
			err = fmt.Errorf("%d of %d allocations run", now.Running, allocs)
		}
		return err
	}); err != nil {
		return err
	}
	_, err := c.servers.WaitQuiet(ctx, time.Minute, time.Second)
	return err
}

// cpu is the processor time of all servers so far.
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
