package autoscale

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// MinHistory is the usage history that advice needs: a full daily cycle.
	MinHistory = 24 * time.Hour

	memoryMargin = 1.25
	cpuMargin    = 1.15
	// oomFactor is by how much a task's memory grows after the task was killed for lack of it.
	oomFactor = 1.5

	// Amounts are rounded up to these steps.
	memoryStep, cpuStep = 16, 10
)

// Usage is the usage history of one task, over all its allocations.
type Usage struct {
	PeakMemoryMB float64
	CPU          map[int]int // number of steps by their mean usage, in the unit of the task's request
	Spans        []Span
	OOMMemoryMB  int      // see OOMMemory
	Missing      []string // names of the nodes whose history could not be read
}

// Span is a period for which an allocation's usage is known.
type Span struct {
	Age    time.Duration // the time since its end
	Length time.Duration
}

// History returns the time for which the usage of any allocation is known.
func (u *Usage) History() (total time.Duration) {
	var covered time.Duration // the age up to which spans have been counted
	for _, s := range slices.SortedFunc(slices.Values(u.Spans), func(a, b Span) int {
		return cmp.Compare(a.Age, b.Age)
	}) {
		total += max(0, s.Age+s.Length-max(s.Age, covered))
		covered = max(covered, s.Age+s.Length)
	}
	return total
}

// Used returns the highest usage of state.ScaleMemory, or the 95th percentile of state.ScaleCPU.
func (u *Usage) Used(resource string) int {
	if resource == state.ScaleMemory {
		return int(math.Ceil(u.PeakMemoryMB))
	}
	total, seen := 0, 0
	for _, steps := range u.CPU {
		total += steps
	}
	for _, amount := range slices.Sorted(maps.Keys(u.CPU)) {
		if seen += u.CPU[amount]; seen*100 >= total*95 {
			return amount
		}
	}
	return 0
}

// Advised returns the amount of a resource that the task should reserve, or 0 if the history is too short.
func (u *Usage) Advised(resource string) int {
	switch {
	case u.History() < MinHistory:
		return 0
	case resource == state.ScaleMemory: // samples miss the peak that gets a task killed
		return roundAmount(resource, max(u.PeakMemoryMB*memoryMargin, float64(u.OOMMemoryMB)*oomFactor))
	}
	return roundAmount(resource, float64(u.Used(resource))*cpuMargin)
}

// roundAmount returns the next positive multiple of the resource's step.
func roundAmount(resource string, amount float64) int {
	step := cpuStep
	if resource == state.ScaleMemory {
		step = memoryStep
	}
	const tolerance = 1e-9 // for the rounding errors of the margins
	return max(1, int(math.Ceil(min(amount, math.MaxInt32)/float64(step)-tolerance))) * step
}

// CurrentAllocs returns the allocations of a group, including stopped ones, that have the tasks of the job's version.
func CurrentAllocs(snap *state.Snapshot, g Group) (allocs []*state.Alloc) {
	current := map[uint64]bool{g.Job.Version: true}
	for a := range snap.AllocsByJob(g.Job.Namespace, g.Job.ID) {
		if a.TaskGroup != g.Name || a.CreateIndex < g.Job.CreateIndex {
			continue
		}
		if _, known := current[a.JobVersion]; !known {
			v := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
			current[a.JobVersion] = v != nil && state.SameWork(v, g.Job, g.Name)
		}
		if current[a.JobVersion] {
			allocs = append(allocs, a)
		}
	}
	return allocs
}

// OOMMemory returns the most memory with which a task of the allocations was killed for lack of memory, or 0.
func OOMMemory(allocs []*state.Alloc, task string) (mb int) {
	for _, a := range allocs {
		if a.TaskStates.Restarts() > 0 || a.ClientStatus == state.ClientFailed {
			mb = max(mb, a.TaskStates.Get(task).OOMMemoryMB)
		}
	}
	return mb
}
