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
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// maxRunning is what a million allocations may take until all run, in seconds; fewer have a part of it.
const maxRunning = 120

// million is a run of many allocations.
type million struct {
	*cluster
	nodes, jobs, count int
	shape              string
	killLeader         bool

	outage time.Duration // from the leader's death to the next allocation
}

func c1mFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	m := &million{}
	f.IntVar(&m.nodes, "nodes", 5000, "simulated nodes")
	f.IntVar(&m.jobs, "jobs", 1000, "jobs")
	f.IntVar(&m.count, "count", 1000, "allocations of each job")
	f.StringVar(&m.shape, "shape", "constraint", "what jobs ask for: "+strings.Join(fleet.Shapes(), ", "))
	f.BoolVar(&m.killLeader, "kill-leader", false, "kill -9 the leader at half way and start it again")
	return func(ctx context.Context) error {
		if min(m.nodes, m.jobs, m.count) < 1 {
			return errors.New("--nodes, --jobs and --count want 1 or more")
		}
		if err := fleet.CheckShape(m.shape); err != nil {
			return err
		}
		return b.onCluster(ctx, fleet.Plan{Nodes: m.nodes, Copies: m.total()}, func(c *cluster) error {
			m.cluster = c
			return m.measure(ctx, b)
		})
	}
}

func (m *million) total() int { return m.jobs * m.count }

func (m *million) job(i int) *state.Job { return fleet.Job("c1m", m.shape, i, m.count) }

// measure places everything once: a run is long, and its parts are many.
func (m *million) measure(ctx context.Context, b *bench) error {
	running := b.figure("running", "s")
	if !m.killLeader {
		running.sense, running.bound = atMost, max(10, maxRunning*float64(m.total())/1e6)
	}
	wrong := b.bound("wrong", "allocations", atMost, 0)
	cpu := b.figure("servers-cpu", "s per 1,000")
	memory := b.figure("server-memory", "MB")
	before, err := m.cpu()
	if err != nil {
		return err
	}
	say("submitting %d jobs of %d allocations", m.jobs, m.count)
	began := time.Now()
	g, both := errgroup.WithContext(ctx)
	g.Go(func() error { return m.submit(both, m.jobs, m.job) })
	g.Go(func() error { return m.watch(both) })
	if err := g.Wait(); err != nil {
		return err
	}
	running.add(time.Since(began).Seconds())
	after, err := m.cpu()
	if err != nil {
		return err
	}
	cpu.add((after - before).Seconds() * 1000 / float64(m.total()))
	if m.killLeader {
		b.figure("outage", "s").add(m.outage.Seconds())
	}
	say("checking every allocation and every node")
	if err := m.check(ctx, wrong); err != nil {
		return err
	}
	most := int64(0)
	for _, s := range m.servers {
		u, err := s.Usage()
		if err != nil {
			return err
		}
		most = max(most, u.RSS)
	}
	memory.add(float64(most) / 1e6)
	return m.restart(ctx, b.figure("restart", "s"))
}

// check counts what is not as it was asked for.
func (m *million) check(ctx context.Context, wrong *figure) error {
	views, err := m.servers.WaitQuiet(ctx, 5*time.Minute, 2*time.Second)
	if err != nil {
		return fmt.Errorf("wait until everything is said: %w", err)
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
		wrong.broken = fmt.Sprintf("%d lost, %d doubled, %d not running; %d nodes over-committed, %d not ready",
			v.Lost, v.Doubled, v.NotRunning, v.Overcommitted, v.NotReady)
	}
	if !v.HashesEqual {
		wrong.broken = fmt.Sprintf("the servers differ in %v", v.Differs)
	}
	return nil
}

// restart measures how soon a server that was killed holds everything again.
func (m *million) restart(ctx context.Context, f *figure) error {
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
	began := time.Now()
	if err := victim.Start(); err != nil {
		return err
	}
	for {
		v, err := victim.State(ctx)
		if err == nil && v.Rows(state.TableAllocs.String()) >= m.total() {
			f.add(time.Since(began).Seconds())
			return nil
		}
		if time.Since(began) > patience {
			return fmt.Errorf("server %s does not hold everything %s after its restart: %w", victim.Name, patience, err)
		}
		if err := pause.For(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// watch follows the progress until every allocation runs.
func (m *million) watch(ctx context.Context) error {
	var placed, running int
	var killed time.Time
	moved, told := time.Now(), time.Now()
	for running < m.total() {
		c, err := m.agents.Counts()
		if err != nil {
			return err
		}
		// A server that was started again knows less.
		now := max(placed, m.servers.Rows(ctx, state.TableAllocs.String()))
		if now > placed && !killed.IsZero() && m.outage == 0 {
			m.outage = time.Since(killed)
		}
		if now > placed || int(c.Running) > running {
			moved = time.Now()
		}
		placed, running = now, int(c.Running)
		if time.Since(told) > 5*time.Second {
			told = time.Now()
			say("%d placed, %d running", placed, running)
		}
		if m.killLeader && killed.IsZero() && placed >= m.total()/2 {
			if killed, err = m.killTheLeader(ctx); err != nil {
				return err
			}
		}
		if time.Since(moved) > patience {
			return fmt.Errorf("nothing happened for %s: %d placed, %d running%s; the nodes' last failure: %q",
				patience, placed, running, m.blocked(ctx), c.Failure)
		}
		if err := pause.For(ctx, lookEvery); err != nil {
			return err
		}
	}
	return nil
}

// blocked says why a job cannot be placed, "" when none says so.
func (m *million) blocked(ctx context.Context) string {
	for i := range m.jobs {
		j, _, err := m.servers[0].API.Job(ctx, m.job(i).ID, api.QueryOptions{})
		if err == nil && j.Blocked != nil {
			return fmt.Sprintf("; job %s is blocked: %s", j.ID, j.Blocked.Reason)
		}
	}
	return ""
}

// killTheLeader kills -9 the leader and starts it again.
func (m *million) killTheLeader(ctx context.Context) (at time.Time, err error) {
	l, err := m.servers.Leader(ctx)
	if err != nil {
		return at, err
	}
	if err := l.Kill(); err != nil {
		return at, err
	}
	say("killed the leader, %s", l.Name)
	return time.Now(), l.Start()
}
