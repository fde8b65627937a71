package nettable

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// netCallers are the services that somebody's allow_from names. Nodes know all allocations of those: who does not serve
// yet may call already.
type netCallers struct {
	byJob map[state.JobKey][]state.ServiceKey
	named map[state.ServiceKey]int // by how many jobs
}

func newNetCallers() netCallers {
	return netCallers{map[state.JobKey][]state.ServiceKey{}, map[state.ServiceKey]int{}}
}

// follow takes over what a job says now, and gives the services for which that makes a difference.
func (c netCallers) follow(snap *state.Snapshot, job state.JobKey) (changed []state.ServiceKey) {
	was, now := c.byJob[job], snap.CallersOf(job)
	if slices.Equal(was, now) {
		return nil
	}
	for _, k := range now {
		c.named[k]++
		if c.named[k] == 1 {
			changed = append(changed, k)
		}
	}
	for _, k := range was {
		c.named[k]--
		if c.named[k] == 0 {
			delete(c.named, k)
			changed = append(changed, k)
		}
	}
	c.byJob[job] = now
	if len(now) == 0 {
		delete(c.byJob, job)
	}
	return changed
}
