package origin

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// Record returns the record of a job that is being submitted. file and given are from the request, and may be nil.
func Record(snap *state.Snapshot, j *state.Job, file *state.Submission, given *state.Release) state.Release {
	var earlier state.Release
	copied, stored := snap.CopiedVersion(j), snap.Job(j.Namespace, j.ID)
	if copied != nil || (stored != nil && !stored.Purge) {
		earlier = snap.Release(cmp.Or(copied, stored))
		earlier.Commit, earlier.Dirty = "", false // the request may differ from that commit
	}

	inferred := state.InferRelease(j, file, earlier)
	r := inferred
	switch {
	case given != nil && given.Origin != "":
		r = *given
	case copied != nil: // an edit of a stored version has its origin
		r = earlier
	}

	// Only the leader writes the parts that name variables.
	r.Overrides, r.Inputs, r.Variables = earlier.Overrides, nil, ""
	if r.Origin == earlier.Origin {
		r.Inputs, r.Variables = earlier.Inputs, earlier.Variables
	}

	if given != nil {
		r.Commit, r.Dirty, r.Builds = given.Commit, given.Dirty, given.Builds
	}
	r.Builds = slices.Concat(r.Builds, inferred.Builds)
	r.Builds = r.BuildsOf(j)
	return r
}
