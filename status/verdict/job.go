package verdict

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// UpToDate reports whether a deployment of job retains the group's allocations from the older version.
func UpToDate(older, job *state.Job, group string) bool {
	return state.SameWork(older, job, group) && state.SameChecks(older, job, group)
}

// ReplacesOlderVersion reports whether a job has a deployment that replaces an older version.
func ReplacesOlderVersion(j *state.Job) bool { return j.Rollout != nil && !j.Rollout.Fresh }

// DeploysPods reports whether a deployment of pods is in progress. Only its progress deadline, if any, applies.
func DeploysPods(j *state.Job) bool {
	isPod := func(g state.TaskGroup) bool { return g.Pod != nil }
	return j.Rollout != nil && !j.Rollout.Ended() && slices.ContainsFunc(j.TaskGroups, isPod)
}

// FailsFast reports whether the leader applies update.fail_fast to any group in a job's deployment.
func FailsFast(j *state.Job) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return j.FailsFast(&g) })
}

// AwaitsBefore reports whether only the before_deploy command can advance a job's deployment.
func AwaitsBefore(j *state.Job) bool {
	r := j.Rollout
	if !r.AwaitsBefore() || r.Ended() {
		return false
	}
	return r.Before.JobID != "" || j.Blocked == nil // a group that the command needs may not fit
}

// WaitsForChecks reports whether the allocations of a group count only once their checks pass. g may be nil.
func WaitsForChecks(j *state.Job, g *state.TaskGroup) bool {
	return g != nil && !state.RunsToEnd(j.Type) && len(g.Checks()) > 0
}

// FollowsOthers reports whether a group starts after other groups of its job.
func FollowsOthers(g state.TaskGroup) bool {
	return slices.ContainsFunc(g.DependsOn, func(d state.Dependency) bool { return d.Ordered })
}
