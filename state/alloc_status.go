package state

import (
	"slices"

	"github.com/drover-io/drover/state/cause"
)

// nodeMayBeUp reports whether the node exists and is not down, so that its allocations may still be running.
func (s *Snapshot) nodeMayBeUp(id string) bool {
	n := nodeRows(s).get(id)
	return n != nil && n.Status != NodeStatusDown
}

// ClientStatus returns the status to display for an allocation: the reported status, or ClientLost or ClientUnknown if
// its node is down or disconnected. A fenced allocation is lost until its node reports that it has stopped.
func (s *Snapshot) ClientStatus(a *Alloc) string {
	if a.TerminalClient() {
		return a.ClientStatus
	}
	return a.statusOn(nodeRows(s).get(a.NodeID))
}

// statusOn returns Snapshot.ClientStatus for an allocation on node n. n is nil if the node no longer exists.
func (a *Alloc) statusOn(n *Node) string {
	switch {
	case a.TerminalClient():
		return a.ClientStatus
	case n == nil || n.Status == NodeStatusDown || a.Fenced:
		return ClientLost
	case n.Status == NodeStatusDisconnected:
		return ClientUnknown
	}
	return a.ClientStatus
}

// CountByStatus counts the allocations by ClientStatus. It scans all allocations but looks up each node only once.
func (s *Snapshot) CountByStatus() map[string]int {
	counts := map[string]int{}
	nodes := map[*AllocNode]*Node{} // allocations on one node share their AllocNode
	for a := range s.allocs.inCreationOrder() {
		n, seen := nodes[a.AllocNode]
		if !seen {
			n = nodeRows(s).get(a.NodeID)
			nodes[a.AllocNode] = n
		}
		counts[a.statusOn(n)]++
	}
	return counts
}

// Holds reports whether the allocation still occupies its resources and ports. It does so until its node reports it as
// terminal or goes down, even if it is marked for stopping.
func (s *Snapshot) Holds(a *Alloc) bool { return !a.TerminalClient() && s.nodeMayBeUp(a.NodeID) }

// Live reports whether the allocation fills its slot (job, group, index).
func (s *Snapshot) Live(a *Alloc) bool { return a.DesiredStatus == DesiredRun && s.Holds(a) }

// jobAlive reports whether an allocation of the job may still run, or would run again if its node came back.
func (s *Snapshot) jobAlive(j *Job) bool {
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if !a.TerminalClient() && (a.DesiredStatus == DesiredRun || s.nodeMayBeUp(a.NodeID)) {
			return true
		}
	}
	return false
}

// slot identifies an allocation's position within a job.
type slot struct {
	group string
	index int
}

// latestBySlot returns the newest allocation in every slot of a job.
func (s *Snapshot) latestBySlot(namespace, id string) map[slot]*Alloc {
	last := map[slot]*Alloc{}
	for a := range s.AllocsByJob(namespace, id) {
		k := slot{a.TaskGroup, a.Index}
		if b := last[k]; b == nil || a.CreateIndex >= b.CreateIndex {
			last[k] = a
		}
	}
	return last
}

// JobStatus returns the status to display for a job. A job is running while an allocation is live. It is dead if it is
// stopped, needs no allocations, or all its allocations have finished permanently. Otherwise it is pending. A periodic
// or parameterized job is running until it is stopped, and so is a job that sleeps.
func (s *Snapshot) JobStatus(j *Job) string {
	if j.StartsRuns() && !j.Stop {
		return JobStatusRunning
	}
	for a := range s.AllocsByJob(j.Namespace, j.ID) {
		if s.Live(a) {
			return JobStatusRunning
		}
	}
	switch {
	case j.Stop:
		return JobStatusDead
	case !s.allSlotsFinished(j):
		return JobStatusPending
	case j.HasSleepingGroup():
		return JobStatusRunning
	}
	return JobStatusDead
}

func (s *Snapshot) allSlotsFinished(j *Job) bool {
	last := s.latestBySlot(j.Namespace, j.ID)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		finished := s.slotFinishedFunc(j, g)
		for index := range s.statusIndexes(j, g, last) {
			if !finished(last[slot{g.Name, index}]) {
				return false
			}
		}
	}
	return true
}

