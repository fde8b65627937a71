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

	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	maxOverview = 50 // ms that the overview of a large cluster may take
	maxTabs     = 5  // percent of a core that boundTabs open tabs may cost the agent that they ask
	boundTabs   = 20
	asked       = 20 // times that each question is asked
)

// tabs are open pages of the web UI at one agent.
type tabs struct {
	*cluster
	tabs, jobs, count, changes int
	lasts                      time.Duration
}

func uiFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.repeated(f)
	t := &tabs{}
	nodes := f.Int("nodes", 5000, "simulated nodes")
	f.IntVar(&t.jobs, "jobs", 100, "jobs")
	f.IntVar(&t.count, "count", 1000, "allocations of each job")
	f.IntVar(&t.tabs, "tabs", boundTabs, "open tabs")
	f.IntVar(&t.changes, "changes", 5, "allocations that fail, a second")
	f.DurationVar(&t.lasts, "for", 20*time.Second, "how long the agent is watched, without tabs and with them")
	return func(ctx context.Context) error {
		if min(*nodes, t.jobs, t.count, t.tabs) < 1 || t.lasts < time.Second {
			return errors.New("--nodes, --jobs, --count and --tabs want 1 or more, --for 1s or more")
		}
		plan := fleet.Plan{Nodes: *nodes, Copies: t.jobs * t.count, Health: true}
		return b.onCluster(ctx, plan, func(c *cluster) error {
			t.cluster = c
			return t.measure(ctx, b)
		})
	}
}

func (t *tabs) measure(ctx context.Context, b *bench) error {
	job := func(i int) *state.Job { return fleet.Job("ui", "plain", i, t.count) }
	if err := t.submit(ctx, t.jobs, job); err != nil {
		return err
	}
	if err := t.settle(ctx, t.jobs*t.count); err != nil {
		return err
	}
	leader, err := t.servers.Leader(ctx)
	if err != nil {
		return err
	}
	for _, q := range []struct{ name, path string }{{"overview", "/v1/overview"}, {"topology", "/v1/topology"}} {
		took := b.bound(q.name, "ms", atMost, maxOverview)
		size := b.figure(q.name+"-size", "kB")
		if q.name != "overview" {
			took.sense = ""
		}
		for range asked {
			began := time.Now()
			n, err := fetch(ctx, leader.API.Addr()+q.path)
			if err != nil {
				return err
			}
			took.add(float64(time.Since(began).Microseconds()) / 1e3)
			size.add(float64(n) / 1e3)
		}
	}
	idle := b.figure("agent-without-tabs", "% of a core")
	cost := b.bound(fmt.Sprintf("cost-of-%d-tabs", t.tabs), "% of a core", atMost, maxTabs)
	for range b.runs { // one collection of the heap costs as much as the tabs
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

// watch is what part of a core an agent needs while so many tabs ask it and some allocations fail.
func (t *tabs) watch(ctx context.Context, agent *fleet.Server, n int) (percent float64, err error) {
	before, err := agent.Usage()
	if err != nil {
		return 0, err
	}
	began := time.Now()
	open, closeAll := context.WithTimeout(ctx, t.lasts)
	defer closeAll()
	var g errgroup.Group
	for i := range n {
		g.Go(func() error { return tab(open, agent.API.Addr(), time.Duration(i)*time.Second/time.Duration(n)) })
	}
	for open.Err() == nil {
		if _, err := t.agents.Fail(t.changes); err != nil {
			return 0, err
		}
		_ = pause.For(open, time.Second) // it ends with the tabs
	}
	if err := g.Wait(); err != nil {
		return 0, err
	}
	after, err := agent.Usage()
	return 100 * (after.CPU - before.CPU).Seconds() / time.Since(began).Seconds(), err
}

// tab asks as a page does: it listens for changes, and reads the overview again at most once a second.
func tab(ctx context.Context, addr string, after time.Duration) error {
	var g errgroup.Group
	g.Go(func() error {
		_, err := fetch(ctx, addr+"/v1/event/stream?namespace=*&payload=none&every=1s")
		return err
	})
	g.Go(func() error {
		for err := pause.For(ctx, after); err == nil; err = pause.For(ctx, time.Second) {
			if _, err := fetch(ctx, addr+"/v1/overview?stale"); err != nil {
				return err
			}
		}
		return nil
	})
	return g.Wait()
}

// fetch reads an answer and returns its size. It is no error when ctx ends first.
func fetch(ctx context.Context, url string) (size int64, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, err
	}
	res, err := http.DefaultClient.Do(req)
	if err == nil {
		size, err = io.Copy(io.Discard, res.Body)
		err = errors.Join(err, res.Body.Close())
		if err == nil && res.StatusCode != http.StatusOK {
			err = fmt.Errorf("GET %s: %s", url, res.Status)
		}
	}
	if ctx.Err() != nil {
		return size, nil
	}
	return size, err
}
