package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	// partitionDuration is how long links stay cut. Leases are overdue after 3 s, the probes of all voters agree within
	// 3 s more, and an eviction guard that released one node every 10 s would have done so.
	partitionDuration = 20 * time.Second
	// observationPeriod is how long the cluster is watched after it has recovered. A new leader marks no node as down
	// for three lease periods.
	observationPeriod = 6 * time.Second
)

func partitionDrills() []drill {
	cut := func(name, driver string, servers, clients, lane int) drill {
		return drill{
			name: name, driver: driver, servers: servers, clients: clients, lane: lane, runTime: 29 * time.Second,
			counts: []string{countMoved, countDoubled, countOrphans}, prepare: startSpreadJob,
			run: func(ctx context.Context, r *rig, i int) (time.Duration, error) {
				return partition(ctx, r, i, r.bed.Nodes[i%servers])
			},
		}
	}
	return []drill{
		// Servers are cut off, and the remaining one has no quorum.
		cut("cut-2-of-3", testbed.DriverContainerd, 3, 0, 3),
		cut("cut-4-of-5", testbed.DriverExec, 5, 0, 4),
		// The leader keeps its quorum and sees almost all nodes as unreachable, so only the eviction guard prevents
		// rescheduling.
		cut("cut-4-of-5-clients", testbed.DriverExec, 1, 4, 5),
	}
}

// partition disconnects all nodes but one at the same time and later reconnects them. It returns the time from
// reconnection until the cluster has recovered.
func partition(ctx context.Context, r *rig, run int, connected *testbed.Node) (time.Duration, error) {
	before, err := r.takeSnapshot(ctx, r.bed.Nodes...)
	if err != nil {
		return 0, err
	}
	for _, n := range r.bed.Except(connected) {
		if err := n.CutLink(); err != nil {
			return 0, err
		}
	}
	_ = pause.For(ctx, partitionDuration)
	if err := r.checkProcessesUnchanged(before); err != nil {
		r.tally.restarted++
		return 0, fmt.Errorf("while the links were cut: %w", err)
	}
	if r.drill.servers == 1 {
		if err := r.checkEvictionsPaused(ctx, connected); err != nil {
			return 0, err
		}
	}
	for _, n := range r.bed.Except(connected) {
		if err := n.HealLink(); err != nil {
			return 0, err
		}
		n.API.Close() // existing connections would wait for retransmissions
	}
	healed := time.Now()
	if _, err := waitfor.Poll(ctx, time.Minute, 50*time.Millisecond, r.checkRecovered); err != nil {
		return 0, fmt.Errorf("heal: %w", err)
	}
	took := time.Since(healed)
	if err := r.writeOne(ctx, fmt.Sprintf("healed-%d", run)); err != nil {
		return 0, fmt.Errorf("write after healing: %w", err)
	}
	_ = pause.For(ctx, observationPeriod)
	return took, r.checkTasks(ctx, before)
}

// writeOne registers a job with no allocations and reads it back.
func (r *rig) writeOne(ctx context.Context, id string) error {
	if err := r.register(ctx, r.helloJob(testbed.Job{ID: id})); err != nil {
		return err
	}
	r.tally.acked++
	if _, _, err := r.bed.Nodes[len(r.bed.Nodes)-1].API.Job(ctx, id, api.QueryOptions{}); err != nil {
		r.tally.lost++
		return fmt.Errorf("read it back: %w", err)
	}
	return nil
}

// checkRecovered returns nil if every node is ready and every allocation is running.
func (r *rig) checkRecovered(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := r.bed.WaitReady(ctx, callTimeout); err != nil {
		return err
	}
	return r.converged(r.bed.Nodes...)(ctx)
}

// checkEvictionsPaused returns nil if the leader sees all other nodes as unreachable and has paused evictions.
func (r *rig) checkEvictionsPaused(ctx context.Context, leader *testbed.Node) error {
	v, err := leader.API.Evictions(ctx)
	if err != nil {
		return err
	}
	for _, p := range v.Pools {
		if p.Holding && p.Silent == len(r.bed.Nodes)-1 {
			return nil
		}
	}
	return fmt.Errorf("the eviction guard has not paused evictions: %+v", v.Pools)
}

// checkTasks waits for the job to converge and counts the differences from before.
func (r *rig) checkTasks(ctx context.Context, before *snapshot) error {
	_, convergeErr := waitfor.Poll(ctx, 20*time.Second, 100*time.Millisecond, r.converged(r.bed.Nodes...))
	after, err := r.takeSnapshot(ctx, r.bed.Nodes...)
	if err != nil {
		return errors.Join(convergeErr, err)
	}
	r.countDisruptions(before, after)
	r.tally.extra[countOrphans] += after.orphans
	r.tally.extra[countDoubled] += after.doubled
	return convergeErr
}

// nodeStatus returns the status of node n as reported by the agent of via.
func nodeStatus(ctx context.Context, via, n *testbed.Node) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	nodes, _, err := via.API.Nodes(ctx, api.QueryOptions{})
	if err != nil {
		return "", err
	}
	for _, a := range nodes {
		if a.Name == n.Name {
			return a.Status, nil
		}
	}
	return "", fmt.Errorf("%s does not list node %s", via.Name, n.Name)
}
