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

// idleJob is a job file for Drover and Nomad. Its arguments are the job's name, the count, the driver and its config.
const idleJob = `job %q {
  group "g" {
    count = %d
    network {
      mode = "host"
      port "http" {}
    }
    task "t" {
      driver = %q
      config {
        %s
      }
      resources {
        cpu    = 10
        memory = 32
      }
    }
  }
}
`

// workload is a job whose tasks do nothing.
type workload struct {
	driver, config string
	program        string // the name of a task's process
	count          int
	perTask        *result
}

func sleepers(count int, perTask *result) workload {
	return workload{"raw_exec", "command = \"/bin/sleep\"\nargs = [\"86400\"]", "sleep", count, perTask}
}

// measureMemory measures a secure cluster of one node: first idle, then with plain processes, and then with containers
// as well. If nomad is not empty, it also measures that binary, without containers.
func measureMemory(ctx context.Context, b *bench, tasks, containers int, nomad string) error {
	idle := b.newTarget("idle-node-pss", "MB", atMost, 65)
	idleAnonymous := b.newResult("idle-node-anonymous", "MB")
	loads := []workload{sleepers(tasks, b.newTarget("raw-exec-task-pss", "MB", atMost, 2))}
	if testbed.OuterUID() == 0 {
		tar, err := testbed.WriteImage(b.hello, b.dir, "hello")
		if err != nil {
			return err
		}
		config := fmt.Sprintf("image = %q", "file://"+tar)
		loads = append(loads, workload{"docker", config, "hello", containers, b.newResult("container-pss", "MB")})
	} else {
		b.newResult("container-pss (left out: needs root)", "MB").add(0)
	}
	err := b.eachRun(b.drover, "drover", func(exe string) error {
		return withDrover(ctx, exe, func(n *memoryNode) error { return n.measure(ctx, idle, idleAnonymous, loads) })
	})
	if err != nil || nomad == "" {
		return err
	}
	idle = b.newResult("nomad-idle-node-pss", "MB")
	idleAnonymous = b.newResult("nomad-idle-node-anonymous", "MB")
	loads = []workload{sleepers(tasks, b.newResult("nomad-raw-exec-task-pss", "MB"))}
	return b.eachRun(nomad, "nomad", func(exe string) error {
		return withNomad(ctx, exe, func(n *memoryNode) error { return n.measure(ctx, idle, idleAnonymous, loads) })
	})
}

// eachRun calls run once per run with a copy of a binary in a new directory. Other processes that map the original
// would take a share of its pages, and lower the result.
func (b *bench) eachRun(binary, name string, run func(exe string) error) error {
	program, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	for i := range b.runs {
		logf("measuring the memory of %s, run %d of %d", name, i+1, b.runs)
		exe := filepath.Join(b.dir, fmt.Sprint(name, i+1), name)
		if err := os.Mkdir(filepath.Dir(exe), 0o755); err != nil {
			return err
		}
		if err := writeUncached(exe, program); err != nil {
			return err
		}
		if err := run(exe); err != nil {
			return err
		}
	}
	return nil
}

// writeUncached writes a program and evicts it from the page cache, as a reboot does. The kernel maps cached pages in
// the units in which they were written, so the result would otherwise depend on how the file was copied.
func writeUncached(path string, program []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	_, err = f.Write(program)
	return errors.Join(err, f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

// memoryNode is a cluster of one machine, of Drover or of Nomad.
type memoryNode struct {
	machine *testbed.Machine
	exe     string                                          // the binary whose processes are measured
	cli     func(ctx context.Context, args ...string) error // runs its command line with a management token
}

// withDrover creates a cluster with `drover up`, calls do and destroys the cluster.
func withDrover(ctx context.Context, exe string, do func(*memoryNode) error) error {
	o := testbed.Options{Dir: filepath.Dir(exe), Drover: exe, Servers: 1, NoWireGuardGo: true}
	return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error {
		return do(&memoryNode{machine: bed.Nodes[0].Machine, exe: exe, cli: bed.Nodes[0].Do})
	})
}

// measure records the memory of the idle node, and its growth per task as each workload is added.
func (n *memoryNode) measure(ctx context.Context, idle, idleAnonymous *result, loads []workload) error {
	before, err := n.settledMemory(ctx)
	if err != nil {
		return err
	}
	idle.add(float64(before.Total) / 1e6)
	idleAnonymous.add(float64(before.Anonymous) / 1e6)
	for _, w := range loads {
		if err := n.run(ctx, w); err != nil {
			return err
		}
		after, err := n.settledMemory(ctx)
		if err != nil {
			return err
		}
		w.perTask.add(float64(after.Total-before.Total) / 1e6 / float64(w.count))
		before = after
	}
	return nil
}

// run starts a workload and waits until all its tasks are running.
func (n *memoryNode) run(ctx context.Context, w workload) error {
	file := filepath.Join(n.machine.Dir, w.program+".nomad.hcl")
	if err := os.WriteFile(file, fmt.Appendf(nil, idleJob, w.program, w.count, w.driver, w.config), 0o644); err != nil {
		return err
	}
	if err := n.cli(ctx, "job", "run", "-detach", file); err != nil {
		return err
	}
	_, err := waitfor.Poll(ctx, 5*time.Minute, time.Second, func(context.Context) error {
		if running := len(testbed.Named(n.machine.Processes(), w.program)); running != w.count {
			return fmt.Errorf("%d of %d %s tasks are running", running, w.count, w.driver)
		}
		return nil
	})
	return err
}

// settledMemory waits for warmUp, and returns the total memory of the machine's processes that run the binary.
func (n *memoryNode) settledMemory(ctx context.Context) (sum gauge.Memory, err error) {
	binary, err := os.Stat(n.exe)
	if err != nil {
		return sum, err
	}
	if err := pause.For(ctx, warmUp); err != nil {
		return sum, err
	}
	count := 0
	for _, p := range n.machine.Processes() {
		if exe, err := os.Stat(fmt.Sprintf("/proc/%d/exe", p.PID)); err != nil || !os.SameFile(exe, binary) {
			continue
		}
		m, err := gauge.ReadMemory(p.PID)
		if err != nil {
			return sum, err
		}
		sum.Total += m.Total
		sum.Anonymous += m.Anonymous
		count++
	}
	if count == 0 {
		return sum, fmt.Errorf("no process is running %s", n.exe)
	}
	logf("%d processes use %.1f MB, of which %.1f MB are anonymous", count, float64(sum.Total)/1e6,
		float64(sum.Anonymous)/1e6)
	return sum, nil
}
