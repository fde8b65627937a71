package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	// briefOutage is how long a node is unreachable. Its lease becomes overdue, but the outage is too short for the
	// node to be marked down.
	briefOutage = 3500 * time.Millisecond
	// maxOverrun is by how much such an outage may last longer before it is no longer brief.
	maxOverrun = 500 * time.Millisecond
	// starvationDuration is how long a starved agent runs for only starvedSlice out of every starvedPeriod.
	starvationDuration = 12 * time.Second
	starvedSlice       = 20 * time.Millisecond
	starvedPeriod      = 2 * time.Second
	// outageObservation is how long the cluster is watched after an outage: longer than a round of probes.
	outageObservation = 3 * time.Second
)

// outageFault disturbs a node, and returns once the disturbance has ended.
type outageFault func(context.Context, *testbed.Node) error

// outageDrills returns the drills in which a node only appears to have failed, and must keep its allocations.
func outageDrills() []drill {
	outage := func(name string, lane int, length time.Duration, fault outageFault) drill {
		return drill{
			name: name, driver: testbed.DriverExec, servers: 3, clients: 1, lane: lane,
			runTime: length + outageObservation + time.Second,
			counts:  []string{countMoved, countDoubled, countOrphans}, prepare: startSpreadJob,
			run: func(ctx context.Context, r *rig, run int) (time.Duration, error) {
				return surviveOutage(ctx, r, r.bed.Nodes[run%len(r.bed.Nodes)], fault)
			},
		}
	}
	return []drill{
		outage("brief-partition", 4, briefOutage, cutBriefly),
		outage("machine-paused", 5, briefOutage, pauseMachine),
		outage("agent-starved", 6, starvationDuration, starveAgent),
	}
}

// surviveOutage injects a fault into a node, and returns the time from its end until the cluster has recovered.
func surviveOutage(ctx context.Context, r *rig, victim *testbed.Node, fault outageFault) (time.Duration, error) {
	before, err := r.takeSnapshot(ctx, r.bed.Nodes...)
	if err != nil {
		return 0, err
	}
	if err := fault(ctx, victim); err != nil {
		return 0, err
	}
	took, err := waitfor.Poll(ctx, time.Minute, 50*time.Millisecond, r.checkRecovered)
	if err != nil {
		return 0, fmt.Errorf("after the outage of %s: %w", victim.Name, err)
	}
	_ = pause.For(ctx, outageObservation)
	return took, r.checkTasks(ctx, before)
}

// cutBriefly keeps the link up. Losing the carrier flushes the ARP cache, which extends an outage by up to a second.
func cutBriefly(ctx context.Context, n *testbed.Node) error {
	const all = "ip version 4"
	end := time.Now().Add(briefOutage)
	restore, err := n.DropPackets(all, all)
	if err != nil {
		return err
	}
	if err := errors.Join(pause.For(ctx, time.Until(end)), restore()); err != nil {
		return err
	}

	if late := time.Since(end); late > maxOverrun {
		return fmt.Errorf("the outage ended %s late: repeat the drill on an idle machine", late.Round(time.Millisecond))
	}
	return nil
}

// pauseMachine stops the agent and the machine's network together, as a hypervisor does during a migration.
func pauseMachine(ctx context.Context, n *testbed.Node) error {
	return errors.Join(n.SignalAgent(syscall.SIGSTOP), cutBriefly(ctx, n), n.SignalAgent(syscall.SIGCONT))
}

// starveAgent gives the agent one percent of the time, in short slices.
func starveAgent(ctx context.Context, n *testbed.Node) error {
	for range starvationDuration / starvedPeriod {
		if err := errors.Join(n.SignalAgent(syscall.SIGSTOP), pause.For(ctx, starvedPeriod-starvedSlice),
			n.SignalAgent(syscall.SIGCONT), pause.For(ctx, starvedSlice)); err != nil {
			return err
		}
	}
	return nil
}
