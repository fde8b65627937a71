package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// spareCopyTime is how long the cluster has to copy images to a second node before the registry stops.
const spareCopyTime = 30 * time.Second

func registryDrills() []drill {
	return []drill{{
		name: "registry", driver: testbed.DriverContainerd, servers: 3, clients: 2, lane: 3, once: true,
		runTime: 3 * time.Minute, limit: time.Minute, registry: true,
		prepare: rollOutFromRegistry,
		run:     healWithoutRegistry,
	}}
}

// registryJob is a job with a separate repository, so that no other job brings its image to a node.
type registryJob struct {
	name  string
	count int
}

func registryJobs() []registryJob { return []registryJob{{"web", 5}, {"single", 1}} }

// rollOutFromRegistry deploys two builds of each job's private, moving tag, and then stops the registry.
func rollOutFromRegistry(ctx context.Context, r *rig) error {
	via, registry := r.bed.Nodes[0], r.registry
	err := registry.Start(ctx)
	defer registry.Stop()
	if err != nil {
		return err
	}

	login := exec.CommandContext(ctx, r.bed.Drover, "registry", "login", registry.Addr(), "--username", registry.User,
		"--password-stdin")
	login.Env, login.Stdin = append(os.Environ(), via.Env()...), strings.NewReader(registry.Password)
	if out, err := login.CombinedOutput(); err != nil {
		return fmt.Errorf("log in: %w: %s", err, out)
	}

	for _, version := range []string{"1", "2"} {
		for _, j := range registryJobs() {
			image, _, err := registry.Push(ctx, r.hello, j.name+":latest", version, 1<<20)
			if err != nil {
				return err
			}
			if err := via.Do(ctx, "deploy", image, "--name", j.name, "--count", fmt.Sprint(j.count),
				"--port", "8080", "--publish", "--memory", "32"); err != nil {
				return err
			}
		}
		if err := awaitBuild(ctx, via, version); err != nil {
			return err
		}
	}

	for _, n := range r.bed.Nodes {
		if len(testbed.Tasks(n)) == 0 {
			return fmt.Errorf("the rollout has not reached %s", n.Name)
		}
	}
	return pause.For(ctx, spareCopyTime)
}

// healWithoutRegistry crashes the node of the single replica, and then rolls both jobs back. It returns the time until
// everything served again after the crash.
func healWithoutRegistry(ctx context.Context, r *rig, _ int) (time.Duration, error) {
	via, took, err := crashSingleReplica(ctx, r, "2")
	if err != nil {
		return 0, err
	}

	for _, j := range registryJobs() {
		if err := via.Do(ctx, "job", "revert", "--timeout", "3m", j.name, "0"); err != nil {
			return 0, err
		}
	}
	return took, awaitBuild(ctx, via, "1")
}

// crashSingleReplica returns a surviving node, and the time until all registryJobs served a version again.
func crashSingleReplica(ctx context.Context, r *rig, version string) (via *testbed.Node, _ time.Duration, _ error) {
	allocs, err := allocations(ctx, r.bed.Nodes[0], "single")
	live := testbed.Live(allocs)
	if len(live) != 1 {
		return nil, 0, errors.Join(err, fmt.Errorf("the single replica has %d allocations", len(live)))
	}
	victim := r.bed.Node(live[0].NodeName)
	via = r.bed.Nodes[slices.IndexFunc(r.bed.Nodes, func(n *testbed.Node) bool { return n != victim })]

	start := time.Now()
	if err := errors.Join(victim.Crash(), awaitBuild(ctx, via, version)); err != nil {
		return nil, 0, fmt.Errorf("after the crash of %s: %w", victim.Name, err)
	}
	return via, time.Since(start), nil
}

// awaitBuild waits until all allocations of the registryJobs respond with a version.
func awaitBuild(ctx context.Context, via *testbed.Node, version string) error {
	_, err := waitfor.Poll(ctx, 3*time.Minute, 250*time.Millisecond, func(ctx context.Context) error {
		for _, j := range registryJobs() {
			allocs, err := allocations(ctx, via, j.name)
			live := testbed.Live(allocs)
			if len(live) != j.count {
				return errors.Join(err, fmt.Errorf("%s has %d of %d allocations", j.name, len(live), j.count))
			}

			for _, a := range live {
				reply, err := testbed.Get(ctx, fmt.Sprintf("%s:%d", a.Ports[0].HostIP, a.Ports[0].HostPort), "")
				if reply.Version != version {
					return errors.Join(err, fmt.Errorf("%s has version %q, want %s", a.Name, reply.Version, version))
				}
			}
		}
		return nil
	})
	return err
}
