package main

import (
	"context"
	"errors"
	"flag"
	"time"

	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// servicesBench measures the cost of nodes that watch all changes to the services.
type servicesBench struct {
	*cluster
	services, changes int
	duration          time.Duration
}

func servicesFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	s := &servicesBench{}
	nodes := f.Int("nodes", 5000, "number of simulated nodes")
	f.IntVar(&s.services, "services", 10_000, "number of services, each with one allocation")
	f.IntVar(&s.changes, "changes", 10, "allocation failures per second")
	f.DurationVar(&s.duration, "for", 20*time.Second,
		"how long to observe the servers, first without and then with changes")
	return func(ctx context.Context) error {
		if min(*nodes, s.services, s.changes) < 1 || s.duration < time.Second {
			return errors.New("--nodes, --services and --changes must be at least 1, and --for at least 1s")
		}
		return b.withCluster(ctx, fleet.Plan{Nodes: *nodes, Allocs: s.services, MTU: 1500}, func(c *cluster) error {
			s.cluster = c
			return s.measure(ctx, b)
		})
	}
}

// job returns the i-th job, which has a service of the same name.
func (s *servicesBench) job(i int) *state.Job {
	j := fleet.Job("service", "plain", i, 1)
	g := &j.TaskGroups[0]
	g.Networks = []state.Network{{Mode: state.NetworkBridge, DynamicPorts: []state.Port{{Label: "http", To: 80}}}}
	g.Services = []state.Service{{Name: j.ID, PortLabel: "http"}}
	return j
}

func (s *servicesBench) measure(ctx context.Context, b *bench) error {
	idle := b.newResult("server-cpu-idle", "% of a core")
	busy := b.newResult("server-cpu-changes", "% of a core")
	idleTraffic := b.newResult("server-traffic-idle", "MB/s")
	traffic := b.newResult("server-traffic-changes", "MB/s")
	updates := b.newResult("told", "nodes a second")
	if err := s.submit(ctx, s.services, s.job); err != nil {
		return err
	}
	if err := s.waitRunning(ctx, s.services); err != nil {
		return err
	}

	// The servers' table follows their state with a delay, and every watcher would have to decode the difference.
	if err := pause.For(ctx, s.duration/2); err != nil {
		return err
	}
	logf("every node is starting to watch the services")
	if _, err := s.agents.WatchServices(); err != nil {
		return err
	}
	if err := pause.For(ctx, s.duration/2); err != nil { // until every node has sent its first request
		return err
	}
	for _, x := range []struct {
		cpu, bytes *result
		changes    int
	}{{idle, idleTraffic, 0}, {busy, traffic, s.changes}} {
		if err := s.watch(ctx, x.cpu, x.bytes, updates, x.changes); err != nil {
			return err
		}
	}
	return nil
}

// watch measures the servers while changes allocations fail per second.
func (s *servicesBench) watch(ctx context.Context, cpu, bytes, updates *result, changes int) error {
	spent, err := s.cpu()
	if err != nil {
		return err
	}
	before, err := s.agents.Counts()
	if err != nil {
		return err
	}
	begin := time.Now()
	for second := 1; time.Since(begin) < s.duration; second++ {
		if changes > 0 {
			if _, err := s.agents.Fail(changes); err != nil {
				return err
			}
		}
		if err := pause.For(ctx, time.Until(begin.Add(time.Duration(second)*time.Second))); err != nil {
			return err
		}
	}
	took := time.Since(begin).Seconds() * float64(len(s.servers))
	after, err := s.agents.Counts()
	if err != nil {
		return err
	}
	spentNow, err := s.cpu()
	if err != nil {
		return err
	}
	cpu.add(100 * (spentNow - spent).Seconds() / took)
	bytes.add(float64(after.UpdateBytes-before.UpdateBytes) / 1e6 / took)
	if changes > 0 {
		updates.add(float64(after.Updates-before.Updates) / took)
	}
	return nil
}
