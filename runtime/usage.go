package runtime

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/internal/cgroup"
	"github.com/drover-io/drover/state"
)

const (
	// meterMinInterval is the shortest time between two readings from which a rate is computed.
	meterMinInterval = 250 * time.Millisecond
	// meterMaxAge is the age at which a reading is discarded as stale.
	meterMaxAge = 30 * time.Second
)

// TaskUsage is the current resource usage of a task.
type TaskUsage struct {
	Usage
	CPUPercent float64 // percent of one core since the previous reading
	At         time.Time
}

// meter converts counters to rates. It keeps the last reading of each counter, so a periodic caller gets the rate since
// its previous call. A first-time caller must take a second reading.
type meter[K comparable] struct {
	mu   sync.Mutex
	last map[K]reading
}

type reading struct {
	at      time.Time
	count   uint64  // CPU nanoseconds
	rate    float64 // percent of the time since the previous reading
	hasRate bool
}

// observe adds readings and returns the keys whose rate is not known yet.
func (m *meter[K]) observe(at time.Time, counts map[K]uint64) (unrated []K) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.last == nil {
		m.last = map[K]reading{}
	}
	maps.DeleteFunc(m.last, func(_ K, r reading) bool { return at.Sub(r.at) > meterMaxAge })
	for k, count := range counts {
		old, known := m.last[k]
		passed := at.Sub(old.at)
		switch {
		case !known || count < old.count: // a lower count means that the task has restarted
			m.last[k] = reading{at: at, count: count}
		case passed >= meterMinInterval:
			m.last[k] = reading{at: at, count: count, hasRate: true,
				rate: 100 * float64(count-old.count) / float64(passed)}
		}
		if !m.last[k].hasRate {
			unrated = append(unrated, k)
		}
	}
	return unrated
}

func (m *meter[K]) rate(k K) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last[k].rate
}

// Usage returns the resource usage of the running tasks of the given allocations. It omits tasks whose driver is not a
// StatsReader and allocations that are not on this node.
func (r *Runner) Usage(ctx context.Context, allocIDs []string) (map[TaskID]TaskUsage, error) {
	used, counts, err := r.readUsage(ctx, allocIDs)
	if err != nil {
		return nil, err
	}
	if len(r.taskMeter.observe(time.Now(), counts)) > 0 {
		if pause.For(ctx, meterMinInterval+meterMinInterval/10) != nil {
			return nil, context.Cause(ctx)
		}
		if used, counts, err = r.readUsage(ctx, allocIDs); err != nil {
			return nil, err
		}
		r.taskMeter.observe(time.Now(), counts)
	}
	for id, u := range used {
		u.CPUPercent = r.taskMeter.rate(id)
		used[id] = u
	}
	return used, nil
}

func (r *Runner) readUsage(ctx context.Context, allocIDs []string) (map[TaskID]TaskUsage, map[TaskID]uint64, error) {
	used, counts := map[TaskID]TaskUsage{}, map[TaskID]uint64{}
	for _, alloc := range allocIDs {
		tasks, err := r.Stats(ctx, alloc)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		for name, u := range tasks {
			id := TaskID{AllocID: alloc, Task: name}
			used[id] = TaskUsage{Usage: u, At: time.Now()}
			counts[id] = u.CPUNanos
		}
	}
	return used, counts, nil
}

// Idle reports whether every allocation on the node has finished, so that no task is running or waiting to restart.
func (r *Runner) Idle() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.allocs {
		if rec := a.record(); rec == nil || !rec.Ended { // without a record the state is unknown
			return false
		}
	}
	return true
}

