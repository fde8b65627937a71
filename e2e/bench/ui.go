package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	maxOverview  = 50 // target for the overview of a large cluster, in ms
	maxTabs      = 5  // target for the cost of targetTabs open tabs to their agent, in percent of a core
	targetTabs   = 20
	queryRepeats = 20 // number of times that each query is sent
)

// uiBench measures open tabs of the web UI that use one agent.
type uiBench struct {
	*cluster
	tabs, jobs, count, changes int
	duration                   time.Duration
}

func uiFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	t := &uiBench{}
	nodes := f.Int("nodes", 5000, "number of simulated nodes")
	f.IntVar(&t.jobs, "jobs", 100, "jobs")
	f.IntVar(&t.count, "count", 1000, "number of allocations per job")
	f.IntVar(&t.tabs, "tabs", targetTabs, "number of open tabs")
	f.IntVar(&t.changes, "changes", 5, "allocation failures per second")
	f.DurationVar(&t.duration, "for", 20*time.Second, "how long to observe the agent, first without and then with tabs")
	return func(ctx context.Context) error {
		if min(*nodes, t.jobs, t.count, t.tabs) < 1 || t.duration < time.Second {
			return errors.New("--nodes, --jobs, --count and --tabs must be at least 1, and --for at least 1s")
		}
		plan := fleet.Plan{Nodes: *nodes, Allocs: t.jobs * t.count, Health: true}
		return b.withCluster(ctx, plan, func(c *cluster) error {
			t.cluster = c
			return t.measure(ctx, b)
		})
	}
}

func (t *uiBench) measure(ctx context.Context, b *bench) error {
	job := func(i int) *state.Job { return fleet.Job("ui", "plain", i, t.count) }
	if err := t.submit(ctx, t.jobs, job); err != nil {
		return err
	}
	if err := t.waitRunning(ctx, t.jobs*t.count); err != nil {
		return err
	}
	leader, err := t.servers.Leader(ctx)
	if err != nil {
		return err
	}
	for _, q := range []struct{ name, path string }{{"overview", "/v1/overview"}, {"topology", "/v1/topology"}} {
		took := b.newTarget(q.name, "ms", atMost, maxOverview)
		size := b.newResult(q.name+"-size", "kB")
		if q.name != "overview" {
			took.direction = ""
		}
		for range queryRepeats {
			begin := time.Now()
			n, err := fetch(ctx, leader.API, q.path)
			if err != nil {
				return err
			}
			took.add(float64(time.Since(begin).Microseconds()) / 1e3)
			size.add(float64(n) / 1e3)
		}
	}
	idle := b.newResult("agent-without-tabs", "% of a core")
	cost := b.newTarget(fmt.Sprintf("cost-of-%d-tabs", t.tabs), "% of a core", atMost, maxTabs)
	for range b.runs { // repeat, because one garbage collection costs as much as the tabs
		alone, err := t.watch(ctx, leader, 0)
		if err != nil {
			return err
		}
		with, err := t.watch(ctx, leader, t.tabs)
		if err != nil {
			return err
		}
		idle.add(alone)
		cost.add(with - alone)
	}
	return nil
}

// watch returns an agent's CPU usage, in percent of a core, while n tabs are open and allocations fail.
func (t *uiBench) watch(ctx context.Context, agent *fleet.Server, n int) (percent float64, err error) {
	before, err := agent.Usage()
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	open, closeAll := context.WithTimeout(ctx, t.duration)
	defer closeAll()
	var g errgroup.Group
	for i := range n {
		g.Go(func() error { return tab(open, agent.API, time.Duration(i)*time.Second/time.Duration(n)) })
	}
	for open.Err() == nil {
		if _, err := t.agents.Fail(t.changes); err != nil {
			return 0, err
		}
		_ = pause.For(open, time.Second) // the loop condition checks the context
	}
	if err := g.Wait(); err != nil {
		return 0, err
	}
	after, err := agent.Usage()
	return 100 * (after.CPU - before.CPU).Seconds() / time.Since(begin).Seconds(), err
}

// tab simulates a browser tab: it streams events and reloads the overview at most once per second.
func tab(ctx context.Context, c *api.Client, after time.Duration) error {
	var g errgroup.Group
	g.Go(func() error {
		_, err := fetch(ctx, c, "/v1/event/stream?namespace=*&payload=none&every=1s")
		return err
	})
	g.Go(func() error {
		for err := pause.For(ctx, after); err == nil; err = pause.For(ctx, time.Second) {
			if _, err := fetch(ctx, c, "/v1/overview?stale"); err != nil {
				return err
			}
		}
		return nil
	})
	return g.Wait()
}

// fetch reads a response and returns its compressed size. It returns no error if ctx is done first.
func fetch(ctx context.Context, c *api.Client, path string) (size int64, err error) {
	req, err := c.RawRequest(ctx, http.MethodGet, path, http.Header{"Accept-Encoding": {"gzip"}}, nil)
	if err != nil {
		return 0, err
	}
	res, err := c.RawDo(req)
	if err == nil {
		size, err = io.Copy(io.Discard, res.Body)
		err = errors.Join(err, res.Body.Close())
		if err == nil && res.StatusCode != http.StatusOK {
			err = fmt.Errorf("GET %s: %s", path, res.Status)
		}
	}
	if ctx.Err() != nil {
		return size, nil
	}
	return size, err
}
