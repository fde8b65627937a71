package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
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
		name: "agent-kill", driver: testbed.DriverContainerd, servers: 3, lane: 2, runTime: 3 * time.Second,
		counts: []string{countMoved, countDoubled, countOrphans, countLogLines}, prepare: startDenseJob, run: killAgent,
	}, {
		name: "containerd-kill", driver: testbed.DriverContainerd, servers: 3, lane: 2, runTime: 3 * time.Second,
		counts: []string{countMoved, countDoubled, countOrphans, countLogLines}, prepare: startDenseJob,
		run: killContainerd,
	}}
}

func startDenseJob(ctx context.Context, r *rig) error {
	return r.start(ctx, workload{count: denseCount, node: denseNode(r).Name, tick: "50ms"})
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
	if _, err := waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, agentHealthy(victim)); err != nil {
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
	daemon, err := containerdProcess(victim)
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
	again, err := containerdProcess(victim)
	if err != nil {
		return 0, err
	}
	if again.PID == daemon.PID && again.Start == daemon.Start {
		return 0, errors.New("containerd was not killed")
	}
	return took, r.checkTasksAndLogs(ctx, before)
}

// containerdProcess returns the node's embedded containerd, which is the drover binary run as "drover containerd".
func containerdProcess(n *testbed.Node) (testbed.Process, error) {
	for _, p := range n.Processes() {
		if len(p.Args) > 1 && p.Args[1] == "containerd" {
			return p, nil
		}
	}
	return testbed.Process{}, fmt.Errorf("containerd is not running on %s", n.Name)
}

// newContainer starts and then stops one more container on the node.
func (r *rig) newContainer(ctx context.Context, on *testbed.Node, id string) error {
	text, err := r.jobFile(id, workload{count: 1, node: on.Name})
	if err != nil {
		return err
	}
	if err := r.register(ctx, text); err != nil {
		return err
	}
	if _, err := waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, func(ctx context.Context) error {
		allocs, err := allocations(ctx, on, id)
		if err == nil && len(live(allocs)) != 1 {
			err = fmt.Errorf("the new container of job %s is not running: %s", id, describe(allocs))
		}
		return err
	}); err != nil {
		return err
	}
	if _, err := on.API.StopJob(ctx, id, true, api.WriteOptions{}); err != nil {
		return err
	}
	_, err = waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, func(ctx context.Context) error {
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

// agentHealthy returns a condition that holds when the agent reports that it is healthy in all its roles.
func agentHealthy(n *testbed.Node) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		h, err := n.API.AgentHealth(ctx)
		if err == nil && (h.Client == nil || !h.Client.OK) {
			err = fmt.Errorf("the agent on %s is not healthy yet", n.Name)
		}
		return err
	}
}

// checkTasksAndLogs waits for the job to converge, counts the differences from before, and checks every log for lost
// lines.
func (r *rig) checkTasksAndLogs(ctx context.Context, before *snapshot) error {
	_, convergeErr := waitfor.Poll(ctx, 20*time.Second, 50*time.Millisecond, r.converged(r.bed.Nodes...))
	after, err := r.takeSnapshot(ctx, r.bed.Nodes...)
	if err != nil {
		return errors.Join(convergeErr, err)
	}
	r.countDisruptions(before, after)
	r.tally.extra[countOrphans] += after.orphans
	r.tally.extra[countDoubled] += after.doubled
	for id := range before.live {
		lost, last, err := r.linesLost(ctx, id)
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

// linesLost reads an allocation's log through an agent that does not run the allocation. It returns how many numbered
// lines are missing or out of order, and the last number.
func (r *rig) linesLost(ctx context.Context, allocID string) (lost, last int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	body, err := r.bed.Nodes[0].API.Logs(ctx, api.LogsRequest{AllocID: allocID, Type: api.LogStdout,
		Origin: api.LogFromStart})
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = body.Close() }() // nothing to flush
	in := bufio.NewReader(body)
	for {
		text, err := in.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return lost, last, nil // a final line without a newline is still being written
		}
		if err != nil {
			return lost, last, err
		}
		number, ok := strings.CutPrefix(strings.TrimSpace(text), "line ")
		if !ok {
			continue
		}
		n, err := strconv.Atoi(number)
		if err != nil {
			return lost, last, fmt.Errorf("malformed line %q", text)
		}
		if n != last+1 {
			lost += max(1, n-last-1)
		}
		last = n
	}
}
