package verdict

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/failfast"
)

// Values of state.VerdictAlloc.State.
const (
	AllocRunning     = "running"
	AllocStabilizing = "stabilizing"
	AllocStarting    = "starting"
	AllocNotReady    = "not_ready"
	AllocFailed      = "failed"

	// A verdict counts allocations in these states, but does not list them.
	allocComplete = "complete"
	allocOutdated = "outdated"
	allocUnknown  = "unknown"
)

// Values of state.VerdictAlloc.Awaits.
const (
	AwaitsChecks     = "checks"
	AwaitsImageCheck = "image_check"
	AwaitsUptime     = "uptime"
)

// classify returns the state of an allocation that fills a slot, and what it awaits.
func (s *survey) classify(x *Alloc) (allocState, awaits string) {
	g := s.Job.Group(x.TaskGroup)
	switch {
	case x.ClientStatus == state.ClientUnknown:
		return allocUnknown, ""
	case !s.isCurrent(x):
		return allocOutdated, ""
	case x.active() && !HasFailedTask(g, x.TaskStates):
		return s.classifyActive(g, x)
	case x.ClientStatus == state.ClientComplete && (s.batch || HasExited(g, x.TaskStates)):
		return allocComplete, ""
	}
	return AllocFailed, "" // includes service allocations that exited successfully
}

// classifyActive is classify for a pending or running allocation of the current version.
func (s *survey) classifyActive(g *state.TaskGroup, x *Alloc) (allocState, awaits string) {
	if !s.batch && s.Job.AwaitsCompletion(g.Name) { // other groups start once it has exited
		return AllocStarting, ""
	}

	hopeless := false
	exiting := isExiting(x.TaskStates)
	if !exiting {
		hopeless, awaits = s.checkProgress(g, x)
	}

	switch {
	case hopeless:
		return AllocNotReady, awaits
	case x.ClientStatus == state.ClientPending:
		return AllocStarting, awaits
	case x.ResizeError != "" && s.Job.Rollout == nil: // otherwise the deployment decides when to give up
		return AllocNotReady, awaits
	case x.Resizing:
		return AllocStabilizing, awaits
	case s.batch:
		return AllocRunning, awaits
	case exiting || !s.isReady(g, x):
		return AllocStabilizing, awaits
	case s.lacksUptime(g, x):
		return AllocStabilizing, AwaitsUptime
	}
	return AllocRunning, awaits
}

// isReady reports whether a running allocation of a service or system job is as ready as the goal requires.
func (s *survey) isReady(g *state.TaskGroup, x *Alloc) bool {
	if s.needsHealth(g) && !x.Healthy {
		return false
	}
	if s.Goal == Verified || s.Goal == Healthy || ReplacesOlderVersion(s.Job) {
		return x.Healthy
	}
	return s.passesChecks(g, x)
}

// needsHealth reports whether even the allocations of a new job must last for their min_healthy_time. A task that
// crashes after a few seconds must not count as deployed.
func (s *survey) needsHealth(g *state.TaskGroup) bool {
	if g.Update.HealthCheck == state.HealthManual {
		return false
	}
	if g.MayComplete() { // a retry has no deployment
		return true
	}

	r := s.Job.Rollout
	if !s.failsFast(g) || r == nil || !r.Fresh {
		return false
	}
	_, deployed := r.Groups[g.Name]
	return deployed
}

// passesChecks reports whether an allocation has no health checks left to wait for. An allocation that is healthy by
// its checks but not ready is failing only checks with on_update = "ignore".
func (s *survey) passesChecks(g *state.TaskGroup, x *Alloc) bool {
	healthyByChecks := x.Healthy && g.Update.HealthCheck == state.HealthChecks
	return x.Ready || healthyByChecks || !WaitsForChecks(s.Job, g)
}

// checkProgress reports whether an allocation is no longer expected to become ready, and which checks it awaits.
func (s *survey) checkProgress(g *state.TaskGroup, x *Alloc) (hopeless bool, awaits string) {
	unhealthy := x.Health == state.HealthUnhealthy
	switch {
	case !s.Goal.FollowsChange(), DeploysPods(s.Job):
		return false, ""
	case s.Goal == Verified && unhealthy:
		return true, ""
	case s.passesChecks(g, x):
		return false, ""
	case failfast.AwaitsImageCheck(g, x.TaskStates): // the image's own retries and start period apply
		return false, AwaitsImageCheck
	}

	r := s.Job.Rollout
	leaderDecides := r != nil && !r.Ended() && x.CreateIndex >= s.Job.JobModifyIndex
	unhealthyInDocker := !leaderDecides && failfast.IsUnhealthyInDocker(g, x.TaskStates)
	return unhealthy || unhealthyInDocker || s.missedHealthyDeadline(g, x), AwaitsChecks
}

// isExiting reports whether a task has failed or all tasks have exited. The allocation's status can still be running
// while its node cleans up.
func isExiting(tasks map[string]state.TaskState) bool {
	alive := len(tasks) == 0
	for _, t := range tasks {
		if t.State == state.TaskDead && t.Failed {
			return true
		}
		alive = alive || t.State != state.TaskDead
	}
	return !alive
}

// HasExited reports whether the tasks of an allocation have exited, and are not meant to run again. g may be nil.
func HasExited(g *state.TaskGroup, tasks map[string]state.TaskState) bool {
	if g == nil || !g.MayComplete() {
		return false
	}

	all := true
	for _, task := range g.Tasks {
		t := tasks[task.Name]
		if t.Exited() && task.Leader {
			return true
		}
		all = all && (t.Exited() || task.OneShot())
	}
	return all
}

// HasFailedTask reports whether a task has failed permanently while others of its allocation keep running.
func HasFailedTask(g *state.TaskGroup, tasks map[string]state.TaskState) bool {
	return g != nil && !HasExited(g, tasks) && slices.ContainsFunc(g.Tasks, func(task state.Task) bool {
		t := tasks[task.Name]
		return task.MayExit() && t.Failed && t.Exited()
	})
}
