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

// callTimeout bounds one question to an agent, which may be dead, cut off or frozen.
const callTimeout = 2 * time.Second

// rig is a cluster under drill.
type rig struct {
	drill drill
	bed   *testbed.Testbed
	hello string
	dir   string
	tally tally

	copies int    // of the job that is watched
	writes writes // of the drills that write
}

// progress says how the drill goes.
func (r *rig) progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%-22s %s\n", r.drill.name, fmt.Sprintf(format, args...))
}

// close ends the cluster and removes its disks, unless they are kept for somebody to look at.
func (r *rig) close(keep bool) error {
	if err := r.bed.Destroy(); err != nil {
		return fmt.Errorf("clean up: %w", err)
	}
	if keep {
		r.progress("the disks of the cluster are in %s", r.dir)
		return nil
	}
	return os.RemoveAll(r.dir)
}

// work describes the job whose allocations are watched.
type work struct {
	copies int
	node   string // where all allocations must be; "" for anywhere
	tick   string // how often an allocation prints a numbered line
	group  string // further text of the group
	task   string // further text of the task
}

// start runs the job and waits for its allocations.
func (r *rig) start(ctx context.Context, w work) error {
	text, err := r.jobFile(jobID, w)
	if err != nil {
		return err
	}
	r.copies = w.copies
	took := time.Now()
	if err := r.register(ctx, text); err != nil {
		return err
	}
	if _, err := waitfor.True(ctx, 2*time.Minute, 100*time.Millisecond, r.whole(r.bed.Nodes...)); err != nil {
		return fmt.Errorf("start %d allocations: %w", w.copies, err)
	}
	r.progress("%d allocations run after %.1f s", w.copies, time.Since(took).Seconds())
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

// jobFile is a job of allocations of hello.
func (r *rig) jobFile(id string, w work) (string, error) {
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
`, id, w.copies, constraint, w.group, w.task, driver, config, tick), nil
}

// allocations of a job, asked of one node.
func allocations(ctx context.Context, n *testbed.Node, id string) ([]api.AllocListItem, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	allocs, _, err := n.API.JobAllocations(ctx, id, api.QueryOptions{})
	return allocs, err
}

// live are the allocations that the cluster wants and says are running.
func live(allocs []api.AllocListItem) []api.AllocListItem {
	var out []api.AllocListItem
	for _, x := range allocs {
		if x.DesiredStatus == state.DesiredRun && x.ClientStatus == state.ClientRunning {
			out = append(out, x)
		}
	}
	return out
}

// whole is a condition: the job has its allocations, by the word of the cluster and on the nodes, each once, and
// nothing else runs there. The first of the nodes that answers is asked.
func (r *rig) whole(nodes ...*testbed.Node) func(context.Context) error {
	return func(ctx context.Context) error {
		p, err := r.look(ctx, nodes...)
		if err != nil {
			return err
		}
		switch {
		case len(p.live) != r.copies:
			return fmt.Errorf("%d of %d allocations run", len(p.live), r.copies)
		case p.doubled > 0:
			return fmt.Errorf("%d allocations run twice", p.doubled)
		case p.orphans > 0:
			return fmt.Errorf("%d processes belong to no running allocation", p.orphans)
		case p.missing > 0:
			return fmt.Errorf("%d allocations have no process", p.missing)
		}
		return nil
	}
}
