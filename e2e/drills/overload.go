package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const (
	overloadFactor = 3
	overloadRounds = 4
	// minThroughput is the part of the peak throughput that must remain.
	minThroughput = 0.8
	// normalLatency is the longest time for a write and a list after an overload.
	normalLatency = 250 * time.Millisecond
	// overloadStreams is the number of event streams that accompany the last case.
	overloadStreams = 60
)

func overloadDrills() []drill {
	return []drill{{
		name: "overload", driver: testbed.DriverExec, servers: 3, clients: 1, lane: exclusiveLane,
		runTime: 90 * time.Second, cases: 4, limit: 10 * time.Second, counts: []string{countMoved, countDoubled},
		run: overload,
		prepare: func(ctx context.Context, r *rig) error {
			for _, n := range r.bed.Nodes {
				if err := n.ReserveCore(ctx); err != nil {
					return err
				}
			}
			return r.start(ctx, testbed.Job{Count: len(r.bed.Nodes), Group: "singleton = true"})
		},
	}}
}

// overload opens all connections at once, or sends three times the sustainable rate of writes, of lists, or of writes
// beside event streams. Another client's failed writes count as lost. It returns the time until requests are fast.
func overload(ctx context.Context, r *rig, run int) (time.Duration, error) {
	l, err := newAPILoad(r.bed.Nodes[:r.drill.servers])
	if err != nil {
		return 0, err
	}
	defer l.close()

	tasks, tasksErr := r.takeSnapshot(ctx, r.bed.Nodes...)
	before, err := r.stability(ctx)
	if err := errors.Join(tasksErr, err); err != nil {
		return 0, err
	}

	switch run {
	case 0:
		err = r.connectAtOnce(ctx, l)
	case 1:
		err = r.checkThroughput(ctx, "writes", l, l.write, 0)
	case 2:
		err = r.checkThroughput(ctx, "lists", l, l.list, 0)
	default:
		err = r.checkThroughput(ctx, "writes beside streams", l, l.write, overloadStreams)
	}

	_, recoveryErr := waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, normalLatency)
		defer cancel()
		return errors.Join(l.write(ctx), l.list(ctx))
	})
	took := time.Since(l.lastSent)

	after, afterErr := r.stability(ctx)
	if afterErr == nil && after != before {
		afterErr = fmt.Errorf("there was an election or a lost lease: %s, and before: %s", after, before)
	}
	return took, errors.Join(err, recoveryErr, afterErr, r.checkTasks(ctx, tasks))
}

// connectAtOnce sends writes on as many new connections as the servers accept, as clients do after a brief outage.
func (r *rig) connectAtOnce(ctx context.Context, l *apiLoad) error {
	for range overloadRounds {
		start := time.Now()
		var clients errgroup.Group
		for range loadConns * len(l.servers) {
			clients.Go(func() error {
				if err := l.write(ctx); !errors.Is(err, errRejected) {
					return err
				}
				return nil
			})
		}
		err := clients.Wait()
		l.lastSent = time.Now()
		r.progress("%d connections to each server took %.1f s", loadConns, time.Since(start).Seconds())

		l.close()
		if err := errors.Join(err, pause.For(ctx, time.Second)); err != nil {
			return err
		}
	}
	return nil
}

func (r *rig) checkThroughput(ctx context.Context, name string, l *apiLoad, send request, streams int) error {
	stop, err := r.keepWriting(ctx, *l.raw)
	if err != nil {
		return err
	}
	defer stop()

	var streaming sync.WaitGroup
	defer streaming.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range streams {
		streaming.Go(func() {
			for pause.For(ctx, time.Second) == nil {
				_ = l.stream(ctx) // a server ends a stream that falls behind
			}
		})
	}

	if _, err := peakRate(ctx, send); err != nil { // until the state and the heaps have their final size
		return err
	}
	first, err := measureOverload(ctx, l, send, 1)
	r.progress("%s, while the clients connect: %s", name, first)
	if err != nil {
		return err
	}

	got, err := measureOverload(ctx, l, send, overloadRounds)
	r.progress("%s: %s", name, got)
	if want := minThroughput * got.peak; got.served < want {
		err = errors.Join(err, fmt.Errorf("served %.0f %s per second, want %.0f", got.served, name, want))
	}
	return err
}

// throughput holds requests per second.
type throughput struct{ peak, served, rejected float64 }

func (t throughput) String() string {
	return fmt.Sprintf("peak %.0f/s; at %d times that, %.0f/s served (%.0f %%) and %.0f/s rejected", t.peak,
		overloadFactor, t.served, 100*t.served/t.peak, t.rejected)
}

// measureOverload alternates between the peak rate and an overload, because the speed of a machine varies.
func measureOverload(ctx context.Context, l *apiLoad, send request, rounds int) (mean throughput, err error) {
	for range rounds {
		peak, err := peakRate(ctx, send)
		if err != nil {
			return mean, err
		}

		served, rejected, err := l.offer(ctx, send, overloadFactor*peak)
		mean.peak += peak / float64(rounds)
		mean.served += served / float64(rounds)
		mean.rejected += rejected / float64(rounds)
		if err != nil {
			return mean, err
		}
	}
	return mean, nil
}

// stability returns a description that changes with an election or a change of a node's status.
func (r *rig) stability(ctx context.Context) (string, error) {
	via := r.bed.Nodes[0]
	term, termErr := metricSum(ctx, via, "drover_raft_term")
	nodes, _, err := via.API.Nodes(ctx, api.QueryOptions{})
	if err := errors.Join(termErr, err); err != nil {
		return "", err
	}

	text := fmt.Sprint("term ", term)
	for _, item := range nodes {
		n, _, err := via.API.Node(ctx, item.ID, api.QueryOptions{})
		if err != nil {
			return "", err
		}
		if n.Status != state.NodeStatusReady {
			return "", fmt.Errorf("node %s is %s", n.Name, n.Status)
		}
		text += fmt.Sprintf(", %s ready since %d", n.Name, n.StatusUpdatedAt)
	}
	return text, nil
}

// metricSum returns the sum of all series of an agent's gauge or counter.
func metricSum(ctx context.Context, n *testbed.Node, name string) (sum float64, err error) {
	view, err := n.API.Metrics(ctx)
	if err != nil {
		return 0, err
	}

	err = fmt.Errorf("%s has no metric %s", n.Name, name)
	for _, v := range append(view.Gauges, view.Counters...) {
		if v.Name == name {
			sum, err = sum+v.Value, nil
		}
	}
	return sum, err
}
