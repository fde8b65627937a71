package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/state"
)

// maxGrowth is the factor by which blocked jobs may increase the cost of other jobs. It allows for noise on a shared
// host.
const maxGrowth = 1.25

// replaceAfter is the delay before a failed allocation is replaced.
const replaceAfter = 5 * time.Second

// blockedBench measures a cluster in which allocations continuously fail and are replaced.
type blockedBench struct {
	*cluster
	nodes, jobs, count int
	blocked            int // number of jobs that cannot be placed
	rate               int // allocation failures per second
	duration           time.Duration
}

func blockedFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	m := &blockedBench{}
	f.IntVar(&m.nodes, "nodes", 1000, "number of simulated nodes")
	f.IntVar(&m.jobs, "jobs", 200, "number of jobs whose allocations fail and are replaced")
	f.IntVar(&m.count, "count", 100, "number of allocations per job")
	f.IntVar(&m.blocked, "blocked", 10_000, "number of jobs that cannot be placed")
	f.IntVar(&m.rate, "rate", 500, "allocation failures per second")
	f.DurationVar(&m.duration, "for", 20*time.Second, "duration of each run")
	return func(ctx context.Context) error {
		if min(m.nodes, m.jobs, m.count, m.blocked, m.rate) < 1 || m.duration < time.Second {
			return errors.New("--nodes, --jobs, --count, --blocked and --rate must be at least 1, and --for at " +
				"least 1s")
		}
		return b.withCluster(ctx, fleet.Plan{Nodes: m.nodes, Allocs: m.jobs * m.count}, func(c *cluster) error {
			m.cluster = c
			return m.measure(ctx, b)
		})
	}
}

// measure compares the servers' CPU time per replacement without and with blocked jobs.
func (m *blockedBench) measure(ctx context.Context, b *bench) error {
	without := b.newResult("cpu-without-blocked", "s per 1,000")
	with := b.newResult("cpu-with-blocked", "s per 1,000")
	growth := b.newTarget("growth", "×", atMost, maxGrowth)
	if err := m.submit(ctx, m.jobs, func(i int) *state.Job {
		j := fleet.Job("churn", "plain", i, m.count)
		j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{
			Delay: replaceAfter, DelayFunction: state.DelayConstant, Unlimited: true,
		}
		return j
	}); err != nil {
		return err
	}
	if err := m.waitIdle(ctx); err != nil {
		return err
	}
	logf("warming up, because terminal allocations are retained for a while")
	if _, err := m.churn(ctx); err != nil {
		return err
	}
	if err := m.repeat(ctx, b.runs, without); err != nil {
		return err
	}
	logf("submitting %d jobs that cannot be placed", m.blocked)
	if err := m.submit(ctx, m.blocked, func(i int) *state.Job {
		j := fleet.Job("blocked", "plain", i, 1)
		j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 10_000_000
		return j
	}); err != nil {
		return err
	}
	if err := m.waitIdle(ctx); err != nil { // blocked jobs must not cause repeated writes
		return err
	}
	if err := m.repeat(ctx, b.runs, with); err != nil {
		return err
	}
	growth.add(with.value() / without.value())
	return nil
}

// waitIdle waits until the Raft log has been idle for longer than the reschedule delay.
func (m *blockedBench) waitIdle(ctx context.Context) error {
	if _, err := m.servers.WaitIdle(ctx, 10*time.Minute, replaceAfter+2*time.Second); err != nil {
		return fmt.Errorf("wait for writes to stop: %w", err)
	}
	return nil
}

func (m *blockedBench) repeat(ctx context.Context, runs int, r *result) error {
	for i := range runs {
		cost, err := m.churn(ctx)
		if err != nil {
			return err
		}
		r.add(cost)
		logf("%s, run %d of %d: %v %s", r.name, i+1, runs, round(cost), r.unit)
	}
	return nil
}

// churn fails allocations for the duration of a run, and returns the servers' CPU seconds per 1,000 replacements.
func (m *blockedBench) churn(ctx context.Context) (cost float64, err error) {
	before, err := m.agents.Counts()
	if err != nil {
		return 0, err
	}
	cpu, err := m.cpu()
	if err != nil {
		return 0, err
	}
	const every = 100 * time.Millisecond
	tick := time.NewTicker(every)
	defer tick.Stop()
	for range int(m.duration / every) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		if _, err := m.agents.Fail(max(1, int(float64(m.rate)*every.Seconds()))); err != nil {
			return 0, err
		}
	}
	if err := m.waitIdle(ctx); err != nil {
		return 0, err
	}
	used, err := m.cpu()
	if err != nil {
		return 0, err
	}
	after, err := m.agents.Counts()
	if err == nil && after.Running == before.Running {
		err = errors.New("no allocation was replaced")
	}
	return (used - cpu).Seconds() * 1000 / float64(after.Running-before.Running), err
}
