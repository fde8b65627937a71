package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// c1mBench measures the placement of a large number of allocations.
type c1mBench struct {
	*cluster
	nodes, jobs, count int
	shape              string
	killLeader         bool

	outage time.Duration // time from killing the leader to the next placement
}

func c1mFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	m := &c1mBench{}
	f.IntVar(&m.nodes, "nodes", 5000, "number of simulated nodes")
	f.IntVar(&m.jobs, "jobs", 1000, "jobs")
	f.IntVar(&m.count, "count", 1000, "number of allocations per job")
	f.StringVar(&m.shape, "shape", "constraint", "placement rule of the jobs: "+strings.Join(fleet.Shapes(), ", "))
	f.BoolVar(&m.killLeader, "kill-leader", false, "kill the leader halfway through and restart it")
	compare := addBaselineFlag(f, released.Level6)
	secure := f.Bool("secure", true, "use a secure cluster, with mutual TLS between nodes and servers")
	return func(ctx context.Context) error {
		if min(m.nodes, m.jobs, m.count) < 1 {
			return errors.New("--nodes, --jobs and --count must be at least 1")
		}
		if err := fleet.CheckShape(m.shape); err != nil {
			return err
		}
		plan := fleet.Plan{Nodes: m.nodes, Allocs: m.total()}
		running := b.newResult("running", "s")
		err := b.withClusterOf(ctx, fleet.Options{Drover: b.drover, Open: !*secure}, plan, func(c *cluster) error {
			m.cluster = c
			return m.measure(ctx, b, running)
		})
		if err != nil || !*compare || m.killLeader {
			return err
		}
		binary, err := b.releasedBinary(ctx, released.Level6)
		if err != nil {
			return err
		}
		return b.withClusterOf(ctx, fleet.Options{Drover: binary, Open: !*secure}, plan, func(c *cluster) error {
			m.cluster = c
			baseline := b.newResult("running-"+released.Level6, "s")
			if err := m.place(ctx, baseline); err != nil {
				return fmt.Errorf("release %s: %w", released.Level6, err)
			}
			b.newRatio("running-ratio", running, baseline, atMost, maxBaselineRatio)
			return nil
		})
	}
}

func (m *c1mBench) total() int { return m.jobs * m.count }

func (m *c1mBench) job(i int) *state.Job { return fleet.Job("c1m", m.shape, i, m.count) }

// place submits the jobs and records the time until all allocations are running.
func (m *c1mBench) place(ctx context.Context, running *result) error {
	logf("submitting %d jobs of %d allocations", m.jobs, m.count)
	begin := time.Now()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.submit(ctx, m.jobs, m.job) })
	g.Go(func() error { return m.watch(ctx) })
	if err := g.Wait(); err != nil {
		return err
	}
	running.add(time.Since(begin).Seconds())
	return nil
}

// measure places all allocations once. One run is enough, because it is long and consists of many placements.
func (m *c1mBench) measure(ctx context.Context, b *bench, running *result) error {
	wrong := b.newTarget("wrong", "allocations", atMost, 0)
	cpu := b.newResult("servers-cpu", "s per 1,000")
	memory := b.newResult("server-memory", "MB")
	before, err := m.cpu()
	if err != nil {
		return err
	}
	if err := m.place(ctx, running); err != nil {
		return err
	}
	after, err := m.cpu()
	if err != nil {
		return err
	}
	cpu.add((after - before).Seconds() * 1000 / float64(m.total()))
	if m.killLeader {
		b.newResult("outage", "s").add(m.outage.Seconds())
	}
	logf("checking every allocation and every node")
	if err := m.check(ctx, wrong); err != nil {
		return err
	}
	maxRSS := int64(0)
	for _, s := range m.servers {
		u, err := s.Usage()
		if err != nil {
			return err
		}
		maxRSS = max(maxRSS, u.RSS)
	}
	memory.add(float64(maxRSS) / 1e6)
	return m.restart(ctx, b.newResult("restart", "s"))
}

