package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

func wipedDrills() []drill {
	processes := drill{
		name: "node-wiped", driver: testbed.DriverExec, servers: 3, clients: 2, lane: 3, runTime: 8 * time.Second,
		counts: []string{countOrphans, countDoubled}, limit: time.Minute, prepare: startSpreadJob, run: wipe,
		finish: checkStillStable,
	}
	// The embedded containerd stores its images and snapshots in the data directory, so they are wiped too.
	containers := processes
	containers.name = "node-wiped-containerd"
	containers.driver = testbed.DriverContainerd
	return []drill{processes, containers}
}

// wipe kills a worker's agent, removes its data directory and restarts it. It returns the time until each allocation
// runs exactly once and no unknown task is running.
func wipe(ctx context.Context, r *rig, run int) (time.Duration, error) {
	victim := r.bed.Nodes[r.drill.servers+run%r.drill.clients]
	if err := r.ensureAllocs(ctx, victim); err != nil {
		return 0, err
	}
	if err := victim.KillAgent(ctx); err != nil {
		return 0, err
	}
	if err := os.RemoveAll(filepath.Join(victim.Dir, "data")); err != nil {
		return 0, err
	}
	start := time.Now()
	if err := victim.StartAgent(); err != nil {
		return 0, err
	}
	if _, err := waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, victim.CheckHealthy); err != nil {
		return 0, fmt.Errorf("after wiping %s: %w", victim.Name, err)
	}
	if _, err := r.bed.WaitReady(ctx, time.Minute); err != nil {
		return 0, fmt.Errorf("after wiping %s: %w", victim.Name, err)
	}
	if err := r.waitStable(ctx, observationPeriod); err != nil {
		return 0, err
	}
	took := time.Since(start) - observationPeriod
	if err := r.newContainer(ctx, victim, fmt.Sprintf("after-%d", run)); err != nil {
		return 0, fmt.Errorf("after wiping %s: start a new task: %w", victim.Name, err)
	}
	return took, nil
}

// checkStillStable checks the cluster again a minute after the last run, because leftovers may appear late.
func checkStillStable(ctx context.Context, r *rig) error {
	_ = pause.For(ctx, time.Minute-observationPeriod)
	return r.waitStable(ctx, 0)
}
