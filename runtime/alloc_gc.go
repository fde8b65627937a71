package runtime

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// Limits of the finished allocations that a node keeps in addition to Config.MaxEnded.
const (
	maxOutcomes       = 500
	maxOutcomesPerRun = 10 // of each status
)

// collectFinished removes the oldest finished allocations in excess of MaxEnded. It considers only those whose final
// report the leader has acknowledged.
func (r *Runner) collectFinished() {
	if len(r.allocs) <= r.cfg.MaxEnded {
		return
	}
	var ended []*alloc
	for _, a := range r.allocs {
		if rec := a.record(); rec != nil && rec.Ended && !r.outbox.isDirty(a) && !a.hasStickyDisk(rec) {
			ended = append(ended, a)
		}
	}
	if len(ended) <= r.cfg.MaxEnded {
		return
	}

	slices.SortFunc(ended, func(x, y *alloc) int { return cmp.Compare(y.record().EndedAt, x.record().EndedAt) })
	kept := outcomes(ended)
	for _, a := range ended[r.cfg.MaxEnded:] {
		if !kept[a] {
			a.setDesired(desiredRemove)
		}
	}
}

// outcomeKey identifies the allocations of a job and its runs that have ended in the same way.
type outcomeKey struct {
	namespace, job, status string
	stopped                bool
}

func (rec *record) outcomeKey() outcomeKey {
	return outcomeKey{rec.Alloc.Namespace, rec.Job.IdentityID(), rec.Final, rec.Stop != ""}
}

// outcomes returns the finished allocations whose logs may explain the result of a job: those of its newest run, and
// the failures of a batch job. They stay until the servers collect them, however many others finish.
func outcomes(newestFirst []*alloc) map[*alloc]bool {
	newestFirst = slices.DeleteFunc(slices.Clone(newestFirst), func(a *alloc) bool { return a.record().Job == nil })

	newestRun := map[outcomeKey]uint64{}
	for _, a := range newestFirst {
		rec := a.record()
		isPeriodicRun := rec.Job.ParentID != "" && !rec.Job.Dispatched()
		hasFailed := state.RunsToEnd(rec.Job.Type) && rec.Final == state.ClientFailed
		if isPeriodicRun || hasFailed {
			key := rec.outcomeKey()
			newestRun[key] = max(newestRun[key], rec.Job.CreateIndex)
		}
	}

	kept, counts := map[*alloc]bool{}, map[outcomeKey]int{}
	for _, a := range newestFirst {
		key := a.record().outcomeKey()
		run, isOutcome := newestRun[key]
		hasRoom := len(kept) < maxOutcomes && counts[key] < maxOutcomesPerRun
		if isOutcome && a.record().Job.CreateIndex == run && hasRoom {
			kept[a] = true
			counts[key]++
		}
	}
	return kept
}
