package origin

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// Record returns the record of a job that is being submitted. given is from the request, and may be nil. What it omits
// is inherited from the stored job, and a new job without an origin is a job file.
func Record(snap *state.Snapshot, j *state.Job, given *state.Release) state.Release {
	var earlier state.Release
	copied, stored := snap.CopiedVersion(j), snap.Job(j.Namespace, j.ID)
	if copied != nil || (stored != nil && !stored.Purge) {
		earlier = snap.Release(cmp.Or(copied, stored))
	}

	// A project keeps its flags and inputs while it runs from a job file, because its next apply needs them.
	r := earlier
	given = cmp.Or(given, &state.Release{})
	if given.Origin == state.FromCompose {
		r = *given
		r.Overrides, r.Inputs, r.Variables = earlier.Overrides, earlier.Inputs, earlier.Variables // the leader's parts
		r.Generation, r.Creator = earlier.Generation, earlier.Creator
	}

	r.Origin = cmp.Or(given.Origin, earlier.Origin, state.FromJobFile)
	if given.Origin == "" && j.Origin != nil { // the request has Manifests
		r.Origin = state.FromManifests
	}
	r.Extended = r.Extended && r.Origin == state.FromCompose

	r.Commit, r.Dirty = given.Commit, given.Dirty
	r.Builds = slices.Concat(given.Builds, earlier.Builds)
	r.Builds = r.BuildsOf(j)
	return r
}

// FollowsDocker reports whether a job has a task with docker_defaults. The rules for Compose services hold for such a
// job, whatever its origin.
func FollowsDocker(j *state.Job) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return t.Config["docker_defaults"] == true })
	})
}