// Running returns the sorted IDs of the allocations that have running tasks.
func (r *Runner) Running() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var ids []string
	for id, a := range r.allocs {
		if len(a.runningTasks()) > 0 {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// TaskStatus describes a task on this node. The values that it points to must not be modified.
type TaskStatus struct {
	Alloc    *state.Alloc // as the leader assigned it
	Job      *state.Job
	Task     *state.Task // has the task's current size
	State    state.TaskState
	OOMKills int // runs in which the kernel killed a process for lack of memory
}

// TaskStatuses returns the tasks of all allocations on this node, including those that have finished.
func (r *Runner) TaskStatuses() (all []TaskStatus) {
	for _, a := range r.recordedAllocs() {
		rec := a.record()
		tasks := rec.group().Tasks
		for i := range tasks {
			tr := rec.Tasks[tasks[i].Name]
			all = append(all, TaskStatus{rec.Alloc, rec.Job, &tasks[i], tr.State, tr.OOMKills})
		}
	}
	return all
}

// Sample is a reading of a task's resource counters.
type Sample struct {
	Usage
	NetIn, NetOut uint64 // the allocation's bytes, set on its first task; 0 with host networking
}

// Samples returns the counters of all running tasks. It is called often, so it reads cgroup files where possible:
// querying containerd takes a hundred times as long.
func (r *Runner) Samples(ctx context.Context) (map[TaskID]Sample, error) {
	defer r.sampler.CloseUnused()
	return r.SamplesOf(ctx, r.Running())
}

// SamplesOf is like Samples for the given allocations. It skips those that are not on this node.
func (r *Runner) SamplesOf(ctx context.Context, allocIDs []string) (map[TaskID]Sample, error) {
	all := map[TaskID]Sample{}
	for _, id := range allocIDs {
		a, err := r.alloc(id)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for i, task := range a.runningTasks() {
			s, found := r.cgroupSample(filepath.Join(r.cfg.Cgroup, id, task), i == 0)
			if !found {
				s, found = r.driverSample(ctx, a, TaskID{AllocID: id, Task: task})
			}
			if found {
				all[TaskID{AllocID: id, Task: task}] = s
			}
		}
	}
	return all, ctx.Err()
}

// cgroupSample reads a task's cgroup, if it has one.
func (r *Runner) cgroupSample(path string, net bool) (s Sample, found bool) {
	if r.cfg.Cgroups == "" || r.cfg.Cgroup == "" {
		return s, false
	}
	u, pid := r.sampler.Sample(r.cfg.Cgroups, path)
	if pid == "" {
		return s, false // the cgroup is missing, or the driver runs the processes elsewhere
	}
	s.Usage = Usage(u)
	if net {
		s.NetIn, s.NetOut = netBytes(pid)
	}
	return s, true
}

// driverSample queries the task's driver.
func (r *Runner) driverSample(ctx context.Context, a *alloc, id TaskID) (Sample, bool) {
	a.mu.Lock()
	t := a.tasks[id.Task]
	a.mu.Unlock()
	if t == nil || t.driver == nil {
		return Sample{}, false
	}
	reader, ok := t.driver.driver.(StatsReader)
	if !ok {
		return Sample{}, false
	}
	u, err := reader.Stats(ctx, id)
	return Sample{Usage: u}, err == nil // on error, the task has exited or is retried in the next sample
}

// netBytes returns the bytes received and sent in a process's network namespace, or zeros if that is the node's.
func netBytes(pid string) (in, out uint64) {
	own, err := os.Readlink("/proc/self/ns/net")
	if theirs, err2 := os.Readlink("/proc/" + pid + "/ns/net"); err != nil || err2 != nil || theirs == own {
		return 0, 0
	}
	for line := range strings.Lines(cgroup.ReadFile("/proc/" + pid + "/net/dev")) {
		name, counts, isInterface := strings.Cut(line, ":")
		f := strings.Fields(counts)
		if !isInterface || strings.TrimSpace(name) == "lo" || len(f) < 9 {
			continue
		}
		received, _ := strconv.ParseUint(f[0], 10, 64)
		sent, _ := strconv.ParseUint(f[8], 10, 64)
		in, out = in+received, out+sent
	}
	return in, out
}
