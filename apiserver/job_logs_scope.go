package apiserver

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

const (
	// maxLogJobs limits the jobs that a request adds with ?with.
	maxLogJobs = 200
	// recentRuns is the number of a job's finished runs that ?recent reads.
	recentRuns = 3
)

// logScope selects the jobs of one stream. A browser has too few connections to open a stream for each.
type logScope struct {
	namespace string
	ids       []string // the job of the path, and those of ?with
	recent    bool     // include runs, and the last allocation of each group that has none to run
	start     uint64   // Raft index at which the request began
}

// merges reports whether lines can come from more than one job.
func (s logScope) merges() bool { return len(s.ids) > 1 || s.recent }

// jobs returns the IDs of the jobs to read. Finished runs from before the request are read only the first time.
func (s logScope) jobs(snap *state.Snapshot, first bool) []string {
	if !s.recent {
		return s.ids
	}

	ids := slices.Clone(s.ids)
	for _, id := range s.ids {
		runs := slices.SortedFunc(snap.RunsOf(s.namespace, id), func(a, b *state.Job) int {
			return cmp.Compare(b.CreateIndex, a.CreateIndex)
		})
		for i, run := range runs {
			if run.CreateIndex > s.start || (first && i < recentRuns) || snap.RunActive(run) {
				ids = append(ids, run.ID)
			}
		}
	}
	return ids
}

// allocs returns the allocations of the jobs, and the IDs of those that ?recent reads although they have stopped.
func (s logScope) allocs(snap *state.Snapshot, first bool) (all []*state.Alloc, last map[string]bool) {
	last = map[string]bool{}
	for _, id := range s.jobs(snap, first) {
		ofJob := slices.Collect(snap.AllocsByJob(s.namespace, id))
		all = append(all, ofJob...)
		if !first || !s.recent {
			continue
		}

		newest, runs := map[string]*state.Alloc{}, map[string]bool{}
		for _, a := range ofJob {
			runs[a.TaskGroup] = runs[a.TaskGroup] || (a.IsToRun() && a.HasStarted())
			if n := newest[a.TaskGroup]; a.TaskStates.Len() > 0 && (n == nil || a.CreateIndex > n.CreateIndex) {
				newest[a.TaskGroup] = a
			}
		}
		for group, a := range newest {
			last[a.ID] = !runs[group]
		}
	}
	return all, last
}

// keys returns what to watch for new allocations.
func (s logScope) keys(snap *state.Snapshot) (keys []state.Key) {
	if s.recent {
		keys = append(keys, state.KeyJobs()) // a run is a new job
	}
	for _, id := range s.jobs(snap, false) {
		keys = append(keys, state.KeyJobAllocs(s.namespace, id), state.KeyJob(s.namespace, id))
	}
	return keys
}
