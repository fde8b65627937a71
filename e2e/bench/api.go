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
	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/state"
)

// minNomadRatio is the target for registrations per second, relative to Nomad.
const minNomadRatio = 2.5

// apiBench measures clients that each send sequential requests to one of three servers.
type apiBench struct {
	*bench
	clients  int
	duration time.Duration
	wrong    *result
	jobs     atomic.Int64 // number of jobs registered in the current cluster
}

// requester returns the function with which the i-th client sends one request.
type requester func(i int) (func(context.Context) error, error)

// apiLoad is a kind of request, with its rate and the servers' CPU time for each request.
type apiLoad struct {
	rate, cpu *result
	requester func(*cluster) requester
}

func (l *apiBench) newLoad(name string, r func(*cluster) requester) apiLoad {
	return apiLoad{l.newResult(name, "1/s"), l.newResult(name+"-cpu", "µs"), r}
}

func apiFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	l := &apiBench{bench: b}
	f.IntVar(&l.clients, "clients", 64, "number of concurrent clients")
	f.DurationVar(&l.duration, "for", 10*time.Second, "duration of each run")
	compare := addBaselineFlag(f, released.Level6)
	nomad := f.String("nomad", "", "path of a nomad binary to compare with")
	return func(ctx context.Context) (err error) {
		if l.clients < 1 || l.duration < time.Second {
			return errors.New("--clients must be at least 1, and --for at least 1s")
		}
		release := ""
		if *compare {
			if release, err = b.releasedBinary(ctx, released.Level6); err != nil {
				return err
			}
		}
		return l.measure(ctx, release, *nomad)
	}
}

// measure takes each measurement on a new cluster, in turn. release and nomad are paths of binaries, or "".
func (l *apiBench) measure(ctx context.Context, release, nomad string) error {
	var steps []func() error
	addBinary := func(path, suffix string) (nomadAPI *result) {
		registrations, reads := l.newLoad("registrations"+suffix, l.register), l.newLoad("reads"+suffix, l.read)
		compatible := l.newLoad("registrations-nomad-api"+suffix, l.registerAsNomadClient(false))
		translated := l.newLoad("registrations-translated"+suffix, l.registerAsNomadClient(true))
		steps = append(steps,
			func() error { return l.measureCluster(ctx, path, registrations, reads) },
			func() error { return l.measureCluster(ctx, path, compatible, translated) })
		return compatible.rate
	}

	l.wrong = l.newTarget("wrong", "jobs", atMost, 0)
	nomadAPI := addBinary(l.drover, "")
	if nomad != "" {
		peer := l.newResult("registrations-nomad", "1/s")
		steps = append(steps, func() error { return l.measureNomad(ctx, nomad, peer) })
		defer l.newRatio("nomad-ratio", nomadAPI, peer, atLeast, minNomadRatio)
	}
	if release != "" {
		addBinary(release, "-"+released.Level6)
	}

	for range l.runs {
		for _, step := range steps {
			if err := step(); err != nil {
				return err
			}
		}
	}
	return nil
}

// measureCluster runs the loads one after another on a new secure cluster, and checks its state.
func (l *apiBench) measureCluster(ctx context.Context, binary string, loads ...apiLoad) error {
	l.jobs.Store(0)
	return l.withClusterOf(ctx, fleet.Options{Drover: binary}, fleet.Plan{}, func(c *cluster) error {
		for _, w := range loads {
			before, beforeErr := c.cpu()
			requests, err := l.run(ctx, w.requester(c), w.rate)
			after, afterErr := c.cpu()
			if err := errors.Join(beforeErr, err, afterErr); err != nil {
				return err
			}
			w.cpu.add(float64((after - before).Microseconds()) / float64(requests))
		}
		return l.check(ctx, c)
	})
}

// register registers new jobs. They have no allocations, so that only their replication is measured.
func (l *apiBench) register(c *cluster) requester {
	return withClient(c, func(ctx context.Context, client *api.Client) error {
		job := fleet.Job("api", "plain", int(l.jobs.Add(1)), 0)
		_, err := client.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
		return err
	})
}

// read reads the first job that register has registered.
func (l *apiBench) read(c *cluster) requester {
	id := fleet.Job("api", "plain", 1, 0).ID
	return withClient(c, func(ctx context.Context, client *api.Client) error {
		_, _, err := client.Job(ctx, id, api.QueryOptions{Stale: true})
		return err
	})
}

// withClient returns a requester that calls do with a separate Go client for each benchmark client.
func withClient(c *cluster, do func(context.Context, *api.Client) error) requester {
	return func(i int) (func(context.Context) error, error) {
		cfg := c.servers[i%len(c.servers)].Client
		cfg.Retries = -1
		client, err := api.New(cfg)
		return func(ctx context.Context) error { return do(ctx, client) }, err
	}
}

// run sends requests from every client and records their number per second. Any failure is an error.
func (l *apiBench) run(ctx context.Context, newCall requester, rate *result) (requests int64, err error) {
	until, cancel := context.WithTimeout(ctx, l.duration)
	defer cancel()
	var done atomic.Int64
	errs := make([]error, l.clients)
	begin := time.Now()
	var wg sync.WaitGroup
	for i := range l.clients {
		wg.Go(func() {
			call, err := newCall(i)
			for ; err == nil && until.Err() == nil; done.Add(1) {
				err = call(ctx)
			}
			errs[i] = err
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, fmt.Errorf("%s: %w", rate.name, err)
	}
	rate.add(float64(done.Load()) / time.Since(begin).Seconds())
	return done.Load(), nil
}

// check counts the acknowledged jobs that are missing, and verifies that all servers have the same state.
func (l *apiBench) check(ctx context.Context, c *cluster) error {
	views, err := c.servers.WaitIdle(ctx, time.Minute, time.Second)
	if err != nil {
		return err
	}
	if differs := fleet.Differences(views); len(differs) > 0 {
		l.wrong.failure = fmt.Sprintf("the servers differ in %v", differs)
	}
	missing := int(l.jobs.Load()) - views[0].Rows(state.TableJobs.String())
	if missing != 0 {
		l.wrong.failure = fmt.Sprintf("%d acknowledged jobs are missing", missing)
	}
	l.wrong.add(float64(missing))
	return nil
}
