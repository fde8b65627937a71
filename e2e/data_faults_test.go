package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// TestRevertDataFaults interrupts updates and restores.
func TestRevertDataFaults(t *testing.T) {
	inDataSuite(t)
	c := newDataCluster(t, 3, 2)

	t.Run("kill", func(t *testing.T) {
		n := c.notes("notes")
		n.create(t, "--env", "STOP_SECONDS=1")

		r := &faultRounds{notesApp: n}
		var steps []step
		for _, victim := range []string{"CLI", "leader", "node"} {
			for _, at := range []string{atRegistered, atStopping, atStopped, atSnapshot} {
				steps = append(steps, step{victim + " when " + at, func(t *testing.T) { r.play(t, victim, at) }})
			}
		}
		runSteps(t, steps)
		n.run(t, "job", "stop", n.job)
	})

	t.Run("failover with the snapshot", func(t *testing.T) { c.notes("copied").revertAfterFailover(t, true) })
	t.Run("failover without it", func(t *testing.T) { c.notes("lagging").revertAfterFailover(t, false) })
	t.Run("failover of a project", c.notes("wiki").failOverProject)
}

// The steps of an update and of a revert at which a fault occurs.
const (
	atRegistered = "registered"     // the job has its new version
	atStopping   = "stopping"       // the old allocation is told to stop
	atStopped    = "stopped"        // it has exited
	atSnapshot   = "snapshot taken" // the update's snapshot, or the one with the replaced data, is on the node
)

// faultRounds updates and reverts one application repeatedly.
type faultRounds struct {
	notesApp
	kept []string // the notes of the old version, one for each round
}

// play interrupts an update and its revert. The old version must then serve with all of its writes, and one new
// snapshot must have those of the new version.
func (r *faultRounds) play(t *testing.T, victim, at string) {
	note := fmt.Sprint("old-", len(r.kept))
	r.write(t, "body", note)
	r.kept = append(r.kept, note)

	r.interrupt(t, victim, at, "update-", "deploy", "--name", r.job, "--env", "SCHEMA=2")
	r.write(t, "text", "new")
	r.interrupt(t, victim, at, "before-restore-", "job", "revert", r.job, "--data", "--yes")

	wantNotes(t, "the volume", r.read(t, "body"), r.kept...)
	aside := r.wantSnapshots(t, r.volume, "before-restore-", len(r.kept))[0]
	wantNotes(t, aside, r.exported(t, "--snapshot", aside), append(slices.Clone(r.kept), "new")...)
}

// interrupt runs a command, kills the victim at a step, and waits until the cluster has completed the command.
func (r *faultRounds) interrupt(t *testing.T, victim, at, snapshotPrefix string, args ...string) {
	t.Helper()
	leader, err := r.Leader(t.Context())
	must(t, err)
	r.via = r.Except(leader)[0]
	node := r.primary(t, r.volume)
	old, _, err := r.via.API.Job(t.Context(), r.job, api.QueryOptions{})
	must(t, err)
	reached := r.stepCondition(t, at, old.Version, snapshotPrefix)

	ctx, killCLI := context.WithCancel(t.Context())
	exited := make(chan error, 1)
	go func() { // ends with the command
		_, err := r.try(ctx, args...)
		exited <- err
	}()
	defer func() {
		killCLI()
		if err := <-exited; err != nil {
			t.Log("the interrupted command:", err)
		}
	}()

	r.await(t, "the step "+at, reached)
	switch victim {
	case "CLI":
		killCLI()
	case "leader":
		must(t, leader.KillAgent(t.Context()))
		r.await(t, "elect a leader", func(ctx context.Context) error {
			_, err := r.Leader(ctx)
			return err
		})
		must(t, leader.StartAgent())
	case "node":
		must(t, errors.Join(node.Crash(), node.PowerOn()))
	}

	_, err = r.WaitReady(t.Context(), dataPatience)
	must(t, err)
	r.await(t, "complete the command", func(ctx context.Context) error {
		j, _, err := r.via.API.Job(ctx, r.job, api.QueryOptions{})
		if err == nil && (j.Version != old.Version+1 || j.Rollout.Status != state.RolloutSuccessful) {
			err = fmt.Errorf("after version %d, version %d has the deployment %+v", old.Version, j.Version, j.Rollout)
		}
		return err
	})
}

// stepCondition returns a condition that holds once the job, which has a version now, has reached a step.
func (r *faultRounds) stepCondition(
	t *testing.T, at string, version uint64, prefix string,
) func(context.Context) error {
	t.Helper()
	earlier, err := r.listSnapshots(t.Context(), r.volume, prefix)
	must(t, err)
	allocs, err := allocations(t.Context(), r.via, r.job)
	must(t, err)
	writer := testbed.Live(allocs)[0].ID

	return func(ctx context.Context) error {
		j, _, jobErr := r.via.API.Job(ctx, r.job, api.QueryOptions{})
		a, _, allocErr := r.via.API.Allocation(ctx, writer, api.QueryOptions{})
		if err := errors.Join(jobErr, allocErr); err != nil {
			return err
		}

		reached := j.Version > version
		switch at {
		case atStopping:
			reached = a.DesiredStatus != state.DesiredRun
		case atStopped:
			reached = a.ClientStatus != state.ClientRunning
		case atSnapshot:
			names, _ := r.listSnapshots(ctx, r.volume, prefix) // the node may be busy with the volume
			reached = len(names) > 0 && !slices.Contains(earlier, names[0])
		}
		if !reached {
			return errors.New("not reached")
		}
		return nil
	}
}

