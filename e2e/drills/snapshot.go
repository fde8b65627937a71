package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
)

// snapshot is the state of the job's allocations at one moment, both as the cluster reports it and as found on the
// nodes.
type snapshot struct {
	live      map[string]api.AllocListItem // allocations that should run and are running
	known     map[string]bool              // every allocation of the job
	restarts  int                          // total for all tasks
	processes map[string]string            // allocation IDs by unique process description

	orphans int // processes that belong to no live allocation on their node
	doubled int // live allocations of a slot, or processes of an allocation, beyond the first
	missing int // live allocations without a process
}

// takeSnapshot queries the first of nodes that responds, and inspects the processes on every machine that is on.
func (r *rig) takeSnapshot(ctx context.Context, nodes ...*testbed.Node) (*snapshot, error) {
	errs := []error{errors.New("no agent responds")}
	for _, n := range nodes {
		if n.InitPID() == 0 || !n.AgentAlive() {
			continue
		}
		allocs, err := allocations(ctx, n, jobID)
		if err == nil {
			return r.buildSnapshot(allocs), nil
		}
		errs = append(errs, fmt.Errorf("query %s: %w", n.Name, err))
	}
	return nil, errors.Join(errs...)
}

func (r *rig) buildSnapshot(allocs []api.AllocListItem) *snapshot {
	p := &snapshot{live: map[string]api.AllocListItem{}, known: map[string]bool{}, processes: map[string]string{}}
	slots := map[string]int{}
	for _, a := range allocs {
		p.known[a.ID] = true
		for _, t := range a.TaskStates {
			p.restarts += t.Restarts
		}
	}
	for _, a := range testbed.Live(allocs) {
		p.live[a.ID] = a
		slots[a.Name]++
		if slots[a.Name] > 1 {
			p.doubled++
		}
	}
	running := map[string]int{}
	for _, n := range r.bed.Nodes {
		for process, id := range testbed.Tasks(n) {
			p.processes[process] = id
			if a, ok := p.live[id]; !ok || a.NodeName != n.Name {
				p.orphans++
				continue
			}
			running[id]++
			if running[id] > 1 {
				p.doubled++
			}
		}
	}
	for id := range p.live {
		if running[id] == 0 {
			p.missing++
		}
	}
	return p
}

// taskProcesses returns the task processes on a node.
func taskProcesses(n *testbed.Node) []testbed.Process { return testbed.Named(n.Processes(), "hello") }

// countDisruptions adds the allocations that were rescheduled and the processes that exited between two snapshots to
// the tally.
func (r *rig) countDisruptions(before, after *snapshot) {
	for id := range after.known {
		if !before.known[id] {
			r.tally.extra[countMoved]++
		}
	}
	exited := 0
	for name, alloc := range before.processes {
		if after.processes[name] != alloc {
			exited++
		}
	}
	r.tally.restarted += max(exited, after.restarts-before.restarts)
}

// checkProcessesUnchanged returns an error if the task processes differ from before. It works while no agent responds.
func (r *rig) checkProcessesUnchanged(before *snapshot) error {
	after := r.buildSnapshot(nil)
	for name, alloc := range before.processes {
		if after.processes[name] != alloc {
			return fmt.Errorf("process %s of allocation %s has exited", name, alloc)
		}
	}
	if n := len(after.processes) - len(before.processes); n > 0 {
		return fmt.Errorf("%d more processes are running than before", n)
	}
	return nil
}
