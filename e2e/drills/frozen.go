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
	"github.com/drover-io/drover/state"
)

// freezeDuration is how long an agent is frozen: long enough to be detected, but far below lost_after.
const freezeDuration = 20 * time.Second

const handshakesMetric = "drover_peer_handshakes_total"

// maxHandshakes lets the two other servers replace each of their connections to a frozen one.
const maxHandshakes = 30

func frozenDrills() []drill {
	return []drill{{
		name: "agent-frozen", driver: testbed.DriverContainerd, servers: 3, lane: 4, runTime: 27 * time.Second,
		counts: []string{countMoved, countDoubled, countOrphans}, prepare: startSpreadJob, run: freeze,
	}}
}

// freeze suspends and later resumes an agent. Successive runs cover every node, including the leader. It returns the
// time until the node is ready again.
func freeze(ctx context.Context, r *rig, run int) (took time.Duration, err error) {
	victim := r.bed.Nodes[run%len(r.bed.Nodes)]
	observer := r.bed.Nodes[(run+1)%len(r.bed.Nodes)]
	before, err := r.takeSnapshot(ctx, observer)
	handshakes, metricErr := metricSum(ctx, victim, handshakesMetric)
	if err := errors.Join(err, metricErr); err != nil {
		return 0, err
	}
	if err := victim.SignalAgent(syscall.SIGSTOP); err != nil {
		return 0, err
	}
	frozen := time.Now()
	defer func() {
		if err != nil {
			err = errors.Join(err, victim.SignalAgent(syscall.SIGCONT))
		}
	}()
	if _, err := waitfor.Poll(ctx, freezeDuration, 100*time.Millisecond, func(ctx context.Context) error {
		status, err := nodeStatus(ctx, observer, victim)
		if err == nil && status != state.NodeStatusDisconnected {
			err = fmt.Errorf("%s is frozen and its node is %s, want %s", victim.Name, status,
				state.NodeStatusDisconnected)
		}
		return err
	}); err != nil {
		return 0, err
	}
	r.progress("%s was disconnected %.1f s after it was frozen", victim.Name, time.Since(frozen).Seconds())
	_ = pause.For(ctx, freezeDuration-time.Since(frozen))
	if err := victim.SignalAgent(syscall.SIGCONT); err != nil {
		return 0, err
	}
	start := time.Now()
	if _, err := waitfor.Poll(ctx, time.Minute, 50*time.Millisecond, r.checkRecovered); err != nil {
		return 0, fmt.Errorf("after resuming the agent: %w", err)
	}
	took = time.Since(start)
	_ = pause.For(ctx, observationPeriod)

	total, err := metricSum(ctx, victim, handshakesMetric)
	r.progress("%s performed %.0f handshakes", victim.Name, total-handshakes)
	if total-handshakes > maxHandshakes {
		err = fmt.Errorf("%s performed %.0f handshakes, want at most %d", victim.Name, total-handshakes, maxHandshakes)
	}
	return took, errors.Join(err, r.checkTasks(ctx, before))
}
