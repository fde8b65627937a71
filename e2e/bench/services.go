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

// following is nodes that are told of every change of the services.
type following struct {
	*cluster
	services, changes int
	lasts             time.Duration
}

func servicesFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	s := &following{}
	nodes := f.Int("nodes", 5000, "simulated nodes")
	f.IntVar(&s.services, "services", 10_000, "services, each of one allocation")
	f.IntVar(&s.changes, "changes", 10, "allocations that fail, a second")
	f.DurationVar(&s.lasts, "for", 20*time.Second, "how long the servers are watched, without changes and with them")
	return func(ctx context.Context) error {
		if min(*nodes, s.services, s.changes) < 1 || s.lasts < time.Second {
			return errors.New("--nodes, --services and --changes want 1 or more, --for 1s or more")
		}
		return b.onCluster(ctx, fleet.Plan{Nodes: *nodes, Copies: s.services, MTU: 1500}, func(c *cluster) error {
			s.cluster = c
			return s.measure(ctx, b)
		})
	}
}

// job is the i-th one, with a service of its name.
func (s *following) job(i int) *state.Job {
	j := fleet.Job("service", "plain", i, 1)
	g := &j.TaskGroups[0]
	g.Networks = []state.Network{{Mode: state.NetworkBridge, DynamicPorts: []state.Port{{Label: "http", To: 80}}}}
	g.Services = []state.Service{{Name: j.ID, PortLabel: "http"}}
	return j
}

func (s *following) measure(ctx context.Context, b *bench) error {
	idle := b.figure("server-cpu-idle", "% of a core")
	busy := b.figure("server-cpu-changes", "% of a core")
	silence := b.figure("server-traffic-idle", "MB/s")
	traffic := b.figure("server-traffic-changes", "MB/s")
	told := b.figure("told", "nodes a second")
	if err := s.submit(ctx, s.services, s.job); err != nil {
		return err
	}
	if err := s.settle(ctx, s.services); err != nil {
		return err
	}
	say("every node follows the services")
	if _, err := s.agents.Follow(); err != nil {
		return err
	}
	if err := pause.For(ctx, s.lasts/2); err != nil { // until all have asked once
		return err
	}
	for _, x := range []struct {
		cpu, bytes *figure
		changes    int
	}{{idle, silence, 0}, {busy, traffic, s.changes}} {
		if err := s.watch(ctx, x.cpu, x.bytes, told, x.changes); err != nil {
			return err
		}
	}
	return nil
}

// watch measures the servers while so many allocations fail each second.
func (s *following) watch(ctx context.Context, cpu, bytes, told *figure, changes int) error {
	spent, err := s.cpu()
	if err != nil {
		return err
	}
	before, err := s.agents.Counts()
	if err != nil {
		return err
	}
	began := time.Now()
	for second := 1; time.Since(began) < s.lasts; second++ {
		if changes > 0 {
			if _, err := s.agents.Fail(changes); err != nil {
				return err
			}
		}
		if err := pause.For(ctx, time.Until(began.Add(time.Duration(second)*time.Second))); err != nil {
			return err
		}
	}
	took := time.Since(began).Seconds() * float64(len(s.servers))
	after, err := s.agents.Counts()
	if err != nil {
		return err
	}
	spentNow, err := s.cpu()
	if err != nil {
		return err
	}
	cpu.add(100 * (spentNow - spent).Seconds() / took)
	bytes.add(float64(after.ToldBytes-before.ToldBytes) / 1e6 / took)
	if changes > 0 {
		told.add(float64(after.Told-before.Told) / took)
	}
	return nil
}
