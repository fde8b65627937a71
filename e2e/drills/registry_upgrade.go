package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// registryUpgrade upgrades a cluster of version 0.5.0 that runs private images, while their registry is down.
type registryUpgrade struct{ clusterUpgrade }

func registryUpgradeDrills() []drill {
	u := &registryUpgrade{}
	return []drill{{
		name: "registry-upgrade", driver: testbed.DriverContainerd, servers: 3, lane: 3, once: true,
		runTime: 5 * time.Minute, limit: time.Minute, registry: true, released: released.Level5, ownBinaries: true,
		prepare: u.prepare, run: u.run,
	}}
}

func (u *registryUpgrade) prepare(ctx context.Context, r *rig) error {
	u.rig, u.original, u.next = r, r.bed.Drover, r.binary
	err := r.registry.Start(ctx)
	defer r.registry.Stop()
	if err != nil {
		return err
	}

	auth := fmt.Sprintf("auth {\nusername = %q\npassword = %q\n}", r.registry.User, r.registry.Password)
	for _, j := range registryJobs() {
		image, _, err := r.registry.Push(ctx, r.hello, j.name+":1", "1", 1<<20)
		if err != nil {
			return err
		}

		job := testbed.Job{
			ID: j.name, Count: j.count, Image: image, Config: auth, CPU: 20, MemoryMB: 32,
			Network: testbed.PodNetwork, Env: map[string]string{"HELLO_ADDR": ":80"},
		}
		file := filepath.Join(r.dir, j.name+".nomad.hcl")
		err = errors.Join(os.WriteFile(file, []byte(job.String()), 0o600), u.drover(ctx, "job", "run", file))
		if err != nil {
			return err
		}
	}
	return awaitBuild(ctx, r.bed.Nodes[0], "1")
}

// run checks that the nodes verify the images once the registry returns, and that a failover then works without it.
func (u *registryUpgrade) run(ctx context.Context, r *rig, _ int) (time.Duration, error) {
	before := testbed.Tasks(r.bed.Nodes...)
	err := runSteps(ctx, u.upgrade, u.finalize, u.awaitUnverified(len(registryJobs())),
		r.registry.Start, u.awaitUnverified(0), wait(spareCopyTime))
	r.registry.Stop()
	if err != nil {
		return 0, err
	}
	if after := testbed.Tasks(r.bed.Nodes...); !maps.Equal(before, after) {
		return 0, fmt.Errorf("the tasks have changed from %v to %v", before, after)
	}

	_, took, err := crashSingleReplica(ctx, r, "1")
	return took, err
}

// awaitUnverified returns a step that waits until the cluster warns of the images of this many jobs.
func (u *registryUpgrade) awaitUnverified(want int) step {
	check := func(ctx context.Context) error {
		o, err := u.bed.Nodes[0].API.Overview(ctx)
		if err != nil {
			return err
		}

		got := 0
		for _, p := range o.Warnings {
			if p.Condition == state.ConditionImageUnverified {
				got++
			}
		}
		if got != want {
			return fmt.Errorf("%d jobs have unverified images, want %d", got, want)
		}
		return nil
	}
	return func(ctx context.Context) error { return eventually(ctx, check) }
}
