package sched

import (
	"github.com/drover-io/drover/sched/internal/garbage"
	"github.com/drover-io/drover/sched/internal/variables"
	"github.com/drover-io/drover/state"
)

// VariableCursor holds the state that RenewVariables keeps between calls. It is a cache: with the zero value,
// RenewVariables scans all jobs and returns the same result.
type VariableCursor variables.Cursor

// RenewVariables grants running allocations permission to apply pending changes: variables that were written or purged
// since their templates read them, and restarts that a template or a user has requested. An allocation that is not
// ready gets its grant immediately. The others get it within their group's disruption budget.
func RenewVariables(snap *state.Snapshot, c VariableCursor) ([]state.Command, VariableCursor) {
	cmds, next := variables.Renew(snap, variables.Cursor(c))
	return cmds, VariableCursor(next)
}

// PodCursor holds the state that RenewPods keeps between calls. It is a cache: with the zero value, RenewPods scans all
// jobs and returns the same result.
type PodCursor variables.PodCursor

// RenewPods creates a new version of each job whose long-running pods use a key of a variable that has changed. A
// paused deployment defers that. wake is the cluster time at which to call it again, or 0.
func RenewPods(snap *state.Snapshot, c PodCursor, now int64) (cmds []state.Command, next PodCursor, wake int64) {
	cmds, cursor, wake := variables.RenewPods(snap, variables.PodCursor(c), now)
	return cmds, PodCursor(cursor), wake
}

// Garbage returns at most one CollectGarbage command of limited size that removes rows that are no longer needed. The
// last allocation of every desired slot is always kept: without it, a completed batch job would run again.
func Garbage(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	return garbage.Collect(snap, now, false)
}

// GarbageNow is like Garbage, but ignores retention periods, and also removes failed batch jobs.
func GarbageNow(snap *state.Snapshot, now int64) []state.Command {
	return garbage.CollectNow(snap, now)
}
