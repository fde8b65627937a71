package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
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
	// logWriterEnv makes this program a task of the logs benchmark.
	logWriterEnv = "BENCH_LOG_WRITER"
	// logLineInterval is the time between the lines of a task.
	logLineInterval = 100 * time.Millisecond
	// maxLogLag is the target for the age of the newest line on the server.
	maxLogLag = 5 * time.Second
)

// logWriterMain does not return in a task. From SIGUSR1 on, it prints lines of 100 bytes with a number and the time.
func logWriterMain() {
	if os.Getenv(logWriterEnv) == "" {
		return
	}
	start := make(chan os.Signal, 1)
	signal.Notify(start, syscall.SIGUSR1)
	<-start

	<-time.After(rand.N(logLineInterval))
	for n, tick := 1, time.Tick(logLineInterval); ; n++ {
		fmt.Printf("%8d %d %s\n", n, time.Now().UnixNano(), strings.Repeat("x", 70))
		<-tick
	}
}

// logsBench measures a worker whose tasks write logs, and the server that keeps their copies.
type logsBench struct {
	*bench
	tasks  int
	length time.Duration
}

func logsFlags(b *bench, f *flag.FlagSet) func(context.Context) error {
	m := &logsBench{bench: b}
	f.IntVar(&m.tasks, "tasks", 100, "number of tasks, each of which writes 10 lines a second")
	f.DurationVar(&m.length, "for", time.Minute, "how long to observe the silent tasks, and then the writing ones")
	return func(ctx context.Context) error {
		if m.tasks < 1 || m.length < time.Second || m.length > 3*time.Minute {
			return errors.New("--tasks must be at least 1, and --for between 1s and 3m, so that all lines are kept")
		}
		o := testbed.Options{Drover: b.drover, Dir: b.dir, Servers: 1, Clients: 1, ServersOnly: true,
			Driver: testbed.DriverExec}
		return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error { return m.measure(ctx, bed) })
	}
}

func (m *logsBench) measure(ctx context.Context, bed *testbed.Testbed) error {
	server, worker := bed.Nodes[0].API, bed.Nodes[1]
	allocs, err := m.startTasks(ctx, server)
	if err != nil {
		return err
	}
	silent, err := m.cpu(ctx, bed, warmUp)
	if err != nil {
		return err
	}

	for _, a := range allocs {
		if _, err := server.SignalAllocation(ctx, a.ID, "", "SIGUSR1", api.WriteOptions{}); err != nil {
			return err
		}
	}
	writing, err := m.cpu(ctx, bed, maxLogLag)
	if err != nil {
		return err
	}

	const unit = "% of a core"
	m.newResult("silent-cpu", unit).add(silent[0] + silent[1])
	m.newResult("added-cpu-server", unit).add(writing[0] - silent[0])
	m.newResult("added-cpu-node", unit).add(writing[1] - silent[1])
	m.newTarget("added-cpu", unit, atMost, 3).add(writing[0] + writing[1] - silent[0] - silent[1])

	crashed := time.Now()
	if err := worker.Crash(); err != nil {
		return err
	}
	return m.checkCopies(ctx, server, allocs, crashed)
}

func (m *logsBench) startTasks(ctx context.Context, c *api.Client) (allocs []api.AllocListItem, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	job := testbed.Job{ID: "logs", Count: m.tasks, Command: self, Env: map[string]string{logWriterEnv: "1"},
		CPU: 10, MemoryMB: 32, Group: "ephemeral_disk { size = 10 }",
		Task: "logs {\nmax_files = 1\nmax_file_size = 5\n}"}
	if err := testbed.Register(ctx, c, job.String()); err != nil {
		return nil, err
	}

	_, err = waitfor.Poll(ctx, stallTimeout, time.Second, func(ctx context.Context) (err error) {
		running := fmt.Sprintf("ClientStatus == %q", state.ClientRunning)
		allocs, _, err = c.JobAllocations(ctx, job.ID, api.QueryOptions{Filter: running})
		if err == nil && len(allocs) < m.tasks {
			err = fmt.Errorf("%d of %d tasks are running", len(allocs), m.tasks)
		}
		return err
	})
	return allocs, err
}

// cpu waits for a delay, and then measures the percentage of a core that each agent uses.
func (m *logsBench) cpu(ctx context.Context, bed *testbed.Testbed, delay time.Duration) (percent []float64, _ error) {
	var pids []int
	for _, n := range bed.Nodes {
		pid, err := agentPID(n.Machine, m.drover)
		if err != nil {
			return nil, err
		}
		pids = append(pids, pid)
	}

	logf("observing the agents for %s", m.length)
	if err := pause.For(ctx, delay); err != nil {
		return nil, err
	}
	before, err := usages(pids)
	if err := errors.Join(err, pause.For(ctx, m.length)); err != nil {
		return nil, err
	}
	after, err := usages(pids)
	for i, u := range after {
		percent = append(percent, 100*(u.CPU-before[i].CPU).Seconds()/m.length.Seconds())
	}
	return percent, err
}

// checkCopies reads the logs of the dead worker, and fails unless each has all its lines up to the last.
func (m *logsBench) checkCopies(
	ctx context.Context, c *api.Client, allocs []api.AllocListItem, crashed time.Time,
) error {
	counts, newest := make([]int, len(allocs)), make([]int64, len(allocs))
	err := concurrently(ctx, len(allocs), func(ctx context.Context, i int) error {
		req := &api.JobLogsRequest{JobID: "logs", Allocs: []string{allocs[i].ID}}
		return c.JobLogs(ctx, req, func(l api.LogLine) error {
			if l.Alloc == "" {
				return nil
			}
			counts[i]++
			var n int
			if _, err := fmt.Sscan(l.Line, &n, &newest[i]); err != nil || n != counts[i] {
				return fmt.Errorf("line %d of allocation %s is %q", counts[i], l.Alloc, l.Line)
			}
			return nil
		})
	})
	if err != nil {
		return err
	}

	lines, lag := 0, time.Duration(0)
	for i, count := range counts {
		if count == 0 {
			return fmt.Errorf("the server has no line of allocation %s", allocs[i].ID)
		}
		lines += count
		lag = max(lag, crashed.Sub(time.Unix(0, newest[i])))
	}
	m.newTarget("lines-on-server", "lines", atLeast, float64(m.tasks*int(m.length/logLineInterval))).add(float64(lines))
	m.newTarget("lag", "s", atMost, maxLogLag.Seconds()).add(lag.Seconds())
	return nil
}
