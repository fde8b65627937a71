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

// stableAfter is how long an allocation must run before it counts as running. Most mistakes in a job file make a task
// exit immediately.
const stableAfter = time.Second

// applyTimers adds to a verdict what only a watcher can measure: for how long it has seen each allocation running, or
// not ready. It changes nothing once all allocations have settled, unless one has missed its healthy_deadline.
func (m *versionMonitor) applyTimers(v state.Verdict, now time.Time) state.Verdict {
	states := map[string]string{}
	for _, id := range m.unsettled(v, now) {
		states[id] = verdict.AllocStabilizing
	}

	for _, x := range v.Allocations {
		if x.Awaits == verdict.AwaitsImageCheck && m.defaultTimeout {
			m.deadline = time.Time{}
		}
		if m.missedHealthyDeadline(x, now) {
			states[x.ID] = verdict.AllocNotReady
		}
	}
	return verdict.Amend(m.job, v, m.goal, states)
}

// unsettled returns the IDs of the new allocations that a verdict counts as running, but that have only just started.
func (m *versionMonitor) unsettled(v state.Verdict, now time.Time) (ids []string) {
	if state.RunsToEnd(m.job.Type) {
		return nil
	}

	settled := map[string]bool{}
	for _, x := range m.allocs {
		key, running := runKey(x), x.ClientStatus == state.ClientRunning
		if running && m.runningSince[key].IsZero() {
			m.runningSince[key] = now
		}

		lasted := running && now.Sub(m.runningSince[key]) >= stableAfter+m.probation(x)
		settled[x.ID] = lasted || x.CreateIndex < m.changeIndex
	}

	for _, x := range v.Allocations {
		if x.State == verdict.AllocRunning && !settled[x.ID] {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

// runKey returns a key that identifies an allocation and changes with each task restart.
func runKey(x api.AllocListItem) string {
	restarts := 0
	for _, t := range x.TaskStates {
		restarts += t.Restarts
	}
	return fmt.Sprintf("%s %d", x.ID, restarts)
}

// missedHealthyDeadline reports whether an allocation has been awaiting its checks for its group's healthy_deadline.
func (m *versionMonitor) missedHealthyDeadline(x state.VerdictAlloc, now time.Time) bool {
	g := m.job.Group(x.TaskGroup)
	if x.Awaits != verdict.AwaitsChecks || g == nil {
		delete(m.notReadySince, x.ID)
		return false
	}

	if m.notReadySince[x.ID].IsZero() {
		m.notReadySince[x.ID] = now
	}
	deadline := g.Update.HealthyDeadline
	return deadline > 0 && now.Sub(m.notReadySince[x.ID]) >= deadline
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
