package verdict

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/failfast"
)

// These rules depend on the cluster time. The clocks of nodes cannot be trusted, so what an allocation does now is
// taken to have begun at its latest report.

const (
	// MinUptime is how long a new allocation must run before it counts as running. Most mistakes in a job file make a
	// task exit immediately.
	MinUptime = time.Second
	// minNewTime is for how long the crashes of an allocation count against its version, unless its group's
	// healthy_deadline is longer.
	minNewTime = 5 * time.Minute
)

func (s *survey) hasLasted(since int64, d time.Duration) bool { return s.Now >= since+int64(d) }

// failsFast reports whether the query or the job's running deployment applies fail_fast to a group.
func (s *survey) failsFast(g *state.TaskGroup) bool {
	r := s.Job.Rollout
	return s.Goal.FollowsChange() && (s.FailFast || (r != nil && !r.Ended() && s.Job.FailsFast(g)))
}

// watchesFaults reports whether the crashes of an allocation count against its version. They do just after an update
// too, because the first crash may come only while the old allocations stop.
func (s *survey) watchesFaults(g *state.TaskGroup, x *Alloc) bool {
	updated := ReplacesOlderVersion(s.Job) && s.Job.Rollout.Status == state.RolloutSuccessful
	asked := s.FailFast || s.Job.FailFastRequested || g.Update.FailFast
	isNew := x.CreateIndex >= s.Job.JobModifyIndex &&
		(s.batch || !s.hasLasted(x.CreateTime, max(minNewTime, g.Update.HealthyDeadline)))
	return isNew && (asked || updated)
}

// lacksUptime reports whether a ready allocation has started, or crashed, too recently to count as running.
func (s *survey) lacksUptime(g *state.TaskGroup, x *Alloc) bool {
	needsUptime := s.Goal.FollowsChange() || s.Goal == Healthy
	if !needsUptime || x.CreateIndex < s.Job.JobModifyIndex {
		return false
	}

	var needed time.Duration
	if measured := x.Health == state.HealthHealthy && g.Update.MinHealthyTime >= MinUptime; !measured {
		needed = MinUptime
	}
	if s.watchesFaults(g, x) {
		needed += failfast.Probation(g, x.TaskStates)
	}
	return needed > 0 && !s.hasLasted(x.ClientModifyTime, needed)
}

// missedHealthyDeadline reports whether an allocation has awaited its checks for its group's healthy_deadline, in the
// cases in which its node does not say so.
func (s *survey) missedHealthyDeadline(g *state.TaskGroup, x *Alloc) bool {
	nodeDecides := x.Health == state.HealthStarting && g.Update.HealthCheck == state.HealthChecks
	if nodeDecides || g.Update.HealthyDeadline == 0 || failfast.AwaitsDownload(x.TaskStates) {
		return false
	}

	since := max(x.CreateTime, s.Job.SubmitTime)
	if x.Health == state.HealthHealthy { // its checks have passed before
		since = max(since, x.ClientModifyTime)
	}
	return s.hasLasted(since, g.Update.HealthyDeadline)
}

// judgeFaults applies fail_fast to the code that the counts give. While a deployment runs, the leader fails it instead.
func (s *survey) judgeFaults(v *state.Verdict, code state.VerdictCode, reason string) (state.VerdictCode, string) {
	r := s.Job.Rollout
	if r != nil && !r.Ended() && !s.Job.AutoReverted() {
		awaitsNode := func(g state.TaskGroup) bool { return s.Job.FailsFast(&g) && v.Groups[g.Name].Unplaced > 0 }
		mayYetFit := r.Status == state.RolloutRunning && slices.ContainsFunc(s.Job.TaskGroups, awaitsNode)
		if code == state.VerdictUnplaced && mayYetFit {
			return state.VerdictInProgress, reason
		}
		return code, reason
	}

	switch code {
	case state.VerdictInProgress:
		if fault := s.lastingFault(); fault != "" {
			return state.VerdictFailed, fault
		}
	case state.VerdictUnplaced:
		return s.judgeUnplaced(reason)
	}
	return code, reason
}

// judgeUnplaced returns the code of a job that cannot be placed and has no deployment to fail.
func (s *survey) judgeUnplaced(reason string) (state.VerdictCode, string) {
	// The leader lets the update of a service succeed only if the empty slots have lost their node.
	j := s.Job
	deployed := ReplacesOlderVersion(j) && j.Rollout.Status == state.RolloutSuccessful && j.Type == state.JobTypeService
	if !s.FailFast || deployed || j.Blocked == nil {
		return state.VerdictUnplaced, reason
	}

	if f := failfast.Unplaced(j.Blocked); s.hasLasted(max(j.Blocked.Since, j.SubmitTime), f.After) {
		return state.VerdictFailed, f.Reason
	}
	return state.VerdictInProgress, reason
}

// lastingFault returns the reason of a fault of the current version that waiting does not fix, or "".
func (s *survey) lastingFault() (reason string) {
	for i := range s.Allocs {
		x := &s.Allocs[i]
		g := s.Job.Group(x.TaskGroup)
		if g == nil || !s.isCurrent(x) || !s.watchesFaults(g, x) {
			continue
		}

		var faults []failfast.Fault
		for _, name := range slices.Sorted(maps.Keys(x.TaskStates)) {
			if t := x.TaskStates[name]; x.shouldRun() || t.Failed {
				faults = append(faults, failfast.OfTask(name, t, true)...)
			}
		}
		if x.shouldRun() && !s.batch && !x.Healthy { // health_check may ignore checks
			faults = append(faults, failfast.OfChecks(g, x.TaskStates)...)
		}

		for _, f := range faults {
			if s.hasLasted(x.ClientModifyTime, f.After) {
				reason = cmp.Or(reason, f.Reason)
			}
		}
	}
	return reason
}
