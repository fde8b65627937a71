package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/metrics/usage"
)

const (
	// collectionsPerRun is how many samples the agent writes in one run.
	collectionsPerRun = 3
	// readingInterval is the time between two readings of the agent's CPU time.
	readingInterval = 50 * time.Millisecond
	// collectionWindow is the number of intervals, one second, that is taken to contain a collection.
	collectionWindow = int(time.Second / readingInterval)
)

// cpuReading is the state of the agent at one moment.
type cpuReading struct {
	at    time.Time
	cpu   time.Duration
	wrote bool // the usage history has grown since the previous reading
}

// measureCollection measures the CPU time that an agent spends on recording the usage of idle tasks. Collection cannot
// be turned off for comparison, but it is a short burst that ends with a write to the usage history.
func (s *scalingBench) measureCollection(ctx context.Context, tasks int) error {
	collection := s.newTarget(fmt.Sprintf("usage-collection-%d-tasks", tasks), "% of a core", atMost, 0.2)
	total := s.newResult(fmt.Sprintf("agent-cpu-%d-tasks", tasks), "% of a core")
	logf("starting %d containers", tasks)
	if err := s.register(ctx, "idle", "service", fmt.Sprintf("count = %d", tasks), ""); err != nil {
		return err
	}
	if err := s.waitProcesses(ctx, tasks); err != nil {
		return err
	}
	if err := pause.For(ctx, warmUp); err != nil {
		return err
	}
	for range s.runs {
		logf("observing %d collections", collectionsPerRun)
		readings, err := s.watchCollections(ctx, s.bed.Nodes[0])
		if err != nil {
			return err
		}
		first, last := readings[0], readings[len(readings)-1]
		total.add(100 * (last.cpu - first.cpu).Seconds() / last.at.Sub(first.at).Seconds())
		collection.add(100 * collectionCPU(readings).Seconds() / usage.Every.Seconds())
	}
	if got := s.processes(); got != tasks {
		collection.failure = fmt.Sprintf("%d of %d tasks are still running", got, tasks)
	}
	return nil
}

// watchCollections reads the CPU time of a node's agent until it has observed collectionsPerRun whole collections.
func (s *scalingBench) watchCollections(ctx context.Context, n *testbed.Node) (readings []cpuReading, err error) {
	pid, err := agentPID(n.Machine, s.drover)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*(collectionsPerRun+1)*usage.Every)
	defer cancel()
	dir := n.Path(filepath.Join(n.Dir, "data", "client", "usage"))
	var lastSize int64
	for seen := 0; seen < collectionsPerRun; {
		if err := pause.For(ctx, readingInterval); err != nil {
			return nil, fmt.Errorf("the agent has written %d of %d samples: %w", seen, collectionsPerRun, err)
		}
		size, sizeErr := directorySize(dir)
		cpu, cpuErr := gauge.CPUTime(pid)
		if err := errors.Join(sizeErr, cpuErr); err != nil {
			return nil, err
		}
		r := cpuReading{at: time.Now(), cpu: cpu, wrote: size != lastSize && len(readings) > 0}
		if r.wrote && len(readings) >= collectionWindow {
			seen++
		}
		readings, lastSize = append(readings, r), size
	}
	return readings, nil
}

// collectionCPU returns the CPU time of one collection: the median of the windows that end with a write, less the
// median of the windows between those.
func collectionCPU(readings []cpuReading) time.Duration {
	var with, without []float64
	for end := len(readings) - 1; end >= collectionWindow; {
		start := end - collectionWindow
		if write := lastWrite(readings[start+1 : end]); write >= 0 && !readings[end].wrote {
			end = start + 1 + write
			continue
		}
		cpu := float64(readings[end].cpu - readings[start].cpu)
		if readings[end].wrote {
			with = append(with, cpu)
		} else {
			without = append(without, cpu)
		}
		end = start
	}
	return time.Duration(gauge.Median(with) - gauge.Median(without))
}

// lastWrite returns the index of the last reading that follows a write, or -1 if there is none.
func lastWrite(readings []cpuReading) int {
	i := len(readings) - 1
	for i >= 0 && !readings[i].wrote {
		i--
	}
	return i
}

// directorySize returns the total size of the files in a directory.
func directorySize(dir string) (size int64, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return 0, err
		}
		size += info.Size()
	}
	return size, nil
}
