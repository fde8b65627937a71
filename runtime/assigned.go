package runtime

import "github.com/drover-io/drover/state"

// Local is an allocation of which something may still be on this node, as the leader described it.
type Local struct {
	*state.Alloc
	Group *state.TaskGroup // in the version that it runs
}

// Assigned are the allocations of this node.
func (r *Runner) Assigned() []Local {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []Local
	for _, a := range r.allocs {
		if rec := a.record(); rec != nil && !rec.Ended {
			out = append(out, Local{rec.Alloc, rec.group()})
		}
	}
	return out
}

// Remark adds an event to all tasks of an allocation, if it is on this node.
func (r *Runner) Remark(allocID, kind, message string) {
	if a, err := r.alloc(allocID); err == nil && a.record() != nil {
		a.tell("", kind, message)
	}
}
