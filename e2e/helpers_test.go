package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// allocations returns a job's allocations, newest first, as reported by node n.
func allocations(ctx context.Context, n *testbed.Node, job string) ([]api.AllocListItem, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	allocs, _, err := n.API.JobAllocations(ctx, job, api.QueryOptions{})
	return allocs, err
}

// runningAllocs returns the allocations of a job that should run and are running, by ID.
func runningAllocs(ctx context.Context, n *testbed.Node, job string) (map[string]api.AllocListItem, error) {
	allocs, err := allocations(ctx, n, job)
	out := map[string]api.AllocListItem{}
	for _, a := range testbed.Live(allocs) {
		out[a.ID] = a
	}
	return out, err
}

// onlyAlloc returns the only allocation of a job.
func onlyAlloc(ctx context.Context, n *testbed.Node, job string) (api.AllocListItem, error) {
	allocs, err := allocations(ctx, n, job)
	if err == nil && len(allocs) != 1 {
		err = fmt.Errorf("job %s has %d allocations, want 1", job, len(allocs))
	}
	if err != nil {
		return api.AllocListItem{}, err
	}
	return allocs[0], nil
}

// waitAllocStatus waits until the only allocation of a job has a client status, and returns it.
func waitAllocStatus(t *testing.T, n *testbed.Node, job, status string) (a api.AllocListItem) {
	t.Helper()
	eventually(t, 20*time.Second, job, func(ctx context.Context) (err error) {
		if a, err = onlyAlloc(ctx, n, job); err == nil && a.ClientStatus != status {
			err = fmt.Errorf("its allocation is %s, want %s:\n%s", a.ClientStatus, status, events(a))
		}
		return err
	})
	return a
}

// events returns the task events of an allocation as text.
func events(a api.AllocListItem) string {
	var out []string
	for _, t := range a.TaskStates {
		for _, e := range t.Events {
			out = append(out, fmt.Sprintf("%s: %s", e.Type, e.Message))
		}
	}
	return strings.Join(out, "\n")
}

// countEvents returns the number of an allocation's task events of one type.
func countEvents(a api.AllocListItem, event string) int {
	n := 0
	for _, t := range a.TaskStates {
		for _, e := range t.Events {
			if e.Type == event {
				n++
			}
		}
	}
	return n
}

// allocsRespond returns a condition that holds when a job has count running allocations, none of them on excluded, and
// each responds over HTTP with its own ID.
func allocsRespond(job string, count int, via *testbed.Node, excluded *testbed.Node) func(context.Context) error {
	return func(ctx context.Context) error {
		allocs, err := allocations(ctx, via, job)
		if err != nil {
			return err
		}
		return testbed.CheckResponding(ctx, allocs, count, excluded)
	}
}

// taskProcess waits for the process of an allocation on a node and returns it.
func taskProcess(t *testing.T, n *testbed.Node, alloc string) (hello testbed.Process) {
	t.Helper()
	// runc reports a task as started before it has executed the task's program.
	eventually(t, 10*time.Second, "the allocation's program runs", func(context.Context) error {
		for _, p := range testbed.Named(n.Processes(), "hello") {
			if p.AllocID() == alloc {
				hello = p
				return nil
			}
		}
		return fmt.Errorf("allocation %s has no process on %s", alloc, n.Name)
	})
	return hello
}

// parentOf returns the PID of a process's parent.
func parentOf(t *testing.T, pid int) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	must(t, err)
	for line := range strings.Lines(string(status)) {
		if ppid, ok := strings.CutPrefix(line, "PPid:"); ok {
			n, err := strconv.Atoi(strings.TrimSpace(ppid))
			must(t, err)
			return n
		}
	}
	t.Fatalf("process %d has no parent", pid)
	return 0
}

// lastLine checks that the numbered lines of an allocation's log are consecutive from 1, and returns the last number.
func lastLine(ctx context.Context, n *testbed.Node, alloc string) (last int, err error) {
	lost, last, err := n.LinesLost(ctx, alloc, 10*time.Second)
	if err == nil && lost > 0 {
		err = fmt.Errorf("%d lines are missing or out of order in the log of %s", lost, alloc)
	}
	return last, err
}

