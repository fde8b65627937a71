package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// warmUp is how long elections, first registrations and the release of memory take after a start.
const warmUp = 20 * time.Second

func agentFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	b.addRunsFlag(f)
	idle := f.Duration("idle", 30*time.Second, "how long to observe the idle agents")
	only := f.String("only", "", "run only this part: start, idle or memory")
	tasks := f.Int("tasks", 50, "number of raw_exec tasks whose memory is measured")
	idleContainers := f.Int("idle-containers", 100, "number of containers with which the idle CPU usage is measured")
	compare := addBaselineFlag(f, released.Level6)
	nomad := f.String("nomad", "", "path of a nomad binary whose memory to measure as well")
	return func(ctx context.Context) error {
		known := slices.Contains([]string{"", "start", "idle", "memory"}, *only)
		if !known || min(*tasks, *idleContainers) < 1 {
			return errors.New("--only must be start, idle or memory, and the numbers of tasks and containers positive")
		}
		if *only == "" || *only == "idle" {
			m := &idleBench{bench: b, window: *idle, containers: *idleContainers}
			if err := m.run(ctx, *compare); err != nil || *only == "idle" {
				return err
			}
		}
		if *only != "memory" {
			w, err := testbed.NewBridge()
			if err != nil {
				return err
			}
			err = measureAgents(ctx, b, w, *idle)
			if err := errors.Join(err, w.Close(), testbed.RemoveTraces(b.dir)); err != nil || *only == "start" {
				return err
			}
		}
		return measureMemory(ctx, b, *tasks, *nomad)
	}
}

// measureAgents starts the agents one after another, each as a separate cluster, and then observes them all
// concurrently.
func measureAgents(ctx context.Context, b *bench, w *testbed.Bridge, idle time.Duration) error {
	start := b.newTarget("start", "s", atMost, 1)
	container := b.newResult("container", "s")
	memory := b.newTarget("idle-memory", "MB", atMost, 60)
	cpu := b.newTarget("idle-cpu", "% of a core", atMost, 1)
	tar, err := testbed.WriteImage(b.hello, b.dir, "hello")
	if err != nil {
		return err
	}
	var pids []int
	for i := range b.runs {
		a, err := newDevAgent(w, b, fmt.Sprintf("m%d", i+1))
		if err != nil {
			return err
		}
		begin := time.Now()
		if err := a.start(ctx, b.drover); err != nil {
			return err
		}
		start.add(time.Since(begin).Seconds())
		if testbed.OuterUID() == 0 {
			if err := a.runOnce(ctx, tar); err != nil { // imports the image
				return err
			}
			begin = time.Now()
			if err := a.runOnce(ctx, tar); err != nil {
				return err
			}
			container.add(time.Since(begin).Seconds())
		}
		pid, err := agentPID(a.Machine, b.drover)
		if err != nil {
			return err
		}
		pids = append(pids, pid)
	}
	if len(container.values) == 0 {
		container.add(0)
		container.name += " (left out: needs root)"
	}
	logf("observing %d idle agents for %s", len(pids), idle)
	if err := pause.For(ctx, warmUp); err != nil {
		return err
	}
	before, err := usages(pids)
	if err != nil {
		return err
	}
	if err := pause.For(ctx, idle); err != nil {
		return err
	}
	after, err := usages(pids)
	for i, u := range after {
		memory.add(float64(u.RSS) / 1e6)
		cpu.add(100 * (u.CPU - before[i].CPU).Seconds() / idle.Seconds())
	}
	return err
}

func usages(pids []int) (out []gauge.Usage, err error) {
	for _, pid := range pids {
		u, err := gauge.ReadUsage(pid)
		if err != nil {
			return nil, err
		}
		out = append(out, u)
	}
	return out, nil
}

// devAgent is a `drover agent --dev` on a separate machine.
type devAgent struct {
	*testbed.Machine
	api  *api.Client
	jobs int
}

func newDevAgent(w *testbed.Bridge, b *bench, name string) (*devAgent, error) {
	m, err := w.NewMachine(name, filepath.Join(b.dir, name), false)
	if err != nil {
		return nil, err
	}
	a := &devAgent{Machine: m}
	if a.api, err = api.New(api.Config{Addr: fmt.Sprintf("http://%s:4646", m.IP), Retries: -1}); err != nil {
		return nil, err
	}
	return a, m.Boot()
}

// start starts the agent and waits until its node is ready and, as root, can run containers.
func (a *devAgent) start(ctx context.Context, drover string) error {
	_, err := a.Start("agent.log", []string{"DROVER_ALLOW_FILES=" + filepath.Dir(a.Dir)},
		drover, "agent", "--dev", "--insecure",
		"--node", a.Name, "--bind", a.IP.String(), "--data-dir", filepath.Join(a.Dir, "data"))
	if err != nil {
		return err
	}
	_, err = waitfor.Poll(ctx, time.Minute, 5*time.Millisecond, func(ctx context.Context) error {
		nodes, _, err := a.api.Nodes(ctx, api.QueryOptions{})
		switch {
		case err != nil:
			return err
		case len(nodes) != 1 || nodes[0].Status != state.NodeStatusReady:
			return errors.New("the node is not ready")
		case testbed.OuterUID() == 0 && !nodes[0].Drivers["containerd"].Healthy:
			return errors.New(nodes[0].Drivers["containerd"].HealthDescription)
		}
		return nil
	})
	if err != nil {
		err = a.WithLog(err)
	}
	return err
}

// agentPID returns the PID of a machine's agent in this program's PID namespace.
func agentPID(m *testbed.Machine, drover string) (int, error) {
	for _, p := range testbed.Named(m.Processes(), filepath.Base(drover)) {
		if len(p.Args) > 1 && slices.Contains([]string{"agent", "up", "join"}, p.Args[1]) {
			return p.PID, nil
		}
	}
	return 0, fmt.Errorf("no agent is running on %s", m.Name)
}

// runOnce registers a job with one container, waits until the API reports it as running, and stops it.
func (a *devAgent) runOnce(ctx context.Context, tar string) error {
	a.jobs++
	id := fmt.Sprintf("container-%d", a.jobs)
	// The pod network has its own benchmark.
	job := testbed.Job{ID: id, Count: 1, Image: tar, Network: testbed.HostNetwork, CPU: 10, MemoryMB: 32}
	if err := testbed.Register(ctx, a.api, job.String()); err != nil {
		return err
	}
	_, err := waitfor.Poll(ctx, time.Minute, 2*time.Millisecond, func(ctx context.Context) error {
		allocs, _, err := a.api.JobAllocations(ctx, id, api.QueryOptions{})
		if err == nil && (len(allocs) != 1 || allocs[0].ClientStatus != state.ClientRunning) {
			err = fmt.Errorf("the container of job %s is not running", id)
		}
		return err
	})
	if err != nil {
		return err
	}
	_, err = a.api.StopJob(ctx, id, true, api.WriteOptions{})
	return err
}
