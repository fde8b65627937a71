package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

const (
	denseCount    = 20                      // number of containers on the node whose agent is killed
	agentDowntime = 1500 * time.Millisecond // how long an agent stays down, while its tasks keep logging numbered lines
)

// denseNode returns the node whose agent or containerd is killed. It may be the leader or a follower.
func denseNode(r *rig) *testbed.Node { return r.bed.Nodes[1] }

func agentDrills() []drill {
	return []drill{{
		name: "agent-kill", driver: testbed.DriverContainerd, servers: 3, lane: 4, runTime: 3 * time.Second,
		counts: []string{countMoved, countDoubled, countOrphans, countLogLines}, prepare: startDenseJob, run: killAgent,
	}, {
		name: "containerd-kill", driver: testbed.DriverContainerd, servers: 3, lane: 4, runTime: 3 * time.Second,
		counts: []string{countMoved, countDoubled, countOrphans, countLogLines}, prepare: startDenseJob,
		run: killContainerd,
	}}
}

func startDenseJob(ctx context.Context, r *rig) error {
	return r.start(ctx, testbed.Job{Count: denseCount, Node: denseNode(r).Name, Env: numberedLines()})
}

// killAgent kills and restarts the agent of a node with many containers. It returns the time until the agent is
// healthy.
func killAgent(ctx context.Context, r *rig, _ int) (time.Duration, error) {
	victim := denseNode(r)
	before, err := r.takeSnapshot(ctx, r.bed.Nodes...)
	if err != nil {
		return 0, err
	}
	if err := victim.KillAgent(ctx); err != nil {
		return 0, err
	}
	_ = pause.For(ctx, agentDowntime)
	if err := r.checkProcessesUnchanged(before); err != nil {
		return 0, fmt.Errorf("while the agent was down: %w", err)
	}
	start := time.Now()
	if err := victim.StartAgent(); err != nil {
		return 0, err
	}
	if _, err := waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, victim.CheckHealthy); err != nil {
		return 0, err
	}
	took := time.Since(start)
	if _, err := r.bed.WaitReady(ctx, time.Minute); err != nil {
		return 0, err
	}
	return took, r.checkTasksAndLogs(ctx, before)
}

// killContainerd kills the embedded containerd of a node with many containers. It returns the time until a new
// container runs on that node.
func killContainerd(ctx context.Context, r *rig, run int) (time.Duration, error) {
	victim := denseNode(r)
	before, err := r.takeSnapshot(ctx, r.bed.Nodes...)
	if err != nil {
		return 0, err
	}
	daemon, err := victim.Daemon("containerd")
	if err != nil {
		return 0, err
	}
	start := time.Now()
	if err := syscall.Kill(daemon.PID, syscall.SIGKILL); err != nil {
		return 0, err
	}
	if err := r.newContainer(ctx, victim, fmt.Sprintf("after-%d", run)); err != nil {
		return 0, fmt.Errorf("after killing containerd: %w", err)
	}
	took := time.Since(start)
	again, err := victim.Daemon("containerd")
	if err != nil {
		return 0, err
	}
	if again.PID == daemon.PID && again.Start == daemon.Start {
		return 0, errors.New("containerd was not killed")
	}
	return took, r.checkTasksAndLogs(ctx, before)
}

// newContainer starts and then stops one more container on the node.
func (r *rig) newContainer(ctx context.Context, on *testbed.Node, id string) error {
	if err := r.register(ctx, r.helloJob(testbed.Job{ID: id, Count: 1, Node: on.Name})); err != nil {
		return err
	}
	if _, err := waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, func(ctx context.Context) error {
		allocs, err := allocations(ctx, on, id)
		if err == nil && len(testbed.Live(allocs)) != 1 {
			err = fmt.Errorf("the new container of job %s is not running: %s", id, describe(allocs))
		}
		return err
	}); err != nil {
		return err
	}
	if _, err := on.API.StopJob(ctx, id, true, api.WriteOptions{}); err != nil {
		return err
	}
	_, err := waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, func(ctx context.Context) error {
		allocs, err := allocations(ctx, on, id)
		if errors.Is(err, api.ErrNotFound) || err == nil && !slices.ContainsFunc(allocs,
			func(a api.AllocListItem) bool {
				return a.ClientStatus == state.ClientRunning || a.ClientStatus == state.ClientPending
			}) {
			return nil
		}
		return errors.Join(err, fmt.Errorf("the new container of job %s has not stopped: %s", id, describe(allocs)))
	})
	return err
}

// describe returns the statuses and latest events of allocations, for an error message.
func describe(allocs []api.AllocListItem) string {
	var out []string
	for _, a := range allocs {
		s := fmt.Sprintf("%s on %s: desired %s, status %s", a.ID[:8], a.NodeName, a.DesiredStatus, a.ClientStatus)
		for _, t := range a.TaskStates {
			for _, e := range t.Events[max(0, len(t.Events)-3):] {
				s += fmt.Sprintf("; %s: %s", e.Type, e.Message)
			}
		}
		out = append(out, s)
	}
	return strings.Join(out, " | ")
}

// checkTasksAndLogs waits for the job to converge, counts the differences from before, and checks every log for lost
// lines.
func (r *rig) checkTasksAndLogs(ctx context.Context, before *snapshot) error {
	convergeErr := r.checkTasks(ctx, before)
	for id := range before.live {
		lost, last, err := r.bed.Nodes[0].LinesLost(ctx, id, 20*time.Second)
		if err != nil {
			return fmt.Errorf("read the log of %s: %w", id, err)
		}
		if last == 0 {
			return fmt.Errorf("the log of %s has no numbered line", id)
		}
		r.tally.extra[countLogLines] += lost
	}
	return convergeErr
}