// nodeResources returns the processes, mounts, cgroups and files on a node that allocations could leave behind. The
// result for a node without allocations is the baseline.
func nodeResources(n *testbed.Node) map[string]bool {
	out := map[string]bool{}
	for _, p := range n.Processes() {
		name := filepath.Base(p.Args[0])
		if len(p.Args) > 1 {
			name += " " + p.Args[1]
		}
		if name == "drover join" {
			name = "drover up" // the same agent after a restart
		}
		// These start on demand, and keep running. The holder does so while a job waits for a replacement.
		if name != "drover edge" && name != "drover tunnel" && name != "drover holder" {
			out["process "+name] = true
		}
	}
	mounts, err := os.ReadFile(fmt.Sprintf("/proc/%d/mounts", n.InitPID()))
	if err != nil {
		out[err.Error()] = true
	}
	for line := range strings.Lines(string(mounts)) {
		if f := strings.Fields(line); len(f) > 1 && (strings.HasPrefix(f[1], n.Dir) ||
			strings.HasPrefix(f[1], "/run/")) {
			out["mount "+f[1]] = true
		}
	}
	id, err := os.ReadFile(filepath.Join(n.Dir, "data", "node-id"))
	if err != nil {
		out[err.Error()] = true
	}
	for kind, pattern := range map[string]string{
		"cgroup":             "/sys/fs/cgroup/*/drover/" + strings.TrimSpace(string(id)) + "/*",
		"alloc directory":    filepath.Join(n.Dir, "data/client/allocs/*"),
		"exec state":         filepath.Join(n.Dir, "data/exec/*"),
		"container":          n.Path("/run/*/io.containerd.runtime.v2.task/*/*"),
		"embedded container": n.Path("/run/drover/*/state/io.containerd.runtime.v2.task/*/*"),
		"exit record":        n.Path("/run/drover/*/exits/*"),
	} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			out[err.Error()] = true
		}
		for _, f := range found {
			out[kind+" "+f] = true
		}
	}
	return out
}

// nothingLeft returns a condition that holds when the nodes have no resources beyond their baseline. The directory of a
// terminal allocation is kept for its logs, without secrets, while the cluster lists the allocation. Unpacked images
// stay cached.
func nothingLeft(before map[*testbed.Node]map[string]bool) func(context.Context) error {
	return func(ctx context.Context) error {
		for n, had := range before {
			var left []string
			for _, desc := range slices.Sorted(maps.Keys(nodeResources(n))) {
				if !had[desc] && !isRetainedDir(ctx, n, desc) {
					left = append(left, desc)
				}
			}
			if len(left) > 0 {
				return fmt.Errorf("left on %s:\n  %s", n.Name, strings.Join(left, "\n  "))
			}
		}
		return nil
	}
}

// isRetainedDir reports whether a resource is the directory of a terminal allocation that the cluster still lists.
func isRetainedDir(ctx context.Context, n *testbed.Node, desc string) bool {
	dir, ok := strings.CutPrefix(desc, "alloc directory ")
	if !ok {
		return false
	}
	secrets, err := filepath.Glob(filepath.Join(dir, "*", "secrets"))
	if err != nil || len(secrets) > 0 {
		return false
	}
	a, _, err := n.API.Allocation(ctx, filepath.Base(dir), api.QueryOptions{})
	return err == nil && (a.ClientStatus == state.ClientComplete || a.ClientStatus == state.ClientFailed)
}

// respondsAt returns a condition that holds when hello responds at an address.
func respondsAt(addr string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := testbed.Get(ctx, addr, "")
		return err
	}
}

// prints returns a condition that holds when a command succeeds and prints text.
func prints(n *testbed.Node, text string, args ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		out, err := n.Drover(ctx, args...)
		if err != nil || !strings.Contains(out, text) {
			return errors.Join(err, fmt.Errorf("want %q in:\n%s", text, out))
		}
		return nil
	}
}
