package order

import (
	"cmp"
	"strings"

	"github.com/drover-io/drover/state"
)

// KeyOf returns the key of a job.
func KeyOf(j *state.Job) state.JobKey { return state.JobKey{Namespace: j.Namespace, ID: j.ID} }

// JobOf returns the key of an allocation's job.
func JobOf(a *state.Alloc) state.JobKey { return state.JobKey{Namespace: a.Namespace, ID: a.JobID} }

// CompareKeys orders jobs by namespace and ID.
func CompareKeys(a, b state.JobKey) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.ID, b.ID))
}

// Newer reports whether a was created after b.
func Newer(a, b *state.Alloc) bool {
	if a.CreateIndex != b.CreateIndex {
		return a.CreateIndex > b.CreateIndex
	}
	return a.ID > b.ID
}

// Earlier returns the earlier of two times, where 0 means never.
func Earlier(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// Sign returns -1 if less is set, 1 if only greater is set, and 0 otherwise.
func Sign(less, greater bool) int {
	switch {
	case less:
		return -1
	case greater:
		return 1
	}
	return 0
}

// Prefer orders true before false.
func Prefer(a, b bool) int { return Sign(a && !b, b && !a) }

// Slot identifies one slot of a job.
type Slot struct {
	Group string
	Index int
}

// SlotOf returns the slot of an allocation.
func SlotOf(a *state.Alloc) Slot { return Slot{a.TaskGroup, a.Index} }
