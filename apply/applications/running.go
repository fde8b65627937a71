package applications

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// running returns the version of a job that a group runs, or that the whole job runs if group is "". That is an older
// version for as long as the deployment of the current one has not replaced it.
func (r *Reader) running(j *state.Job, group string) *state.Job {
	deployed := j.Rollout == nil || j.Rollout.Status == state.RolloutSuccessful
	if deployed && j.Hold == nil {
		return j
	}

	oldest, itsGroup := j, ""
	for a := range r.Snap.AllocsByJob(j.Namespace, j.ID) {
		selected := group == "" || a.TaskGroup == group
		if !selected || a.Canary || a.JobVersion >= oldest.Version || !r.Snap.Live(a) {
			continue
		}

		v := r.Snap.JobVersion(j.Namespace, j.ID, a.JobVersion)
		if v != nil && (j.Rollout.AwaitsBefore() || !r.Snap.Equivalent(v, j, a.TaskGroup)) {
			oldest, itsGroup = v, a.TaskGroup
		}
	}
	if oldest == j {
		return j
	}

	// An allocation outlives the versions that do not change its group.
	if stable := r.Snap.StableVersion(j, group); stable != nil && r.Snap.Equivalent(oldest, stable, itsGroup) {
		return stable
	}
	return oldest
}

// runningGroup returns a group as it is in the version that it runs.
func (r *Reader) runningGroup(j *state.Job, g *state.TaskGroup) *state.TaskGroup {
	if running := r.running(j, g.Name).Group(g.Name); running != nil {
		return running
	}
	return g
}

// released returns the newest version of a stack that a job's version stands for, and the job as that has it. Scaling
// creates a version of only the job, as does any change outside the stack below level 8. A job that was changed in that
// way is returned as it is, with the stack's version that preceded the change.
func (r *Reader) released(k *state.Stack, j *state.Job) (release uint64, member *state.Job) {
	var preceding []uint64
	for _, v := range k.Versions {
		i := slices.IndexFunc(v.Jobs, func(m state.StackJob) bool { return m.ID == j.ID })
		if i < 0 || v.Jobs[i].Version > j.Version {
			continue
		}

		member = r.Snap.JobVersion(j.Namespace, j.ID, v.Jobs[i].Version)
		if member != nil && (v.Jobs[i] == r.Snap.StackMember(j) || withoutCounts(member).SpecEqual(withoutCounts(j))) {
			return v.Version, member
		}
		preceding = append(preceding, v.Version)
	}
	return append(preceding, k.Versions[0].Version)[0], j
}

func withoutCounts(j *state.Job) *state.Job {
	bare := *j
	bare.TaskGroups, bare.Scaled = slices.Clone(j.TaskGroups), nil
	for i := range bare.TaskGroups {
		bare.TaskGroups[i].Count = 0
	}
	return &bare
}

// RunningRelease returns the version of a stack that its jobs run, which is the oldest if they differ. If k is nil, it
// returns that of the only job.
func RunningRelease(snap *state.Snapshot, k *state.Stack, jobs []*state.Job) uint64 {
	a := &Application{stack: k, jobs: jobs}
	(&Reader{Snap: snap}).addRelease(a)
	return *a.Release
}

// addRelease sets the release that an application runs. If its jobs run different ones, that is the oldest.
func (r *Reader) addRelease(a *Application) {
	isStack := a.stack != nil && len(a.stack.Versions) > 0
	var newest uint64
	if isStack {
		newest = a.stack.Versions[0].Version
		a.Release = new(newest)
	}

	a.running = nil
	for _, j := range a.jobs {
		if j.ScheduleOf != "" {
			continue
		}

		v := r.running(j, "")
		if isStack {
			var release uint64
			release, v = r.released(a.stack, v)
			*a.Release = min(*a.Release, release)
		} else {
			newest, a.Release = j.Version, new(v.Version)
		}
		a.running = append(a.running, v)
	}

	if a.Release != nil && *a.Release != newest {
		a.NewerRelease = &newest
	}
	if last := a.lastDeployed(); last != nil {
		a.DeployTime = r.Snap.Date(last.SubmitTime)
	}
}

// lastDeployed returns the running version that was submitted last, or nil.
func (a *Application) lastDeployed() (last *state.Job) {
	for _, j := range a.running {
		if last == nil || j.SubmitTime > last.SubmitTime {
			last = j
		}
	}
	return last
}

// isDownAfterFailure reports whether a job's deployment has failed, and has left a group without a working replica. A
// task that keeps crashing is ready for a moment after each start, which does not count.
func (r *Reader) isDownAfterFailure(j *state.Job) bool {
	if j.Stop || !j.Rollout.Failed() {
		return false
	}

	works := map[string]bool{}
	for a := range r.Snap.AllocsByJob(j.Namespace, j.ID) {
		restarted := a.JobVersion == j.Version && a.TaskStates.Restarts() > 0 && !a.Serves()
		serves := !a.Canary && !restarted && a.IsToRun() && r.Snap.Ready(a)
		works[a.TaskGroup] = works[a.TaskGroup] || serves || r.Snap.Completed(a)
	}

	// A group that the failed version adds is not missed while the older one runs.
	return slices.ContainsFunc(r.running(j, "").TaskGroups, func(old state.TaskGroup) bool {
		g := j.Group(old.Name)
		return g != nil && j.CountInForce(g) > 0 && !works[g.Name]
	})
}
