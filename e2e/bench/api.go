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

// minRegistrations is what boundClients clients must reach, a second.
const (
	minRegistrations = 1200
	boundClients     = 64
)

// load is clients that do one thing after the other, each at its own server.
type load struct {
	*cluster
	clients int
	lasts   time.Duration
	jobs    atomic.Int64 // registered so far
}

func apiFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.repeated(f)
	l := &load{}
	f.IntVar(&l.clients, "clients", boundClients, "clients that ask at the same time")
	f.DurationVar(&l.lasts, "for", 10*time.Second, "how long each run lasts")
	return func(ctx context.Context) error {
		if l.clients < 1 || l.lasts < time.Second {
			return errors.New("--clients wants 1 or more, --for 1s or more")
		}
		return b.onCluster(ctx, fleet.Plan{}, func(c *cluster) error {
			l.cluster = c
			return l.measure(ctx, b)
		})
	}
}

func (l *load) measure(ctx context.Context, b *bench) error {
	registrations := b.figure("registrations", "1/s")
	if l.clients == boundClients {
		registrations.sense = atLeast
		registrations.bound = minRegistrations
	}
	wrong := b.bound("wrong", "jobs", atMost, 0)
	reads := b.figure("reads", "1/s")
	// Jobs of no allocations: what counts is how they get into the state of three servers.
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
			f  *figure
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

// run has every client repeat something, and answers how often a second that was done. Nothing may fail.
func (l *load) run(ctx context.Context, do func(context.Context, *api.Client) error) (rate float64, err error) {
	until, cancel := context.WithTimeout(ctx, l.lasts)
	defer cancel()
	var done atomic.Int64
	errs := make([]error, l.clients)
	began := time.Now()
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
	return float64(done.Load()) / time.Since(began).Seconds(), errors.Join(errs...)
}

// check counts acknowledged jobs that are not there, or not on every server.
func (l *load) check(ctx context.Context, wrong *figure) error {
	views, err := l.servers.WaitQuiet(ctx, time.Minute, time.Second)
	if err != nil {
		return err
	}
	if differs := fleet.Differences(views); len(differs) > 0 {
		wrong.broken = fmt.Sprintf("the servers differ in %v", differs)
	}
	wrong.add(float64(int(l.jobs.Load()) - views[0].Rows(state.TableJobs.String())))
	return nil
}
