package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// jobID is the job whose allocations a drill watches.
const jobID = "drill"

// callTimeout limits one request to an agent, which may be down, disconnected or frozen.
const callTimeout = 2 * time.Second

// rig holds the cluster and the results of a running drill.
type rig struct {
	drill drill
	bed   *testbed.Testbed
	hello string
	dir   string
	tally tally

	memory *testbed.MemoryLimit // nil without drill.memoryMB

	allocCount int      // number of allocations of the watched job
	writes     writeLog // acknowledged writes, for the drills that write
}

// progress prints a progress message.
func (r *rig) progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%-22s %s\n", r.drill.name, fmt.Sprintf(format, args...))
}

// close destroys the cluster and removes its disks, unless keep is set.
func (r *rig) close(keep bool) error {
	if err := r.bed.Destroy(); err != nil {
		return fmt.Errorf("clean up: %w", err)
	}
	if r.memory != nil {
		if err := r.memory.Remove(); err != nil {
			return fmt.Errorf("clean up: %w", err)
		}
	}
	if keep {
		r.progress("the cluster's disks are in %s", r.dir)
		return nil
	}
	return os.RemoveAll(r.dir)
}

// workload describes the job whose allocations are watched.
type workload struct {
	count int
	node  string // node that all allocations must run on; "" means any
	tick  string // how often an allocation prints a numbered line
	group string // additional HCL for the group
	task  string // additional HCL for the task
}

// start runs the job and waits for its allocations.
func (r *rig) start(ctx context.Context, w workload) error {
	text, err := r.jobFile(jobID, w)
	if err != nil {
		return err
	}
	r.allocCount = w.count
	start := time.Now()
	if err := r.register(ctx, text); err != nil {
		return err
	}
	if _, err := waitfor.Poll(ctx, 2*time.Minute, 100*time.Millisecond, r.converged(r.bed.Nodes...)); err != nil {
		return fmt.Errorf("start %d allocations: %w", w.count, err)
	}
	r.progress("%d allocations are running after %.1f s", w.count, time.Since(start).Seconds())
	return nil
}

func (r *rig) register(ctx context.Context, text string) error {
	job, diags := jobspecs.Parse(jobspecs.Source{Name: "drill", Data: []byte(text)}, jobspecs.Inputs{})
	if diags.HasErrors() {
		return diags
	}
	_, err := r.bed.Nodes[0].API.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
	return err
}

// jobFile returns the text of a job that runs hello.
func (r *rig) jobFile(id string, w workload) (string, error) {
	driver := "exec"
	config := fmt.Sprintf("command = %q", r.hello)
	if r.drill.driver == testbed.DriverContainerd {
		tar := filepath.Join(r.dir, "hello.tar")
		if _, err := os.Stat(tar); errors.Is(err, os.ErrNotExist) {
			img, err := image.Build(r.hello, image.Config{})
			if err != nil {
				return "", err
			}
			if err := image.WriteTar(img, tar, "example.test/hello:1"); err != nil {
				return "", err
			}
		}
		driver, config = "docker", fmt.Sprintf("image = %q", "file://"+tar)
	}
	constraint := ""
	if w.node != "" {
		constraint = fmt.Sprintf("constraint {\n      attribute = \"${node.unique.name}\"\n      value     = "+
			"%q\n    }\n", w.node)
	}
	tick := ""
	if w.tick != "" {
		tick = fmt.Sprintf("HELLO_TICK = %q\n", w.tick)
	}
	return fmt.Sprintf(`job %q {
  group "g" {
    count = %d
    %s
    network {
      port "http" {}
    }
    %s
    task "hello" {
      %s
      driver = %q
      config {
        %s
      }
      env {
        HELLO_NODE = "${node.unique.name}"
        %s
      }
      resources {
        cpu    = 10
        memory = 32
      }
      kill_timeout = "2s"
    }
  }
}
`, id, w.count, constraint, w.group, w.task, driver, config, tick), nil
}

// allocations returns a job's allocations as reported by node n.
func allocations(ctx context.Context, n *testbed.Node, id string) ([]api.AllocListItem, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	allocs, _, err := n.API.JobAllocations(ctx, id, api.QueryOptions{})
	return allocs, err
}

// live returns the allocations that should run and are reported as running.
func live(allocs []api.AllocListItem) []api.AllocListItem {
	var out []api.AllocListItem
	for _, a := range allocs {
		if a.DesiredStatus == state.DesiredRun && a.ClientStatus == state.ClientRunning {
			out = append(out, a)
		}
	}
	return out
}

// converged returns a condition that holds when each of the job's allocations runs exactly once, both as the cluster
// reports it and on the nodes, and no other task is running. It queries the first of nodes that responds.
func (r *rig) converged(nodes ...*testbed.Node) func(context.Context) error {
	return func(ctx context.Context) error {
		p, err := r.takeSnapshot(ctx, nodes...)
		if err != nil {
			return err
		}
		switch {
		case len(p.live) != r.allocCount:
			return fmt.Errorf("%d of %d allocations are running", len(p.live), r.allocCount)
		case p.doubled > 0:
			return fmt.Errorf("%d allocations are running twice", p.doubled)
		case p.orphans > 0:
			return fmt.Errorf("%d processes belong to no running allocation", p.orphans)
		case p.missing > 0:
			return fmt.Errorf("%d allocations have no process", p.missing)
		}
		return nil
	}
}
