package stacksource

import (
	"slices"

	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
)

// RunningCommit returns the commit that specifies a stack's jobs, which are sorted by ID, or "" if none is known.
// After a revert or a failed deployment, that is not the one that the source has applied last.
func RunningCommit(snap *state.Snapshot, src *state.StackSource, jobs []*state.Job) string {
	k := snap.Stack(src.Namespace, src.Name)
	if k == nil || src.Applied == nil {
		return ""
	}

	var members []state.StackJob
	for _, j := range jobs {
		members = append(members, snap.StackMember(j))
	}
	return MatchingCommit(snap, k.Namespace, members, append([]state.StackVersion{*src.Applied}, k.Versions...))
}

// SubmittedCommit is like RunningCommit for the newest versions of a stack's jobs, whether or not they run. If they
// match no commit, the newest version of the stack that does decides.
func SubmittedCommit(snap *state.Snapshot, src *state.StackSource) string {
	k := snap.Stack(src.Namespace, src.Name)
	if k == nil || src.Applied == nil {
		return ""
	}

	applied := append([]state.StackVersion{*src.Applied}, k.Versions...)
	commit := MatchingCommit(snap, k.Namespace, CurrentJobs(snap, k), applied)
	for i := 0; commit == "" && i < len(k.Versions); i++ {
		commit = MatchingCommit(snap, k.Namespace, k.Versions[i].Jobs, applied)
	}
	return commit
}

// CurrentJobs returns the jobs that a new version of the stack would record.
func CurrentJobs(snap *state.Snapshot, k *state.Stack) (jobs []state.StackJob) {
	for j := range snap.JobsOfStack(k.Namespace, k.Name) {
		if !j.Stop && j.ScheduleOf == "" {
			jobs = append(jobs, state.StackJob{ID: j.ID, Version: j.Version})
		}
	}
	return jobs
}

// MatchingCommit returns the commit of the first stack version that specifies the same as jobs, or "".
func MatchingCommit(snap *state.Snapshot, namespace string, jobs []state.StackJob, all []state.StackVersion) string {
	same := func(a, b state.StackJob) bool {
		if a == b || a.ID != b.ID {
			return a == b
		}
		x, y := snap.JobVersion(namespace, a.ID, a.Version), snap.JobVersion(namespace, b.ID, b.Version)
		return x != nil && y != nil && specifiesSame(x, y)
	}

	for _, v := range all {
		if v.Commit != "" && slices.EqualFunc(jobs, v.Jobs, same) {
			return v.Commit
		}
	}
	return ""
}

// specifiesSame reports whether two versions of a job differ only in what the cluster adds to its file.
func specifiesSame(a, b *state.Job) bool {
	written := func(j *state.Job) *state.Job {
		return jobchange.WithoutConfinement(images.WithoutDigests(j.WithDeclaredCounts()))
	}
	return written(a).SpecEqual(written(b))
}
