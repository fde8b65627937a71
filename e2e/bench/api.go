package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/state"
)

// minRegistrations is the target number of registrations per second with targetClients clients.
const (
	minRegistrations = 1200
	targetClients    = 64
)

// apiBench measures clients that each send sequential requests to one server.
type apiBench struct {
	*cluster
	clients  int
	duration time.Duration
	jobs     atomic.Int64 // number of jobs registered so far
}

func apiFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	l := &apiBench{}
	f.IntVar(&l.clients, "clients", targetClients, "number of concurrent clients")
	f.DurationVar(&l.duration, "for", 10*time.Second, "duration of each run")
	return func(ctx context.Context) error {
		if l.clients < 1 || l.duration < time.Second {
			return errors.New("--clients must be at least 1, and --for at least 1s")
		}
		return b.withCluster(ctx, fleet.Plan{}, func(c *cluster) error {
			l.cluster = c
			return l.measure(ctx, b)
		})
	}
}

func (l *apiBench) measure(ctx context.Context, b *bench) error {
	registrations := b.newResult("registrations", "1/s")
	if l.clients == targetClients {
		registrations.direction = atLeast
		registrations.target = minRegistrations
	}
	wrong := b.newTarget("wrong", "jobs", atMost, 0)
	reads := b.newResult("reads", "1/s")
	// The jobs have no allocations, so that only their replication to three servers is measured.
	register := func(ctx context.Context, c *api.Client) error {
		job := fleet.Job("api", "plain", int(l.jobs.Add(1)), 0)
		_, err := c.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
		return err
	}
	read := func(ctx context.Context, c *api.Client) error {
		_, _, err := c.Job(ctx, fleet.Job("api", "plain", 1, 0).ID, api.QueryOptions{Stale: true})
		return err
	}
	for range b.runs {
		for _, x := range []struct {
			f  *result
			do func(context.Context, *api.Client) error
		}{{registrations, register}, {reads, read}} {
			rate, err := l.run(ctx, x.do)
			if err != nil {
				return fmt.Errorf("%s: %w", x.f.name, err)
			}
			x.f.add(rate)
		}
	}
	return l.check(ctx, wrong)
}

// run calls do repeatedly from every client and returns the calls per second. Any failure is an error.
func (l *apiBench) run(ctx context.Context, do func(context.Context, *api.Client) error) (rate float64, err error) {
	until, cancel := context.WithTimeout(ctx, l.duration)
	defer cancel()
	var done atomic.Int64
	errs := make([]error, l.clients)
	begin := time.Now()
	var wg sync.WaitGroup
	for i := range l.clients {
		wg.Go(func() {
			c, err := api.New(api.Config{Addr: l.servers[i%len(l.servers)].API.Addr(), Retries: -1})
			for ; err == nil && until.Err() == nil; done.Add(1) {
				err = do(ctx, c)
			}
			errs[i] = err
		})
	}
	wg.Wait()
	return float64(done.Load()) / time.Since(begin).Seconds(), errors.Join(errs...)
}

// check counts the acknowledged jobs that are missing, and verifies that all servers have the same state.
func (l *apiBench) check(ctx context.Context, wrong *result) error {
	views, err := l.servers.WaitIdle(ctx, time.Minute, time.Second)
	if err != nil {
		return err
	}
	if differs := fleet.Differences(views); len(differs) > 0 {
		wrong.failure = fmt.Sprintf("the servers differ in %v", differs)
	}
	wrong.add(float64(int(l.jobs.Load()) - views[0].Rows(state.TableJobs.String())))
	return nil
}
