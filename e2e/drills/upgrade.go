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
	"github.com/drover-io/drover/state"
)

// upgradeDrills returns the drills that upgrade the agents of the latest release, one agent per run.
func upgradeDrills() []drill {
	base := drill{
		driver: testbed.DriverContainerd, servers: 3, clients: 2, lane: 2, runTime: 2 * time.Second,
		counts: []string{countMoved, countDoubled, countOrphans, countLogLines},
	}
	base.released = released.Level7

	open, serving := base, base
	open.name = "upgrade"
	open.openCluster = true
	open.prepare = func(ctx context.Context, r *rig) error {
		if err := prepareWrites(ctx, r); err != nil {
			return err
		}
		return r.start(ctx, testbed.Job{Count: 2 * len(r.bed.Nodes), Env: numberedLines()})
	}
	open.run = upgrade
	open.finish = func(ctx context.Context, r *rig) error {
		if err := secure(ctx, r); err != nil {
			return fmt.Errorf("operator secure: %w", err)
		}
		return checkUpgraded(ctx, r)
	}

	serving.name = "upgrade-secure"
	serving.runTime = 10 * time.Second
	serving.prepare = inOrder(prepareServing, atLevel(7), createDirectory)
	serving.run = upgradeServing
	serving.finish = inOrder(atLevel(state.MaxLevel), convertDirectory, checkUpgradedServing)

	return []drill{open, serving}
}

// createDirectory creates a volume without a size, which is a directory below level 8.
func createDirectory(ctx context.Context, r *rig) error {
	return r.bed.Nodes[0].Do(ctx, "volume", "create", "files", "--node", r.bed.Nodes[r.drill.servers].Name)
}

// convertDirectory checks that the upgrade has left that directory alone, and that it needs no size to be converted.
func convertDirectory(ctx context.Context, r *rig) error {
	n := r.bed.Nodes[0]
	expect := func(volumeType string) step {
		return func(ctx context.Context) error {
			v, _, err := n.API.Volume(ctx, "files", api.QueryOptions{})
			if err == nil && v.Type != volumeType {
				err = fmt.Errorf("the volume has the type %s, want %s", v.Type, volumeType)
			}
			return err
		}
	}

	convert := func(ctx context.Context) error { return n.Do(ctx, "volume", "convert", "files") }
	return runSteps(ctx, expect(api.VolumeTypeCreated), convert, expect(api.VolumeTypePool))
}

// inOrder returns a function that runs the steps until one fails.
func inOrder(steps ...func(context.Context, *rig) error) func(context.Context, *rig) error {
	return func(ctx context.Context, r *rig) error {
		for _, step := range steps {
			if err := step(ctx, r); err != nil {
				return err
			}
		}
		return nil
	}
}

func atLevel(level int) func(context.Context, *rig) error {
	return func(ctx context.Context, r *rig) error { return r.checkLevel(ctx, level) }
}

// upgrade replaces one agent with the current binary and returns the time until it is healthy. One worker goes first,
// so that it talks to released servers, and the other worker goes last.
func upgrade(ctx context.Context, r *rig, run int) (time.Duration, error) {
	order := append([]*testbed.Node{r.bed.Nodes[3]}, append(r.bed.Nodes[:3:3], r.bed.Nodes[4:]...)...)
	n := order[run]
	before, err := r.takeSnapshot(ctx, r.bed.Nodes...)
	if err != nil {
		return 0, err
	}
	if err := n.StopAgent(ctx, syscall.SIGTERM, 20*time.Second); err != nil {
		return 0, err
	}
	start := time.Now()
	n.Binary = r.bed.Drover
	if err := n.StartAgent(); err != nil {
		return 0, err
	}
	if _, err := waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, n.CheckHealthy); err != nil {
		return 0, err
	}
	took := time.Since(start)
	if _, err := r.bed.WaitReady(ctx, time.Minute); err != nil {
		return 0, err
	}
	if err := r.writeUnderEachLeader(ctx, run); err != nil {
		return 0, err
	}
	return took, r.checkTasksAndLogs(ctx, before)
}

// writeUnderEachLeader makes each server the leader in turn and writes through every agent.
func (r *rig) writeUnderEachLeader(ctx context.Context, run int) error {
	for i, leader := range r.bed.Nodes[:r.drill.servers] {
		if _, err := r.transferLeadership(ctx, leader); err != nil {
			return err
		}
		for j, through := range r.bed.Nodes {
			job := *r.writes.job
			job.ID = fmt.Sprintf("w-%d-%d-%d", run, i, j)
			job.Name = job.ID
			_, err := through.API.RegisterJob(ctx, &api.JobRegisterRequest{Job: &job}, api.WriteOptions{})
			if err != nil {
				return fmt.Errorf("write through %s while %s is the leader: %w", through.Name, leader.Name, err)
			}
			r.writes.add(ack{id: job.ID})
			r.tally.acked++
		}
	}
	return nil
}

// secure converts the upgraded cluster to a secure one, while jobs are registered through all agents.
func secure(ctx context.Context, r *rig) error {
	before, err := r.takeSnapshot(ctx, r.bed.Nodes...)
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
	r.progress("secured the cluster during %d writes", r.writes.count()-r.tally.acked)
	r.tally.acked = r.writes.count()
	return r.checkTasksAndLogs(ctx, before)
}

// checkUpgraded checks that the upgraded agents have every write, that all servers have the same rows, and that the
// exit of a task started by the released version is detected.
func checkUpgraded(ctx context.Context, r *rig) error {
	servers := r.bed.Nodes[:r.drill.servers]
	for _, n := range servers {
		if err := r.countMissing(ctx, n, true); err != nil {
			return fmt.Errorf("read from %s: %w", n.Name, err)
		}
	}
	if _, err := waitfor.Poll(ctx, 20*time.Second, 100*time.Millisecond, func(ctx context.Context) error {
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
	before, err := r.takeSnapshot(ctx, r.bed.Nodes...)
	if err != nil {
		return err
	}
	old := taskProcesses(r.bed.Nodes[r.drill.servers])
	if len(old) == 0 {
		return errors.New("no task is running on the first upgraded node")
	}
	if err := syscall.Kill(old[0].PID, syscall.SIGKILL); err != nil {
		return err
	}
	_, err = waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, func(ctx context.Context) error {
		now, err := r.takeSnapshot(ctx, r.bed.Nodes...)
		if err == nil && now.restarts != before.restarts+1 {
			err = errors.New("the exit of a task that a released agent started was not detected")
		}
		return errors.Join(err, r.converged(r.bed.Nodes...)(ctx))
	})
	return err
}

// releasedBinaries builds the releases that the drills need and returns their paths by commit. It must run outside the
// cluster's network namespace.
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
