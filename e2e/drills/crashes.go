package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

func crashDrills() []drill {
	base := drill{
		driver: testbed.DriverContainerd, servers: 3, clients: 2, lane: 1,
		counts: []string{countOrphans, countDoubled}, prepare: startSpreadJob,
	}
	nonLeaderCrash, leaderCrash := base, base
	nonLeaderCrash.name = "machine-death"
	nonLeaderCrash.lane = exclusiveLane
	nonLeaderCrash.limitP50 = 10 * time.Second
	nonLeaderCrash.limit = 30 * time.Second
	nonLeaderCrash.runTime = 10 * time.Second
	nonLeaderCrash.run = func(ctx context.Context, r *rig, i int) (time.Duration, error) {
		leader, err := r.bed.Leader(ctx)
		if err != nil {
			return 0, err
		}
		victim := r.bed.Nodes[i%len(r.bed.Nodes)]
		if victim == leader {
			victim = r.bed.Nodes[len(r.bed.Nodes)-1-i%r.drill.clients]
		}
		return crashNode(ctx, r, victim)
	}
	leaderCrash.name = "leader-machine-death"
	leaderCrash.limit = 20 * time.Second
	leaderCrash.runTime = 10 * time.Second
	leaderCrash.run = func(ctx context.Context, r *rig, i int) (time.Duration, error) {
		leader, err := r.transferLeadership(ctx, r.bed.Nodes[i%r.drill.servers])
		if err != nil {
			return 0, err
		}
		return crashNode(ctx, r, leader)
	}
	return []drill{nonLeaderCrash, leaderCrash}
}

// startSpreadJob runs two allocations per node.
func startSpreadJob(ctx context.Context, r *rig) error {
	return r.start(ctx, testbed.Job{Count: 2 * len(r.bed.Nodes)})
}

// transferLeadership makes server n the leader, so that the drills do not always kill the same node.
func (r *rig) transferLeadership(ctx context.Context, n *testbed.Node) (*testbed.Node, error) {
	leader, err := r.bed.Leader(ctx)
	if err != nil || leader == n {
		return leader, err
	}
	self, err := n.API.AgentSelf(ctx)
	if err != nil {
		return nil, err
	}
	// The request may need a retry: the first attempt can fail on a connection to the leader from before its node
	// rebooted.
	if _, err := waitfor.Poll(ctx, 10*time.Second, 200*time.Millisecond, func(ctx context.Context) error {
		_, err := n.API.TransferLeadership(ctx, self.NodeID, api.WriteOptions{})
		return err
	}); err != nil {
		return nil, fmt.Errorf("transfer leadership to %s: %w", n.Name, err)
	}
	_, err = waitfor.Poll(ctx, 10*time.Second, 20*time.Millisecond, func(ctx context.Context) (err error) {
		if leader, err = r.bed.Leader(ctx); err == nil && leader != n {
			err = fmt.Errorf("the leader is %s, want %s", leader.Name, n.Name)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	_, err = r.bed.WaitReady(ctx, 10*time.Second)
	return leader, err
}

// crashNode powers off a node that runs allocations and returns the time until they have been replaced on other nodes.
// It then boots the node and waits until each allocation runs exactly once.
func crashNode(ctx context.Context, r *rig, victim *testbed.Node) (time.Duration, error) {
	if err := r.ensureAllocs(ctx, victim); err != nil {
		return 0, err
	}
	others := r.bed.Except(victim)
	dead := len(taskProcesses(victim))
	start := time.Now()
	if err := victim.Crash(); err != nil {
		return 0, err
	}
	if _, err := waitfor.Poll(ctx, 3*r.drill.limit, 50*time.Millisecond, r.converged(others...)); err != nil {
		return 0, fmt.Errorf("%d allocations of %s were not rescheduled: %w", dead, victim.Name, err)
	}
	took := time.Since(start)
	if err := victim.PowerOn(); err != nil {
		return 0, err
	}
	if _, err := r.bed.WaitReady(ctx, time.Minute); err != nil {
		return 0, fmt.Errorf("after rebooting %s: %w", victim.Name, err)
	}
	return took, r.waitStable(ctx, 2*time.Second)
}

// ensureAllocs makes sure that a node runs an allocation. A rebooted node is empty until one is placed on it.
func (r *rig) ensureAllocs(ctx context.Context, n *testbed.Node) error {
	if len(taskProcesses(n)) > 0 {
		return nil
	}
	// Stop allocations on other nodes until one is placed here. The scheduler prefers the emptiest node.
	for range 2 * len(r.bed.Nodes) {
		p, err := r.takeSnapshot(ctx, r.bed.Nodes...)
		if err != nil {
			return err
		}
		if len(p.live) == 0 {
			break
		}
		r.progress("moving an allocation so that %s has one", n.Name)
		if err := r.move(ctx, slices.Min(slices.Collect(maps.Keys(p.live)))); err != nil {
			return fmt.Errorf("move an allocation to %s: %w", n.Name, err)
		}
		if len(taskProcesses(n)) > 0 {
			return nil
		}
	}
	return fmt.Errorf("no allocation was placed on %s", n.Name)
}

// move stops an allocation and waits until it has exited. Until its replacement is healthy both run, which would count
// as a duplicate.
func (r *rig) move(ctx context.Context, id string) error {
	if _, err := r.bed.Nodes[0].API.StopAllocation(ctx, id, api.WriteOptions{}); err != nil {
		return err
	}
	_, err := waitfor.Poll(ctx, time.Minute, 50*time.Millisecond, func(ctx context.Context) error {
		p, err := r.takeSnapshot(ctx, r.bed.Nodes...)
		if err != nil {
			return err
		}
		if _, runs := p.live[id]; runs {
			return fmt.Errorf("allocation %s is still running", id)
		}
		return r.converged(r.bed.Nodes...)(ctx)
	})
	return err
}

// waitStable waits until every slot has one allocation and nothing else is running, and checks this again after delay.
// On failure it counts the orphans and duplicates.
func (r *rig) waitStable(ctx context.Context, delay time.Duration) error {
	_, err := waitfor.Poll(ctx, time.Minute, 100*time.Millisecond, r.converged(r.bed.Nodes...))
	if err == nil {
		_ = pause.For(ctx, delay)
		// A single snapshot may fall between a task's exit and its status update.
		_, err = waitfor.Poll(ctx, 2*time.Second, 100*time.Millisecond, r.converged(r.bed.Nodes...))
	}
	if err == nil {
		return nil
	}
	p, snapshotErr := r.takeSnapshot(ctx, r.bed.Nodes...)
	if snapshotErr != nil {
		return snapshotErr
	}
	r.tally.extra[countOrphans] += p.orphans
	r.tally.extra[countDoubled] += p.doubled
	for _, a := range p.live {
		r.progress("%s is running as %s on %s, placed at index %d", a.Name, a.ID, a.NodeName, a.CreateIndex)
	}
	return fmt.Errorf("settle: %w", err)
}
