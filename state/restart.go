package state

// RestartByUser is the TaskState.RestartPending of a restart that a user has requested.
const RestartByUser = "restart requested by a user"

// RestartPending returns the reason for a restart that is waiting for the group's disruption budget, or "". A
// template's reason takes precedence over RestartByUser.
func (a *Alloc) RestartPending() (reason string) {
	a.TaskStates.any(func(t *TaskState) bool {
		if t.RestartPending != "" {
			reason = t.RestartPending
		}
		return reason != "" && reason != RestartByUser
	})
	return reason
}

// Updating reports whether an allocation is being restarted voluntarily, or holds a grant from the leader that it has
// not finished applying. It may still be ready, but the disruption budget counts it as unavailable.
func (s *Snapshot) Updating(a *Alloc) bool {
	if a.TaskStates.any(func(t *TaskState) bool { return t.Restarting }) {
		return true
	}
	return a.VariablesIndex > 0 && s.reportsReads(a) &&
		a.TaskStates.any(func(t *TaskState) bool { return t.AppliedIndex != a.VariablesIndex })
}

// reportsReads reports whether the allocation's task states carry the fields of level 4.
func (s *Snapshot) reportsReads(a *Alloc) bool {
	if s.Level() < 4 {
		return false
	}
	n := s.Node(a.NodeID)
	return n != nil && n.Level >= 4
}

// RestartsPending returns the number of a job's allocations that have a RestartPending. It reads none of them.
func (s *Snapshot) RestartsPending(k JobKey) int {
	if o := s.allocs.byJob.of(rowKey(k.Namespace, k.ID)); o != nil {
		return o.side.pending
	}
	return 0
}
