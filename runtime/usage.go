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
)

const (
	// meterShort is the least time between two readings that a rate is made of.
	meterShort = 250 * time.Millisecond
	// meterLong is the most: what is older says nothing of now.
	meterLong = 30 * time.Second
)

// TaskUsage is what a task uses now.
type TaskUsage struct {
	Usage
	CPUPercent float64 // of one core, since the reading before
	At         time.Time
}

// meter makes rates of counters. It remembers the last reading of each, so that who asks now and then gets the rate
// since, and who asks for the first time waits a moment for a second one.
type meter[K comparable] struct {
	mu   sync.Mutex
	last map[K]metered
}

type metered struct {
	at    time.Time
	count uint64  // nanoseconds of work
	rate  float64 // since the reading before, in per cent of the time
	rated bool
}

// note takes readings and returns the keys whose rate is not known yet.
func (m *meter[K]) note(at time.Time, counts map[K]uint64) (unrated []K) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.last == nil {
		m.last = map[K]metered{}
	}
	maps.DeleteFunc(m.last, func(_ K, r metered) bool { return at.Sub(r.at) > meterLong })
	for k, count := range counts {
		old, known := m.last[k]
		passed := at.Sub(old.at)
		switch {
		case !known || count < old.count: // another run of the task
			m.last[k] = metered{at: at, count: count}
		case passed >= meterShort:
			m.last[k] = metered{at: at, count: count, rated: true,
				rate: 100 * float64(count-old.count) / float64(passed)}
		}
		if !m.last[k].rated {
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

// Usage reads what the running tasks of some allocations use. Tasks whose driver cannot tell are left out, and so are
// allocations that are not on this node.
func (r *Runner) Usage(ctx context.Context, allocIDs []string) (map[TaskID]TaskUsage, error) {
	used, counts, err := r.readUsage(ctx, allocIDs)
	if err != nil {
		return nil, err
	}
	if len(r.taskMeter.note(time.Now(), counts)) > 0 {
		if pause.For(ctx, meterShort+meterShort/10) != nil {
			return nil, context.Cause(ctx)
		}
		if used, counts, err = r.readUsage(ctx, allocIDs); err != nil {
			return nil, err
		}
		r.taskMeter.note(time.Now(), counts)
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

// Idle reports whether every allocation here has ended: nothing runs, and nothing is to be started again.
func (r *Runner) Idle() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.allocs {
		if rec := a.record(); rec == nil || !rec.Ended { // nil: nobody knows what there was
			return false
		}
	}
	return true
}

// Running lists the allocations that have running tasks.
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

// Sample is what a task has used up to a moment.
type Sample struct {
	Usage
	NetIn, NetOut uint64 // bytes of the allocation, told of its first task; 0 where it shares its node's network
}

// Samples reads the counters of all tasks that run here. It is called often, so that it reads the files of cgroups
// where there are some: asking containerd takes a hundred times as long.
func (r *Runner) Samples(ctx context.Context) (map[TaskID]Sample, error) {
	all := map[TaskID]Sample{}
	for _, id := range r.Running() {
		a, err := r.alloc(id)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for i, task := range a.runningTasks() {
			s, some := r.cgroupSample(filepath.Join(r.cfg.Cgroup, id, task), i == 0)
			if !some {
				s, some = r.driverSample(ctx, a, TaskID{AllocID: id, Task: task})
			}
			if some {
				all[TaskID{AllocID: id, Task: task}] = s
			}
		}
	}
	return all, ctx.Err()
}

// cgroupSample reads a task's cgroup, if it has one.
func (r *Runner) cgroupSample(path string, net bool) (s Sample, some bool) {
	if r.cfg.Cgroups == "" || r.cfg.Cgroup == "" {
		return s, false
	}
	at := func(controller string) string { return filepath.Join(r.cfg.Cgroups, controller, path) }
	_, err := os.Stat(filepath.Join(r.cfg.Cgroups, "cgroup.controllers"))
	v2, first := err == nil, "memory"
	if v2 {
		first = ""
	}
	processes, err := os.ReadFile(filepath.Join(at(first), "cgroup.procs"))
	pid, _, _ := strings.Cut(string(processes), "\n")
	if err != nil || pid == "" {
		return s, false // none, or its driver has the processes elsewhere
	}
	s.Usage = CgroupUsage(v2, at)
	if net {
		s.NetIn, s.NetOut = netBytes(pid)
	}
	return s, true
}

// driverSample asks the task's driver.
func (r *Runner) driverSample(ctx context.Context, a *alloc, id TaskID) (Sample, bool) {
	a.mu.Lock()
	t := a.tasks[id.Task]
	a.mu.Unlock()
	if t == nil || t.driver == nil {
		return Sample{}, false
	}
	reader, able := t.driver.driver.(StatsReader)
	if !able {
		return Sample{}, false
	}
	u, err := reader.Stats(ctx, id)
	return Sample{Usage: u}, err == nil // it has ended, or the next sample has it again
}

// netBytes is what the interfaces that a process sees have received and sent; nothing when they are the node's own.
func netBytes(pid string) (in, out uint64) {
	own, err := os.Readlink("/proc/self/ns/net")
	if its, err2 := os.Readlink("/proc/" + pid + "/ns/net"); err != nil || err2 != nil || its == own {
		return 0, 0
	}
	data, _ := os.ReadFile("/proc/" + pid + "/net/dev") // gone with the task
	for line := range strings.Lines(string(data)) {
		name, counts, isOne := strings.Cut(line, ":")
		f := strings.Fields(counts)
		if !isOne || strings.TrimSpace(name) == "lo" || len(f) < 9 {
			continue
		}
		received, _ := strconv.ParseUint(f[0], 10, 64)
		sent, _ := strconv.ParseUint(f[8], 10, 64)
		in, out = in+received, out+sent
	}
	return in, out
}
