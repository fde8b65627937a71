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

const (
	failoverReplicas = 3
	// Each client of the ingress has its own route, so that it cannot benefit from what the other has run into.
	newHost, pooledHost = "new.example.com", "pooled.example.com"
)

// failoverGroup spreads the replicas over the node that will fail and any others but that of the clients.
const failoverGroup = `constraint { distinct_hosts = true }
affinity {
  attribute = "${node.unique.name}"
  value     = %q
  weight    = 100
}
constraint {
  attribute = "${node.unique.name}"
  operator  = "!="
  value     = %q
}
update { min_healthy_time = "0s" }
service {
  name = "web"
  port = "http"
  ingress { hosts = [%q, %q] }
  check { # otherwise the replacement gets connections before it listens
    type     = "tcp"
    interval = "1s"
    timeout  = "1s"
  }
}`

// failoverBench measures what the clients of a service notice when a node loses power, and how soon the node's
// allocation is replaced.
type failoverBench struct {
	*bench
	rand *rand.Rand
}

// powerCut is one scenario with its results.
type powerCut struct {
	victim string // "worker" or "leader"
	// The times from the loss of power have no target, because nearly all of them is failure detection, and a shorter
	// one would evict paused machines.
	down, running *result
	clients       []failoverClient
}

func failoverFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	m := &failoverBench{bench: b, rand: rand.New(rand.NewPCG(1, 1))}
	b.addRunsFlag(f)
	compare := addBaselineFlag(f, released.Level6)
	return func(ctx context.Context) (err error) {
		baseline := ""
		if *compare {
			if baseline, err = b.releasedBinary(ctx, released.Level6); err != nil {
				return err
			}
		}

		for _, victim := range []string{"worker", "leader"} {
			err = m.measure(ctx, victim, b.drover, "")
			if err == nil && *compare {
				err = m.measure(ctx, victim, baseline, "-"+released.Level6)
			}
			if err != nil {
				return fmt.Errorf("cut the power of the %s: %w", victim, err)
			}
		}
		return nil
	}
}

// measure uses a new cluster for every run, because the eviction guard delays a second failure within a minute. suffix
// ends the names of the baseline's results.
func (m *failoverBench) measure(ctx context.Context, victim, binary, suffix string) (err error) {
	cut := powerCut{victim: victim, down: m.newResult(victim+"-marked-down"+suffix, "s"),
		running: m.newResult(victim+"-running"+suffix, "s"), clients: m.newFailoverClients(victim, suffix)}
	o := testbed.Options{Drover: binary, Servers: 3, Clients: 2, Driver: testbed.DriverExec}

	for i := range m.runs {
		logf("%s%s: run %d of %d", victim, suffix, i+1, m.runs)
		if o.Dir, err = os.MkdirTemp(m.dir, ""); err != nil {
			return err
		}
		run := func(bed *testbed.Testbed) error { return m.failOver(ctx, bed, cut) }
		if err := testbed.With(ctx, o, time.Minute, run); err != nil {
			return err
		}
	}
	return nil
}

func (m *failoverBench) failOver(ctx context.Context, bed *testbed.Testbed, cut powerCut) error {
	leader, err := bed.Leader(ctx)
	if err != nil {
		return err
	}
	victim, entry := bed.Nodes[3], bed.Nodes[4]
	if cut.victim == "leader" {
		victim = leader
	}

	paths, err := m.startService(ctx, bed, victim, entry)
	if err != nil {
		return err
	}
	target := &failoverVictim{name: victim.Name}
	stopLoad := startFailoverLoad(ctx, cut.clients, paths, target)
	defer stopLoad()

	// Let the pools fill, and fail the node at a random point of its lease period.
	if err := pause.For(ctx, 4*time.Second+time.Duration(m.rand.Int64N(int64(time.Second)))); err != nil {
		return err
	}
	if current, err := bed.Leader(ctx); err != nil || current != leader {
		return errors.Join(errors.New("the leader changed before the power cut; the host may be overloaded"), err)
	}

	if err := cut.crash(ctx, victim, target, bed.Except(victim)[0].API); err != nil {
		return err
	}
	if err := pause.For(ctx, 5*time.Second); err != nil { // the replacement starts to get requests
		return err
	}

	for i, tally := range stopLoad() {
		cut.clients[i].record(tally)
	}
	return nil
}