// revertAfterFailover loses the primary node after an update, whose snapshot may not have reached the replica.
func (n notesApp) revertAfterFailover(t *testing.T, replicated bool) {
	n.create(t, "--volume-replicas", "1")
	n.write(t, "body", "old")
	n.run(t, "volume", "update", n.volume, "--replication-interval", "1s")
	n.awaitReplica(t)
	if !replicated {
		n.run(t, "volume", "update", n.volume, "--replication-interval", "24h")
	}

	n.run(t, "deploy", "--name", n.job, "--env", "SCHEMA=2")
	n.write(t, "text", "new")
	if replicated {
		n.awaitReplica(t)
	}

	lost := n.primary(t, n.volume)
	must(t, lost.Crash())
	defer func() {
		must(t, lost.PowerOn())
		_, err := n.WaitReady(t.Context(), dataPatience)
		must(t, err)
	}()
	n.run(t, "node", "lost", "--yes", lost.Name)
	n.await(t, "fail over", func(ctx context.Context) error {
		if n.primary(t, n.volume) != lost { // the cluster was faster
			return nil
		}
		_, err := n.try(ctx, "volume", "failover", n.volume, "--yes")
		return err
	})
	survived := n.read(t, "text")

	before := n.identity(t, n.job)
	out, err := n.try(t.Context(), "job", "revert", n.job, "--data", "--yes")
	if replicated || err == nil {
		must(t, err)
		wantNotes(t, "the restored volume", n.read(t, "body"), "old")
		return
	}

	wantOutput(t, out, n.volume, "update-"+n.job+"-1")
	if after := n.identity(t, n.job); after != before {
		t.Errorf("the job has changed from %s to %s", before, after)
	}
	wantNotes(t, "the volume", n.read(t, "text"), survived...)
}

// wikiProject shares one volume among all kinds of services. It has the verb replicas.
const wikiProject = `name: wiki
x-app: &app {image: notes:1, init: true, volumes: [data:/data]}
services:
  prepare: {<<: *app, command: mkdir -p /data/uploads}
  web:
    <<: *app
    restart: always
    depends_on: {prepare: {condition: service_completed_successfully}}
    x-drover: {hosts: [wiki.internal], port: 8080, before: mkdir -p /data/cache}
  worker: {<<: *app, restart: always, command: sleep 100000, scale: 2}
  reader: {<<: *app, restart: always, command: sleep 100000, volumes: ["data:/data:ro"]}
  nightly: {<<: *app, command: mkdir -p /data/reports, x-drover: {schedule: "@yearly"}}
volumes:
  data: {name: wiki-data, x-drover: {capacity: 32MiB, replicas: %d}}
`

// failOverProject adds a replica to a running project, loses the primary node, and removes the replica.
func (n notesApp) failOverProject(t *testing.T) {
	n.run(t, applyArgs(t, fmt.Sprintf(wikiProject, 0))...)
	n.write(t, "body", "first")
	n.run(t, applyArgs(t, fmt.Sprintf(wikiProject, 1))...)
	n.run(t, "job", "periodic", "force", "wiki-nightly")
	n.await(t, "the scheduled service writes", prints(n.via, "reports", "exec", "--task", "reader", n.job, "--", "sh",
		"-c", "echo /data/*"))
	n.awaitReplica(t)

	lost := n.primary(t, n.volume)
	must(t, lost.Crash())
	n.run(t, "node", "lost", "--yes", lost.Name)
	wantNotes(t, "the replica", n.read(t, "body"), "first")
	n.await(t, "all services run", func(ctx context.Context) error {
		running, err := runningAllocs(ctx, n.via, n.job)
		if err == nil && len(running) != 4 {
			err = fmt.Errorf("%d of 4 containers run", len(running))
		}
		return err
	})

	must(t, lost.PowerOn())
	n.run(t, applyArgs(t, fmt.Sprintf(wikiProject, 0))...)
	wantOutput(t, n.run(t, "volume", "status", n.volume, "-t", "replicas={{.Pool.Policy.Replicas}}"), "replicas=0")
	wantNotes(t, "the volume", n.read(t, "body"), "first")
}

// awaitReplica waits until the replica has everything that was written so far.
func (n notesApp) awaitReplica(t *testing.T) {
	t.Helper()
	start := time.Now()
	n.await(t, "replicate "+n.volume, func(ctx context.Context) error {
		v, _, err := n.via.API.Volume(ctx, n.volume, api.QueryOptions{})
		if err != nil {
			return err
		}

		r := v.Replication
		if r.Verified == 0 || r.Loss == nil || r.Loss.Since == 0 || r.Loss.AtMost > time.Since(start) {
			return fmt.Errorf("its nodes are %+v", r.Members)
		}
		return nil
	})
}
