package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// onWorkers restricts a job to two nodes.
const onWorkers = `constraint {
  attribute = "${node.unique.name}"
  operator  = "set_contains_any"
  value     = "%s,%s"
}`

// failoverBench measures the replacement of an allocation whose worker loses power. It has no target, because
// nearly all of that time is failure detection, and a shorter one would evict paused machines.
type failoverBench struct {
	*bench
	rand *rand.Rand
}

// failoverResults holds the times from the loss of power.
type failoverResults struct{ down, running *result }

func failoverFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	m := &failoverBench{bench: b, rand: rand.New(rand.NewPCG(1, 1))}
	f.IntVar(&b.runs, "runs", 5, "number of runs; the median is reported")
	compare := addBaselineFlag(f, released.Level3)
	return func(ctx context.Context) error {
		current := failoverResults{b.newResult("marked-down", "s"), b.newResult("running", "s")}
		if err := m.measure(ctx, testbed.Options{Drover: b.drover}, current); err != nil || !*compare {
			return err
		}
		binary, err := b.releasedBinary(ctx, released.Level3)
		if err != nil {
			return err
		}
		return m.measure(ctx, testbed.Options{Drover: binary}, failoverResults{
			b.newResult("marked-down-"+released.Level3, "s"), b.newResult("running-"+released.Level3, "s")})
	}
}

// measure uses a new cluster for every run, because the eviction guard delays a second failure within a minute.
func (m *failoverBench) measure(ctx context.Context, o testbed.Options, results failoverResults) (err error) {
	o.Servers, o.Clients = 3, 2
	o.Driver, o.NoWireGuardGo = testbed.DriverExec, true
	for range m.runs {
		if o.Dir, err = os.MkdirTemp(m.dir, ""); err != nil {
			return err
		}
		run := func(bed *testbed.Testbed) error { return m.failOver(ctx, bed, results) }
		if err := testbed.With(ctx, o, time.Minute, run); err != nil {
			return err
		}
	}
	return nil
}

func (m *failoverBench) failOver(ctx context.Context, bed *testbed.Testbed, results failoverResults) error {
	server, workers := bed.Nodes[0].API, bed.Nodes[3:]
	job, err := testbed.ParseJob(testbed.Job{ID: "failover", Count: 1, Command: m.hello, Network: testbed.HTTPPort,
		Job: fmt.Sprintf(onWorkers, workers[0].Name, workers[1].Name)}.String())
	if err != nil {
		return err
	}
	if _, err := server.RegisterJob(ctx, &api.JobRegisterRequest{Job: job.AtLevel(3)}, api.WriteOptions{}); err != nil {
		return err
	}
	first, err := waitAlloc(ctx, server, func(a api.AllocListItem) bool {
		return a.ClientStatus == state.ClientRunning
	})
	if err != nil {
		return err
	}
	// Let the cluster become idle, and fail the node at a random point of its lease period.
	if err := pause.For(ctx, 4*time.Second+time.Duration(m.rand.Int64N(int64(time.Second)))); err != nil {
		return err
	}
	victim := bed.Node(first.NodeName)
	begin := time.Now()
	if err := victim.Crash(); err != nil {
		return err
	}
	if _, err := waitAlloc(ctx, server, func(a api.AllocListItem) bool {
		return a.ID == first.ID && a.ClientStatus != state.ClientRunning
	}); err != nil {
		return err
	}
	results.down.add(time.Since(begin).Seconds())
	if _, err := waitAlloc(ctx, server, func(a api.AllocListItem) bool {
		return a.ID != first.ID && a.ClientStatus == state.ClientRunning
	}); err != nil {
		return err
	}
	results.running.add(time.Since(begin).Seconds())
	return nil
}

// waitAlloc returns the first allocation of the failover job that matches.
func waitAlloc(
	ctx context.Context, c *api.Client, match func(api.AllocListItem) bool,
) (a api.AllocListItem, err error) {
	_, err = waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, func(ctx context.Context) error {
		allocs, _, err := c.JobAllocations(ctx, "failover", api.QueryOptions{})
		if i := slices.IndexFunc(allocs, match); i >= 0 {
			a = allocs[i]
			return nil
		}
		return errors.Join(err, fmt.Errorf("none of %d allocations is in the expected state", len(allocs)))
	})
	return a, err
}
