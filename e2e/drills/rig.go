package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// jobID is the job whose allocations a drill watches.
const jobID = "drill"

// callTimeout limits one request to an agent, which may be down, disconnected or frozen.
const callTimeout = 2 * time.Second

// rig holds the cluster and the results of a running drill.
type rig struct {
	drill  drill
	bed    *testbed.Testbed
	binary string // the version under test
	hello  string
	image  string // the archive of hello, or "" if tasks are native processes
	dir    string
	tally  tally

	memory   *testbed.MemoryLimit // nil without drill.memoryMB
	registry *testbed.Registry    // nil without drill.registry

	ingressHost string // if set, the service is also called through each node's ingress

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

// start runs the job and waits for its allocations.
func (r *rig) start(ctx context.Context, w testbed.Job) error {
	w.ID, r.allocCount = jobID, w.Count
	start := time.Now()
	if err := r.register(ctx, r.helloJob(w)); err != nil {
		return err
	}
	if _, err := waitfor.Poll(ctx, 2*time.Minute, 100*time.Millisecond, r.converged(r.bed.Nodes...)); err != nil {
		return fmt.Errorf("start %d allocations: %w", w.Count, err)
	}
	r.progress("%d allocations are running after %.1f s", w.Count, time.Since(start).Seconds())
	return nil
}

// register registers a job with small resources.
func (r *rig) register(ctx context.Context, job testbed.Job) error {
	job.CPU, job.MemoryMB = 10, 32
	return testbed.Register(ctx, r.bed.Nodes[0].API, job.String())
}

// helloJob makes a job run hello with the drill's driver.
func (r *rig) helloJob(job testbed.Job) testbed.Job {
	job.Image, job.Command = r.image, r.hello
	job.Network = testbed.HTTPPort
	job.Task += "\nkill_timeout = \"2s\""
	return job
}

// numberedLines returns the environment with which hello logs numbered lines.
func numberedLines() map[string]string { return map[string]string{"HELLO_TICK": "50ms"} }

// allocations returns a job's allocations as reported by node n.
func allocations(ctx context.Context, n *testbed.Node, id string) ([]api.AllocListItem, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	allocs, _, err := n.API.JobAllocations(ctx, id, api.QueryOptions{})
	return allocs, err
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
