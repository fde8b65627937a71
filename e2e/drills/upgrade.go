package main

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// upgradeDrills replace the agents of a released version one after another: each run is one agent.
func upgradeDrills() []drill {
	base := drill{
		driver: testbed.DriverContainerd, servers: 3, clients: 2, lane: 2, each: 2 * time.Second,
		counts: []string{countMoved, countDoubled, countOrphans, countLogLines},
	}
	open, serving := base, base
	open.name = "upgrade"
	open.released = released.Level2
	open.openCluster = true
	open.prepare = func(ctx context.Context, r *rig) error {
		if err := prepareWrites(ctx, r); err != nil {
			return err
		}
		return r.start(ctx, work{copies: 2 * len(r.bed.Nodes), tick: "50ms"})
	}
	open.run = upgrade
	open.finish = func(ctx context.Context, r *rig) error {
		if err := secure(ctx, r); err != nil {
			return fmt.Errorf("operator secure: %w", err)
		}
		return upgraded(ctx, r)
	}
	serving.name = "upgrade-secure"
	serving.released = released.Level3
	serving.each = 10 * time.Second
	serving.prepare = prepareServing
	serving.run = upgradeServing
	serving.finish = upgradedServing
	return []drill{open, serving}
}

// upgrade replaces one agent by today's: a client that then asks released servers first, the other client last.
// Measured is until the agent is well again.
func upgrade(ctx context.Context, r *rig, run int) (time.Duration, error) {
	order := append([]*testbed.Node{r.bed.Nodes[3]}, append(r.bed.Nodes[:3:3], r.bed.Nodes[4:]...)...)
	n := order[run]
	before, err := r.look(ctx, r.bed.Nodes...)
	if err != nil {
		return 0, err
	}
	if err := n.SignalAgent(syscall.SIGTERM); err != nil {
		return 0, err
	}
	if _, err := n.AgentEnd(ctx, 20*time.Second); err != nil {
		return 0, err
	}
	start := time.Now()
	n.Binary = r.bed.Drover
	if err := n.StartAgent(); err != nil {
		return 0, err
	}
	if _, err := waitfor.True(ctx, time.Minute, 20*time.Millisecond, wellAgain(n)); err != nil {
		return 0, err
	}
	took := time.Since(start)
	if _, err := r.bed.WaitReady(ctx, time.Minute); err != nil {
		return 0, err
	}
	if err := r.everyLeader(ctx, run); err != nil {
		return 0, err
	}
	return took, r.judgeCrowd(ctx, before)
}

// everyLeader has each server lead in turn, and writes through all of them.
func (r *rig) everyLeader(ctx context.Context, run int) error {
	for i, leader := range r.bed.Nodes[:r.drill.servers] {
		if _, err := r.leadWith(ctx, leader); err != nil {
			return err
		}
		for j, through := range r.bed.Nodes {
			job := *r.writes.job
			job.ID = fmt.Sprintf("w-%d-%d-%d", run, i, j)
			job.Name = job.ID
			_, err := through.API.RegisterJob(ctx, &api.JobRegisterRequest{Job: &job}, api.WriteOptions{})
			if err != nil {
				return fmt.Errorf("write through %s while %s leads: %w", through.Name, leader.Name, err)
			}
			r.writes.add(ack{id: job.ID})
			r.tally.acked++
		}
	}
	return nil
}

// secure makes the upgraded cluster a secure one, while jobs are registered through all agents.
func secure(ctx context.Context, r *rig) error {
	before, err := r.look(ctx, r.bed.Nodes...)
	if err != nil {
		return err
	}
	writing, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { r.write(writing, len(r.bed.Nodes), 0) })
	out, err := r.bed.Nodes[0].Drover(ctx, "operator", "secure")
	stop()
	wg.Wait()
	if err != nil || !strings.Contains(out, fmt.Sprintf("secure and has %d members", len(r.bed.Nodes))) {
		return errors.Join(err, errors.New(out))
	}
	r.progress("secured under %d writes", r.writes.count()-r.tally.acked)
	r.tally.acked = r.writes.count()
	return r.judgeCrowd(ctx, before)
}

// upgraded checks that today's agents know all that the released ones did: every write, the same rows on each server,
// and how a task ends that was started before them.
func upgraded(ctx context.Context, r *rig) error {
	servers := r.bed.Nodes[:r.drill.servers]
	for _, n := range servers {
		if err := r.missing(ctx, n, true); err != nil {
			return fmt.Errorf("read from %s: %w", n.Name, err)
		}
	}
	if _, err := waitfor.True(ctx, 20*time.Second, 100*time.Millisecond, func(ctx context.Context) error {
		var first *api.StateView
		for _, n := range servers {
			v, _, err := n.API.State(ctx, api.QueryOptions{Stale: true})
			if err != nil {
				return err
			}
			if first == nil {
				first = v
			}
			if v.Index != first.Index || !reflect.DeepEqual(v.Tables, first.Tables) {
				return fmt.Errorf("%s has %+v, %s has %+v", servers[0].Name, first, n.Name, v)
			}
		}
		return nil
	}); err != nil {
		return err
	}
	before, err := r.look(ctx, r.bed.Nodes...)
	if err != nil {
		return err
	}
	old := hellos(r.bed.Nodes[r.drill.servers])
	if len(old) == 0 {
		return errors.New("no task runs on the first node that was upgraded")
	}
	if err := syscall.Kill(old[0].PID, syscall.SIGKILL); err != nil {
		return err
	}
	_, err = waitfor.True(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		now, err := r.look(ctx, r.bed.Nodes...)
		if err == nil && now.restarts != before.restarts+1 {
			err = errors.New("the end of a task that a released agent started is not noticed")
		}
		return errors.Join(err, r.whole(r.bed.Nodes...)(ctx))
	})
	return err
}

// releasedBinaries are built once, outside the cluster's network.
func releasedBinaries(ctx context.Context, chosen []drill) (map[string]string, error) {
	paths := map[string]string{}
	for _, d := range chosen {
		if d.released == "" {
			continue
		}
		path, err := released.Binary(ctx, "bin", d.released)
		if err != nil {
			return nil, err
		}
		paths[d.released] = path
	}
	return paths, nil
}
