package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// idleWarmUp covers the first minute, in which an agent without peers tries to join them every second.
	idleWarmUp = 65 * time.Second
)

// idleBench measures the CPU time of idle agents. Each is a secure cluster of one node, and all are observed at once.
type idleBench struct {
	*bench
	window     time.Duration // of one run
	containers int
	image      string
	clusters   []*scalingBench // that of the measured binary, and then that of the baseline
}

func (m *idleBench) run(ctx context.Context, compare bool) (err error) {
	binaries := []string{m.drover}
	if compare {
		baseline, err := m.releasedBinary(ctx, released.Level6)
		if err != nil {
			return err
		}
		binaries = append(binaries, baseline)
	}
	if m.image, err = testbed.WriteImage(m.hello, m.dir, "hello"); err != nil {
		return err
	}
	return m.withClusters(ctx, binaries)
}

// withClusters starts a cluster of each binary, measures them and destroys them.
func (m *idleBench) withClusters(ctx context.Context, binaries []string) error {
	if len(binaries) == 0 {
		if err := m.measure(ctx, 0); err != nil || testbed.OuterUID() != 0 { // containers need root
			return err
		}
		return m.measure(ctx, m.containers)
	}

	o := testbed.Options{Dir: filepath.Join(m.dir, fmt.Sprint("idle", len(m.clusters))), Drover: binaries[0],
		Servers: 1}
	return testbed.With(ctx, o, scalingTimeout, func(bed *testbed.Testbed) error {
		m.clusters = append(m.clusters, &scalingBench{bench: m.bench, bed: bed, image: m.image})
		return m.withClusters(ctx, binaries[1:])
	})
}

// measure records the CPU usage of the agents with a number of containers.
func (m *idleBench) measure(ctx context.Context, containers int) error {
	name := fmt.Sprintf("idle-cpu-%d-containers", containers)
	names := []string{name, name + "-" + released.Level6}
	var results []*result
	var pids []int
	for i, c := range m.clusters {
		pid, err := agentPID(c.bed.Nodes[0].Machine, c.bed.Drover)
		if err := errors.Join(err, c.startIdle(ctx, containers)); err != nil {
			return err
		}
		results, pids = append(results, m.newResult(names[i], "% of a core")), append(pids, pid)
	}

	logf("observing %d agents with %d containers each", len(pids), containers)
	if err := pause.For(ctx, idleWarmUp); err != nil {
		return err
	}
	for range m.runs {
		before, beforeErr := cpuTimes(pids)
		err := pause.For(ctx, m.window)
		after, afterErr := cpuTimes(pids)
		if err := errors.Join(beforeErr, err, afterErr); err != nil {
			return err
		}
		for i, r := range results {
			r.add(100 * (after[i] - before[i]).Seconds() / m.window.Seconds())
			if got := m.clusters[i].processes(); got != containers {
				r.failure = fmt.Sprintf("%d of %d containers are running", got, containers)
			}
		}
	}

	if len(results) > 1 {
		m.newRatio(name+"-ratio", results[0], results[1], atMost, maxBaselineRatio)
	}
	return nil
}

// startIdle runs containers that do nothing. The cluster's own binary parses the job, so that it knows every field.
func (s *scalingBench) startIdle(ctx context.Context, count int) error {
	if count == 0 {
		return nil
	}

	file := filepath.Join(s.bed.Dir, "idle.nomad.hcl")
	job := fmt.Appendf(nil, helloJob, "idle", "service", fmt.Sprint("count = ", count), s.image, "")
	if err := os.WriteFile(file, job, 0o644); err != nil {
		return err
	}
	if err := s.bed.Nodes[0].Do(ctx, "job", "run", "-detach", file); err != nil {
		return err
	}
	return s.waitProcesses(ctx, count)
}

func cpuTimes(pids []int) (times []time.Duration, err error) {
	for _, pid := range pids {
		t, err := gauge.CPUTime(pid)
		if err != nil {
			return nil, err
		}
		times = append(times, t)
	}
	return times, nil
}
