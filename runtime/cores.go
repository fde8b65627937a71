package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// corePins tracks the cores that each task was last pinned to.
type corePins struct {
	mu      sync.Mutex // held for the whole of pinTasks
	last    map[TaskID]string
	failure error // of the last pass
}

// sharedCores returns the cores that no active allocation has reserved. Tasks without reserved cores run on them.
func (r *Runner) sharedCores() []int {
	all := r.cfg.Node().Resources.Cores
	held := map[int]bool{}
	r.mu.Lock()
	for _, a := range r.allocs {
		for _, core := range a.reservedCores() {
			held[core] = true
		}
	}
	r.mu.Unlock()
	shared := slices.DeleteFunc(slices.Clone(all), func(core int) bool { return held[core] })
	if len(shared) == 0 { // the node has lost cores; sharing them is better than not running
		return all
	}
	return shared
}

// reservedCores returns the cores that the allocation reserves until its cleanup is complete. The caller must hold
// Runner.mu.
func (a *alloc) reservedCores() []int {
	if rec := a.record(); rec != nil {
		if rec.Ended || rec.Alloc == nil {
			return nil
		}
		return rec.Alloc.Resources.Cores
	}
	if a.pendingUpdate != nil {
		return a.pendingUpdate.Alloc.Resources.Cores
	}
	return nil
}

// taskCores returns the cores that a task should run on, or nil if the node does not pin tasks.
func (r *Runner) taskCores(rec *record, task string, shared func() []int) []int {
	if r.cfg.Pin == nil || len(r.cfg.Node().Resources.Cores) == 0 || rec.Alloc == nil {
		return nil
	}
	if own := rec.group().TaskCores(&rec.Alloc.Resources, task); len(own) > 0 {
		return own
	}
	return shared()
}

// pinTasks pins every running task to its reserved cores or to the shared cores. It is called whenever the assignment
// may have changed, and periodically to retry failures.
func (r *Runner) pinTasks() {
	if r.cfg.Pin == nil || r.cfg.Cgroup == "" || len(r.cfg.Node().Resources.Cores) == 0 {
		return
	}
	r.pins.mu.Lock()
	defer r.pins.mu.Unlock()
	shared := sync.OnceValue(r.sharedCores)
	running := map[TaskID]string{}
	r.pins.failure = nil
	for _, a := range r.activeAllocs() {
		rec := a.record()
		for name, t := range rec.Tasks {
			if t.Phase != phaseStarting && t.Phase != phaseRunning {
				continue
			}
			id := TaskID{AllocID: a.id, Task: name}
			cores := r.taskCores(rec, name, shared)
			want := FormatCores(cores)
			if r.pins.last[id] == want {
				running[id] = want
				continue
			}
			switch err := r.cfg.Pin(filepath.Join(r.cfg.Cgroup, a.id, name), cores); {
			case err == nil:
				running[id] = want
			// without a cgroup, the task has exited or is about to start on the right cores
			case !errors.Is(err, fs.ErrNotExist):
				a.log.Warn("cannot pin a task to its cores, retrying", "task", name, "cores", want, "error", err)
				r.pins.failure = fmt.Errorf("allocation %s: %w", a.id, err)
			}
		}
	}
	r.pins.last = running
}

// activeAllocs returns the allocations that have a record and have not been cleaned up.
func (r *Runner) activeAllocs() []*alloc {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []*alloc
	for _, a := range r.allocs {
		if rec := a.record(); rec != nil && !rec.Ended {
			out = append(out, a)
		}
	}
	return out
}

// limits returns the resource limits of a task on this node.
func (a *alloc) limits(rec *record, t *state.Task) Limits {
	node := a.r.cfg.Node()
	l := Limits{
		CPUShares: cpuShares(node, weighedCPU(node, t)), MemoryMB: int64(t.Resources.MemoryMB),
		Cores: a.r.taskCores(rec, t.Name, a.r.sharedCores),
	}
	maxMB := t.Resources.MemoryMaxMB
	if nodeMB := node.Resources.MemoryMB; nodeMB > 0 {
		maxMB = min(maxMB, nodeMB)
	}
	granted := rec.Alloc != nil && (rec.Alloc.Resources.MemoryMaxMB > 0 || rec.Alloc.Size != nil) // see applySizes
	if granted && maxMB > t.Resources.MemoryMB {
		l.MemoryMB, l.MemorySoftMB = int64(maxMB), int64(t.Resources.MemoryMB)
	}
	return l
}

// observePins records whether the last pass pinned every task.
func (r *Runner) observePins(ctx context.Context) {
	r.pins.mu.Lock()
	defer r.pins.mu.Unlock()
	condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "pin tasks to their cores", r.pins.failure)
}
