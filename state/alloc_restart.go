package state

// RestartByUser is the TaskState.RestartPending of a restart that a user has requested. Agents report this text and
// servers compare it, so it must not change.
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

// RestartsPending returns the number of a job's allocations that have a RestartPending. It does not scan them.
func (s *Snapshot) RestartsPending(k JobKey) int {
	if o := s.allocs.byJob.get(rowKey(k.Namespace, k.ID)); o != nil {
		return o.stats.pending
	}
	return 0
}

// restarting reports whether only a voluntary restart keeps an allocation from being ready for a service. It returns
// false once the allocation's healthy_deadline has passed.
func (s *Snapshot) restarting(o *Offer) bool {
	if !o.IsToRun() || !s.nodeMayBeUp(o.NodeID) || o.Health == HealthUnhealthy {
		return false
	}
	restarts, up := o.tasksRestarting()
	if !up {
		return false
	}
	for _, c := range o.Group.Checks() {
		if !c.belongsTo(o.Service) {
			continue
		}
		switch now := c.StateIn(o.TaskStates.withoutTimes(c.Home).Checks); {
		case now != nil && now.Restarting:
			restarts = true
		case now == nil || now.Status != CheckPassing && now.Status != CheckWarning:
			return false
		}
	}
	return restarts
}

// tasksRestarting reports whether a task is restarting voluntarily, and whether each task behind the service is either
// doing so or running.
func (o *Offer) tasksRestarting() (restarts, up bool) {
	behind := o.Group.targetTask(o.Service, nil)
	for i := range o.Group.Tasks {
		task := &o.Group.Tasks[i]
		switch t := o.TaskStates.withoutTimes(task.Name); {
		case t == nil:
			return false, false
		case t.Restarting:
			restarts = true
		case t.State != TaskRunning && (task.Name == behind || behind == "" && task.Hook() == ""):
			return false, false
		}
	}
	return restarts, true
}