// slotFinishedFunc returns a function that reports whether a slot is finished: its latest allocation, which may be nil,
// will not be replaced unless the job changes.
func (s *Snapshot) slotFinishedFunc(j *Job, g *TaskGroup) func(a *Alloc) bool {
	same := map[uint64]bool{j.Version: true} // versions that are equivalent to the current one
	return func(a *Alloc) bool {
		if a == nil || !s.finishedPermanently(j, g, a) {
			return false
		}
		if _, known := same[a.JobVersion]; !known {
			placed := s.JobVersion(j.Namespace, j.ID, a.JobVersion)
			same[a.JobVersion] = placed != nil && SameWork(placed, j, g.Name)
		}
		return same[a.JobVersion]
	}
}

// JobFinished returns the cluster time at which the job's last allocation finished permanently, either by completing or
// by failing without being rescheduled. It returns 0 for a job that is running, pending or stopped, or needs no
// allocations.
func (s *Snapshot) JobFinished(j *Job) int64 {
	if j.Stop || s.JobStatus(j) != JobStatusDead {
		return 0
	}
	var at int64
	for _, a := range s.latestBySlot(j.Namespace, j.ID) {
		if a.StopCause().Code == cause.NodeDown { // its run gave it up; only from level 6 on
			at = max(at, a.DesiredTime, a.ClientModifyTime)
		} else if s.WantsSlot(j, a) {
			at = max(at, a.ClientModifyTime)
		}
	}
	return at
}

// finishedPermanently reports whether the latest allocation of a slot will not be replaced unless the job changes.
func (s *Snapshot) finishedPermanently(j *Job, g *TaskGroup, a *Alloc) bool {
	switch {
	case a.DesiredStatus != DesiredRun || !a.TerminalClient():
		return false
	case a.ClientStatus == ClientComplete && RunsToEnd(j.Type), s.Exited(a):
		return true
	}
	return g.ReschedulePolicy.Exhausted(a) || g.Pod != nil && s.WasLastAttempt(a)
}

// Sleeps reports whether a group of the job is scaled to zero until a request arrives.
func (j *Job) Sleeps(g *TaskGroup) bool {
	return !j.Stop && g.Scaling.ScalesToZero() && g.Scaling.Max > 0 && j.CountInForce(g) == 0
}

// HasSleepingGroup reports whether any group of the job sleeps.
func (j *Job) HasSleepingGroup() bool {
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return j.Sleeps(&g) })
}

// RestartByUser is the TaskState.RestartPending of a restart that a user has requested.
const RestartByUser = "restart requested by a user"

// RestartPending returns the reason for a restart that is waiting for the group's disruption budget, or "". A
// template's reason takes precedence over RestartByUser.
func (a *Alloc) RestartPending() (reason string) {
	a.TaskStates.any(func(t *TaskState) bool {
		if t.RestartPending != "" {
			reason = t.RestartPending
		}
		return t.awaitsChange()
	})
	return reason
}

// ChangePending reports whether a task is waiting for a restart that no user has requested.
func (a *Alloc) ChangePending() bool { return a.TaskStates.any((*TaskState).awaitsChange) }

func (t *TaskState) awaitsChange() bool {
	return t.RestartPending != "" && cause.OfRestart(t.RestartCause, t.RestartPending) != cause.UserRequest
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

// HasStarted reports whether a task of an allocation has ever run.
func (a *Alloc) HasStarted() bool {
	if a.ClientStatus == ClientRunning {
		return true
	}
	for _, t := range a.TaskStates.Map() {
		if t.StartedAt != 0 {
			return true
		}
	}
	return false
}

// WaitsForVariable reports whether a task is waiting for a variable that does not exist yet.
func (a *Alloc) WaitsForVariable() bool { return a.lastEventIs(TaskEventMissing) }

// WaitsForVolume reports whether a task is waiting for a volume that its node could not mount yet.
func (a *Alloc) WaitsForVolume() bool { return a.lastEventIs(TaskEventWaitingForVolume) }

// WaitsForIdentity reports whether a task is waiting for a server to sign its workload identity.
func (a *Alloc) WaitsForIdentity() bool { return a.lastEventIs(TaskEventWaitingForIdentity) }

func (a *Alloc) lastEventIs(eventType string) bool {
	for _, t := range a.TaskStates.Map() {
		if n := len(t.Events); n > 0 && t.Events[n-1].Type == eventType {
			return true
		}
	}
	return false
}
