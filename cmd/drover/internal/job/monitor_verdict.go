package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// stableAfter is how often a command reads a verdict that can change without a change to the job.
const stableAfter = verdict.MinUptime

// noteAllocs records since when allocations have been seen running, and lifts the default timeout for an image's
// HEALTHCHECK, which has its own limits.
func (m *versionMonitor) noteAllocs(v state.Verdict) {
	for _, x := range m.allocs {
		if key := runKey(x); x.ClientStatus == state.ClientRunning && m.runningSince[key].IsZero() {
			m.runningSince[key] = time.Now()
		}
	}
	if m.defaultTimeout && awaits(&v, verdict.AwaitsImageCheck) {
		m.deadline = time.Time{}
	}
}

// awaits reports whether an allocation in a verdict, which may be nil, awaits something.
func awaits(v *state.Verdict, what string) bool {
	return v != nil && slices.ContainsFunc(v.Allocations, func(x state.VerdictAlloc) bool { return x.Awaits == what })
}

// runKey returns a key that identifies an allocation and changes with each task restart.
func runKey(x api.AllocListItem) string {
	restarts := 0
	for _, t := range x.TaskStates {
		restarts += t.Restarts
	}
	return fmt.Sprintf("%s %d", x.ID, restarts)
}

// failedAllocs returns the allocations that a verdict counts as failed, newest first.
func (w *jobWatcher) failedAllocs(v state.Verdict) (failed []api.AllocListItem) {
	byID := map[string]int{}
	for i, x := range w.allocs {
		byID[x.ID] = i
	}

	for _, x := range v.Allocations {
		if i, listed := byID[x.ID]; listed && x.State == verdict.AllocFailed {
			failed = append(failed, w.allocs[i])
		}
	}
	slices.SortStableFunc(failed, func(a, b api.AllocListItem) int { return cmp.Compare(b.CreateIndex, a.CreateIndex) })
	return failed
}

// printCounts displays the progress of the job's allocations.
func (w *jobWatcher) printCounts(c state.VerdictCounts) {
	w.progress(progressBar(c, state.RunsToEnd(w.job.Type), 20) + " " + verdict.Summary(w.job, c))
}

// progressBar returns a bar for the fraction of allocations that are running, or complete for a batch job.
func progressBar(c state.VerdictCounts, batch bool, width int) string {
	full, done := width, c.Running+c.Stabilizing+c.Complete
	if batch {
		done = c.Complete
	}
	if c.Wanted > 0 {
		full = min(width, width*done/c.Wanted)
	}
	return "[" + strings.Repeat("=", full) + strings.Repeat(" ", width-full) + "]"
}
