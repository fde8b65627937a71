package state

import (
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// resumeTime is how long a task must run after an interruption before its failure is attributed to the task itself.
const resumeTime = time.Minute

// MayExit reports whether the task is a main task with restart.on_failure, which stays stopped after its last exit.
func (t *Task) MayExit() bool { return t.RestartPolicy.OnFailure && t.Hook() == "" }

// MayComplete reports whether an allocation of the group ends when its tasks exit, even in a service or system job.
func (g *TaskGroup) MayComplete() bool {
	for i := range g.Tasks {
		if t := &g.Tasks[i]; !t.MayExit() && !t.OneShot() {
			return false
		}
	}
	return len(g.Tasks) > 0
}

// AwaitsCompletion reports whether a group may complete and another group of the job waits until it has.
func (j *Job) AwaitsCompletion(group string) bool {
	g := j.Group(group)
	return g != nil && g.MayComplete() && j.awaits(group, DependsCompleted)
}

// awaits reports whether another group of the job depends on a group with the given condition.
func (j *Job) awaits(group, condition string) bool {
	for i := range j.TaskGroups {
		for _, d := range j.TaskGroups[i].DependsOn {
			if d.Group == group && d.Condition == condition && d.On(j) == j.ID {
				return true
			}
		}
	}
	return false
}

// Exited reports whether the task is dead because its process exited, with any code. It is false for a task that was
// stopped, could not start or has vanished.
func (t *TaskState) Exited() bool {
	for _, e := range slices.Backward(t.Events) {
		switch e.Type {
		case TaskEventTerminated:
			return t.State == TaskDead && !e.Unknown
		case TaskEventKilled, TaskEventRestarting, TaskEventRebooted, TaskEventSetupFailure, TaskEventDriverFailure:
			return false
		}
	}
	return false
}

// Exited reports whether an allocation of a group that may complete has a final result, complete or failed, and is
// therefore not rescheduled. An allocation that ended because of its node has none.
func (s *Snapshot) Exited(a *Alloc) bool {
	return s.tasksExited(a) && !s.failedToResume(a)
}

// Completed reports whether an allocation has finished its work successfully.
func (s *Snapshot) Completed(a *Alloc) bool {
	return a.ClientStatus == ClientComplete && (RunsToEnd(a.JobType) || s.Exited(a))
}

func (s *Snapshot) tasksExited(a *Alloc) bool {
	if !a.TerminalClient() {
		return false
	}
	g := s.groupOf(a)
	if g == nil || !g.MayComplete() {
		return false
	}

	all := true
	for i := range g.Tasks {
		task := &g.Tasks[i]
		t := a.TaskStates.withoutTimes(task.Name)
		exited := t != nil && t.Exited()
		if exited && (task.Leader || task.OneShot() && task.RestartPolicy.OnFailure && t.Failed) {
			return true // it has stopped the others
		}
		all = all && (exited || task.OneShot())
	}
	return all
}

// failExitedServer makes it a failure if a group that others connect to has exited with 0. The description is stored,
// so its wording must not change.
func (s *Snapshot) failExitedServer(a *Alloc) {
	if a.ClientStatus != ClientComplete || a.TerminalDesired() || RunsToEnd(a.JobType) || !s.tasksExited(a) {
		return
	}

	if j := s.Job(a.Namespace, a.JobID); j != nil && j.isServer(s.groupOf(a)) {
		a.ClientStatus = ClientFailed
		a.ClientDescription = "exited with code 0, but has a port, a route or dependents that need it to keep running"
	}
}

func (j *Job) isServer(g *TaskGroup) bool {
	needed := len(g.ports()) > 0 || g.HasHTTPRoute() || j.awaits(g.Name, DependsHealthy)
	return needed && !j.awaits(g.Name, DependsCompleted)
}

// hasFinished reports whether a service only gives a name to a task that may exit, and has done so successfully.
func (a *Alloc) hasFinished(g *TaskGroup, s *Service) bool {
	takesRequests := s.PortLabel != "" || s.Ingress != nil || len(s.Tags) > 0
	if task := g.Task(s.TaskName); takesRequests || task == nil || !task.MayExit() {
		return false
	}

	t := a.TaskStates.withoutTimes(s.TaskName)
	return t != nil && t.State == TaskDead && !t.Failed
}

// failedToResume reports whether an allocation with dependencies failed soon after a reboot or a move. Those do not
// follow the start order, so the dependencies may not have been back yet.
func (s *Snapshot) failedToResume(a *Alloc) bool {
	j, version := s.Job(a.Namespace, a.JobID), s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil || a.ClientStatus != ClientFailed || len(version.Dependencies(version.Group(a.TaskGroup))) == 0 {
		return false
	}

	moved := false
	if prev := s.predecessor(a); prev != nil && prev.CreateIndex > j.StartIndex {
		rescheduled := slices.ContainsFunc(a.RescheduleEvents, func(e RescheduleEvent) bool {
			return e.PrevAllocID == prev.ID
		})
		moved = rescheduled || !s.tasksExited(prev) && s.runsVersion(version, a.TaskGroup)(prev)
	}

	for _, t := range a.TaskStates.Map() {
		rebooted := slices.ContainsFunc(t.Events, func(e TaskEvent) bool { return e.Type == TaskEventRebooted })
		if t.Failed && (moved || rebooted) && t.FinishedAt-t.StartedAt < int64(resumeTime) {
			return true
		}
	}
	return false
}

// predecessor returns the allocation that a replaces, or nil. One that stopped before a was placed is not linked to it.
func (s *Snapshot) predecessor(a *Alloc) (prev *Alloc) {
	if a.PreviousAllocation != "" || s.meta.Level < feature.ResumeAfterStop || OnEveryNode(a.JobType) {
		return s.Alloc(a.PreviousAllocation)
	}

	for b := range s.AllocsByJob(a.Namespace, a.JobID) {
		earlier := b.TaskGroup == a.TaskGroup && b.Index == a.Index && b.CreateIndex < a.CreateIndex
		if earlier && (prev == nil || b.CreateIndex > prev.CreateIndex) {
			prev = b
		}
	}
	return prev
}

// retryFailedExits replaces the allocations whose tasks have exited with a failure, so that submitting a job tries them
// again.
func (t *tx) retryFailedExits(j *Job) {
	if !slices.ContainsFunc(j.TaskGroups, hasExitingTask) {
		return
	}

	for _, old := range slices.Collect(t.next.AllocsByJob(j.Namespace, j.ID)) {
		a := *old
		switch {
		case a.TerminalDesired():
		case a.ClientStatus == ClientFailed && t.next.tasksExited(old):
			t.release(a)
		case a.IsToRun() && !a.Migrate && a.TaskStates.any(func(s *TaskState) bool { return s.Failed && s.Exited() }):
			a.Migrate, a.PrepareFirst = true, true // its other tasks are still running
			t.putAlloc(&a)
		}
	}
}

// release frees the slot of a terminal allocation. The description is stored, so its wording must not change.
func (t *tx) release(a Alloc) {
	a.DesiredStatus, a.DesiredDescription = DesiredStop, "the job runs again"
	t.putAlloc(&a)
}

func hasExitingTask(g TaskGroup) bool {
	return slices.ContainsFunc(g.Tasks, func(t Task) bool { return t.MayExit() })
}
