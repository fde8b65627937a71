package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/e2e/gauge"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// idleJob is a job file for Drover and Nomad. Its argument is the count.
const idleJob = `job "sleep" {
  group "g" {
    count = %d
    network {
      mode = "host"
      port "http" {}
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sleep"
        args    = ["86400"]
      }
      resources {
        cpu    = 10
        memory = 32
      }
    }
  }
}
`

// measureMemory measures the memory per raw_exec task on a secure cluster of one node. If nomad is not empty, it also
// measures that binary.
func measureMemory(ctx context.Context, b *bench, tasks int, nomad string) error {
	perTask := b.newTarget("raw-exec-task-pss", "MB", atMost, 2)
	measure := func(n *singleNode) error { return n.measureTasks(ctx, tasks, perTask) }
	err := b.eachRun(b.drover, "drover", func(exe string) error { return withDrover(ctx, exe, measure) })
	if err != nil || nomad == "" {
		return err
	}

	perTask = b.newResult("nomad-raw-exec-task-pss", "MB")
	return b.eachRun(nomad, "nomad", func(exe string) error { return withNomad(ctx, exe, measure) })
}

// eachRun calls run once per run with a copy of a binary in a new directory. Other processes that map the original
// would take a share of its pages, and lower the result.
func (b *bench) eachRun(binary, name string, run func(exe string) error) error {
	program, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	for i := range b.runs {
		logf("measuring %s, run %d of %d", name, i+1, b.runs)
		exe := filepath.Join(b.dir, fmt.Sprint(name, i+1), name)
		if err := os.Mkdir(filepath.Dir(exe), 0o755); err != nil {
			return err
		}
		if err := errors.Join(os.WriteFile(exe, program, 0o755), evictPrograms(exe)); err != nil {
			return err
		}
		if err := run(exe); err != nil {
			return err
		}
	}
	return nil
}

// evictPrograms removes programs from the page cache, as a reboot does. The kernel maps cached pages in the units in
// which they were written, so the result would otherwise depend on how the files were copied.
func evictPrograms(paths ...string) error {
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// singleNode is a cluster of one machine, of Drover, Nomad or Kubernetes.
type singleNode struct {
	machine *testbed.Machine
	cli     func(ctx context.Context, args ...string) error // runs its command line with a management token
}

// withDrover creates a cluster with `drover up`, calls do and destroys the cluster.
func withDrover(ctx context.Context, exe string, do func(*singleNode) error) error {
	o := testbed.Options{Dir: filepath.Dir(exe), Drover: exe, Servers: 1}
	return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error {
		return do(&singleNode{machine: bed.Nodes[0].Machine, cli: bed.Nodes[0].Do})
	})
}

// measureTasks records the growth of the node's memory per sleeping task. It excludes the first, which also starts the
// edge.
func (n *singleNode) measureTasks(ctx context.Context, count int, perTask *result) error {
	if err := n.startTasks(ctx, 1); err != nil {
		return err
	}
	before, err := n.settledMemory(ctx)
	if err != nil {
		return err
	}
	if err := n.startTasks(ctx, 1+count); err != nil {
		return err
	}

	after, err := n.settledMemory(ctx)
	if err == nil {
		perTask.add((after - before) / float64(count))
	}
	return err
}

// startTasks starts sleeping tasks and waits until all are running.
func (n *singleNode) startTasks(ctx context.Context, count int) error {
	file := filepath.Join(n.machine.Dir, "sleep.nomad.hcl")
	if err := os.WriteFile(file, fmt.Appendf(nil, idleJob, count), 0o644); err != nil {
		return err
	}
	if err := n.cli(ctx, "job", "run", "-detach", file); err != nil {
		return err
	}

	_, err := waitfor.Poll(ctx, 5*time.Minute, time.Second, func(context.Context) error {
		if running := len(testbed.Named(n.machine.Processes(), "sleep")); running != count {
			return fmt.Errorf("%d of %d tasks are running", running, count)
		}
		return nil
	})
	return err
}

func (n *singleNode) recordMemory(ctx context.Context, r *result) error {
	megabytes, err := n.settledMemory(ctx)
	if err == nil {
		r.add(megabytes)
	}
	return err
}

// settledMemory waits for warmUp, and returns the summed PSS of all of the machine's processes.
func (n *singleNode) settledMemory(ctx context.Context) (megabytes float64, err error) {
	if err := pause.For(ctx, warmUp); err != nil {
		return 0, err
	}

	err = poll(ctx, func(context.Context) error { // a process may exit before it is read
		processes := n.machine.Processes()
		if len(processes) == 0 {
			return fmt.Errorf("no process is running on %s", n.machine.Name)
		}

		var sum gauge.Memory
		for _, p := range processes {
			m, err := gauge.ReadMemory(p.PID)
			if err != nil {
				return err
			}
			sum.Total += m.Total
			sum.Anonymous += m.Anonymous
		}

		megabytes = float64(sum.Total) / 1e6
		logf("%d processes use %.1f MB, of which %.1f MB are anonymous", len(processes), megabytes,
			float64(sum.Anonymous)/1e6)
		return nil
	})
	return megabytes, err
}
