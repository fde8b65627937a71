package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/agent/internal/datadir"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/state"
)

const (
	diskProbeInterval = 5 * time.Second
	// diskProbeTimeout is how long a probe may take before it counts as failed. A busy disk can take seconds.
	diskProbeTimeout = 5 * time.Second
)

// watchDisk maintains the conditions of the data directory's disk until ctx is canceled.
func (a *Agent) watchDisk(ctx context.Context) error {
	probe := a.opts.ProbeDisk
	if probe == nil {
		probe = func() error { return datadir.Probe(a.cfg.DataDir) }
		if a.client == nil { // a client does this itself, with its allocations
			disks, noAllocs := diskspace.DefaultConfig(a.cfg.DataDir), func(bool) []diskspace.Alloc { return nil }
			go disks.Watch(ctx, noAllocs) // ends when ctx is canceled; a hanging disk must not block shutdown
		}
	}

	for pause.Aligned(ctx, diskProbeInterval) == nil {
		result := make(chan error, 1)
		go func() { result <- probe() }() // ends when the disk responds; a hanging disk must not block shutdown
		a.awaitDiskProbe(ctx, result)
	}
	return ctx.Err()
}

// awaitDiskProbe records the result of a probe, and a failure for every timeout that passes without one.
func (a *Agent) awaitDiskProbe(ctx context.Context, result <-chan error) {
	for {
		select {
		case <-ctx.Done():
			return
		case err := <-result:
			a.observeDisk(err)
			if a.server == nil { // a server advertises this through gossip
				a.conditions.Observe(state.ConditionDiskNearlyFull, a.cfg.DataDir, a.self.Writable())
			}
			return
		case <-time.After(diskProbeTimeout):
			a.observeDisk(fmt.Errorf("a write to %s has not finished within %s", a.cfg.DataDir, diskProbeTimeout))
		}
	}
}

func (a *Agent) observeDisk(err error) {
	if !a.conditions.Observe(state.ConditionDiskFailing, a.cfg.DataDir, err) {
		return
	}

	if err != nil {
		a.log.Error("cannot write to the data directory", "error", err)
	} else {
		a.log.Info("the data directory is writable again")
	}
	if a.client != nil {
		a.client.LookAgain()
	}
}
