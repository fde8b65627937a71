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

// maxGrowth is by how much blocked jobs may make the others dearer. Figures of a shared machine waver.
const maxGrowth = 1.25

// replaceAfter is when an allocation that failed is replaced.
const replaceAfter = 5 * time.Second

// blocked is a cluster in which allocations fail and are replaced all the time.
type blocked struct {
	*cluster
	nodes, jobs, count int
	blocked            int // jobs that fit nowhere
	rate               int // allocations that fail a second
	lasts              time.Duration
}

func blockedFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.repeated(f)
	m := &blocked{}
	f.IntVar(&m.nodes, "nodes", 1000, "simulated nodes")
	f.IntVar(&m.jobs, "jobs", 200, "jobs whose allocations fail and are replaced")
	f.IntVar(&m.count, "count", 100, "allocations of each of them")
	f.IntVar(&m.blocked, "blocked", 10_000, "jobs that fit nowhere")
	f.IntVar(&m.rate, "rate", 500, "allocations that fail a second")
	f.DurationVar(&m.lasts, "for", 20*time.Second, "how long they fail in each run")
	return func(ctx context.Context) error {
		if min(m.nodes, m.jobs, m.count, m.blocked, m.rate) < 1 || m.lasts < time.Second {
			return errors.New("--nodes, --jobs, --count, --blocked and --rate want 1 or more, --for 1s or more")
		}
		return b.onCluster(ctx, fleet.Plan{Nodes: m.nodes, Copies: m.jobs * m.count}, func(c *cluster) error {
			m.cluster = c
			return m.measure(ctx, b)
		})
	}
}

// measure has allocations fail first without and then with blocked jobs, and compares what a replacement costs the
// servers.
func (m *blocked) measure(ctx context.Context, b *bench) error {
	without := b.figure("cpu-without-blocked", "s per 1,000")
	with := b.figure("cpu-with-blocked", "s per 1,000")
	growth := b.bound("growth", "×", atMost, maxGrowth)
	if err := m.submit(ctx, m.jobs, func(i int) *state.Job {
		j := fleet.Job("churn", "plain", i, m.count)
		j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{
			Delay: replaceAfter, DelayFunction: state.DelayConstant, Unlimited: true,
		}
		return j
	}); err != nil {
		return err
	}
	if err := m.calm(ctx); err != nil {
		return err
	}
	say("a run to warm up: allocations that have ended are kept for a while")
	if _, err := m.churn(ctx); err != nil {
		return err
	}
	if err := m.repeat(ctx, b.runs, without); err != nil {
		return err
	}
	say("submitting %d jobs that fit nowhere", m.blocked)
	if err := m.submit(ctx, m.blocked, func(i int) *state.Job {
		j := fleet.Job("blocked", "plain", i, 1)
		j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 10_000_000
		return j
	}); err != nil {
		return err
	}
	if err := m.calm(ctx); err != nil { // they are not written about again and again
		return err
	}
	if err := m.repeat(ctx, b.runs, with); err != nil {
		return err
	}
	growth.add(with.value() / without.value())
	return nil
}

// calm waits until the log rests for longer than a replacement waits.
func (m *blocked) calm(ctx context.Context) error {
	if _, err := m.servers.WaitQuiet(ctx, 10*time.Minute, replaceAfter+2*time.Second); err != nil {
		return fmt.Errorf("wait until nothing is written: %w", err)
	}
	return nil
}

func (m *blocked) repeat(ctx context.Context, runs int, f *figure) error {
	for i := range runs {
		cost, err := m.churn(ctx)
		if err != nil {
			return err
		}
		f.add(cost)
		say("%s, run %d of %d: %v %s", f.name, i+1, runs, round(cost), f.unit)
	}
	return nil
}

// churn has allocations fail for a while, and answers how many seconds of the servers' processors 1,000 replacements
// took.
func (m *blocked) churn(ctx context.Context) (cost float64, err error) {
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
	for range int(m.lasts / every) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
		if _, err := m.agents.Fail(max(1, int(float64(m.rate)*every.Seconds()))); err != nil {
			return 0, err
		}
	}
	if err := m.calm(ctx); err != nil {
		return 0, err
	}
	used, err := m.cpu()
	if err != nil {
		return 0, err
	}
	after, err := m.agents.Counts()
	if err == nil && after.Running == before.Running {
		err = errors.New("nothing was replaced")
	}
	return (used - cpu).Seconds() * 1000 / float64(after.Running-before.Running), err
}