// startService runs the replicas, and an allocation on entry for their clients. It waits until both paths work.
func (m *failoverBench) startService(
	ctx context.Context, bed *testbed.Testbed, victim, entry *testbed.Node,
) (paths failoverPaths, err error) {
	c := bed.Nodes[0].API
	group := fmt.Sprintf(failoverGroup, victim.Name, entry.Name, newHost, pooledHost)
	for _, j := range []testbed.Job{
		{ID: "web", Count: failoverReplicas, Group: group},
		{ID: "client", Count: 1, Node: entry.Name},
	} {
		j.Command, j.Network = m.hello, testbed.PodNetwork
		job, err := testbed.ParseJob(j.String())
		if err == nil {
			_, err = c.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
		}
		if err != nil {
			return paths, err
		}
	}

	client, err := waitAlloc(ctx, c, "client", func(a api.AllocListItem) bool {
		return a.ClientStatus == state.ClientRunning
	})
	if err != nil {
		return paths, err
	}

	_, err = waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		service, err := c.FindService(ctx, "web", api.QueryOptions{})
		if err != nil {
			return err
		}
		if service.Serving != failoverReplicas {
			return fmt.Errorf("%d of %d replicas are ready", service.Serving, failoverReplicas)
		}

		paths = failoverPaths{entry.IP.String() + ":80", service.Address + ":80", bed.Pod(client).NetNS}
		_, ingressErr := testbed.Get(ctx, paths.ingress, newHost)
		_, serviceErr := testbed.GetFrom(ctx, paths.netns, paths.service)
		return errors.Join(ingressErr, serviceErr, bed.Nodes[0].Deployed("web")(ctx))
	})
	return paths, err
}

// crash cuts the power of a node, and waits until its replica runs elsewhere.
func (cut powerCut) crash(ctx context.Context, victim *testbed.Node, target *failoverVictim, c *api.Client) error {
	before, _, err := c.JobAllocations(ctx, "web", api.QueryOptions{})
	if err != nil {
		return err
	}

	begin := time.Now()
	if err := victim.Crash(); err != nil {
		return err
	}
	target.cut.Store(new(time.Now()))

	if _, err := waitAlloc(ctx, c, "web", func(a api.AllocListItem) bool {
		return a.NodeName == victim.Name && a.ClientStatus != state.ClientRunning
	}); err != nil {
		return err
	}
	cut.down.add(time.Since(begin).Seconds())

	if _, err := waitAlloc(ctx, c, "web", func(a api.AllocListItem) bool {
		existed := slices.ContainsFunc(before, func(old api.AllocListItem) bool { return old.ID == a.ID })
		return !existed && a.ClientStatus == state.ClientRunning
	}); err != nil {
		return err
	}
	cut.running.add(time.Since(begin).Seconds())
	return nil
}

// waitAlloc returns the first allocation of a job that matches. Its reads do not wait for a dead leader.
func waitAlloc(
	ctx context.Context, c *api.Client, job string, match func(api.AllocListItem) bool,
) (a api.AllocListItem, err error) {
	_, err = waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, func(ctx context.Context) error {
		allocs, _, err := c.JobAllocations(ctx, job, api.QueryOptions{Stale: true})
		if i := slices.IndexFunc(allocs, match); i >= 0 {
			a = allocs[i]
			return nil
		}
		return errors.Join(err, fmt.Errorf("none of %d allocations of %s is in the expected state", len(allocs), job))
	})
	return a, err
}