// check counts the allocations and nodes that are not in the desired state.
func (m *c1mBench) check(ctx context.Context, wrong *result) error {
	views, err := m.servers.WaitIdle(ctx, 5*time.Minute, 2*time.Second)
	if err != nil {
		return fmt.Errorf("wait for writes to stop: %w", err)
	}
	wanted := map[string]int{}
	for i := range m.jobs {
		wanted[m.job(i).ID] = m.count
	}
	v, err := fleet.Check(ctx, m.servers, views, wanted)
	if err != nil {
		return err
	}
	wrong.add(float64(v.Lost + v.Doubled + v.NotRunning + v.Overcommitted + v.NotReady))
	if wrong.value() > 0 {
		wrong.failure = fmt.Sprintf("%d lost, %d duplicated, %d not running; %d nodes overcommitted, %d not ready",
			v.Lost, v.Doubled, v.NotRunning, v.Overcommitted, v.NotReady)
	}
	if !v.HashesEqual {
		wrong.failure = fmt.Sprintf("the servers differ in %v", v.Differs)
	}
	return nil
}

// restart measures how long a killed server takes to restore its full state.
func (m *c1mBench) restart(ctx context.Context, r *result) error {
	leader, err := m.servers.Leader(ctx)
	if err != nil {
		return err
	}
	victim := m.servers[0]
	if victim == leader {
		victim = m.servers[1]
	}
	if err := victim.Kill(); err != nil {
		return err
	}
	begin := time.Now()
	if err := victim.Start(); err != nil {
		return err
	}
	for {
		v, err := victim.State(ctx)
		if err == nil && v.Rows(state.TableAllocs.String()) >= m.total() {
			r.add(time.Since(begin).Seconds())
			return nil
		}
		if time.Since(begin) > stallTimeout {
			return fmt.Errorf("server %s has not restored its state %s after its restart: %w", victim.Name,
				stallTimeout,
				err)
		}
		if err := pause.For(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// watch follows the progress until every allocation runs.
func (m *c1mBench) watch(ctx context.Context) error {
	var placed, running int
	var killed time.Time
	lastProgress, lastLog := time.Now(), time.Now()
	for running < m.total() {
		c, err := m.agents.Counts()
		if err != nil {
			return err
		}
		// A restarted server may report fewer rows.
		now := max(placed, m.servers.Rows(ctx, state.TableAllocs.String()))
		if now > placed && !killed.IsZero() && m.outage == 0 {
			m.outage = time.Since(killed)
		}
		if now > placed || int(c.Running) > running {
			lastProgress = time.Now()
		}
		placed, running = now, int(c.Running)
		if time.Since(lastLog) > 5*time.Second {
			lastLog = time.Now()
			logf("%d placed, %d running", placed, running)
		}
		if m.killLeader && killed.IsZero() && placed >= m.total()/2 {
			if killed, err = m.restartLeader(ctx); err != nil {
				return err
			}
		}
		if time.Since(lastProgress) > stallTimeout {
			return fmt.Errorf("no progress for %s: %d placed, %d running%s; last error on a node: %q",
				stallTimeout, placed, running, m.blockedReason(ctx), c.Failure)
		}
		if err := pause.For(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

// blockedReason returns why a job cannot be placed, or "" if no job is blocked.
func (m *c1mBench) blockedReason(ctx context.Context) string {
	for i := range m.jobs {
		j, _, err := m.servers[0].API.Job(ctx, m.job(i).ID, api.QueryOptions{})
		if err == nil && j.Blocked != nil {
			return fmt.Sprintf("; job %s is blocked: %s", j.ID, j.Blocked.Reason)
		}
	}
	return ""
}

// restartLeader kills the leader with SIGKILL, restarts it and returns the time of the kill.
func (m *c1mBench) restartLeader(ctx context.Context) (at time.Time, err error) {
	l, err := m.servers.Leader(ctx)
	if err != nil {
		return at, err
	}
	if err := l.Kill(); err != nil {
		return at, err
	}
	logf("killed the leader, %s", l.Name)
	return time.Now(), l.Start()
}
