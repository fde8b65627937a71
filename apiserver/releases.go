package apiserver

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/apply/applications"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/auth/conceal"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

func releaseHandlers() handlers {
	return handlers{"release.list": read(listReleases, watchStacks), "release.plan": respond(planRollback)}
}

// releaseHistory has the versions of a stack, or those of a job as if it were the only one of a stack.
type releaseHistory struct {
	snap      *state.Snapshot
	reader    conceal.Reader
	namespace string
	items     jobchange.Items
	stack     *state.Stack         // nil for a job
	versions  []state.StackVersion // newest first
	current   []state.StackJob     // the jobs that are not stopped
}

func (c *call) releaseHistory(snap *state.Snapshot) (*releaseHistory, error) {
	h := &releaseHistory{
		snap: snap, reader: c.reader(snap), namespace: c.opts.namespace,
		items: c.comparableItems(snap, c.opts.namespace),
	}
	p := parser{values: c.query}
	if p.flag("is_stack") {
		if h.stack = snap.Stack(h.namespace, c.id()); h.stack == nil {
			return nil, errStackNotFound(h.namespace, c.id())
		}
		h.versions, h.current = h.stack.Versions, stacksource.CurrentJobs(snap, h.stack)
		return h, nil
	}

	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	if !j.Stop {
		h.current = []state.StackJob{{ID: j.ID, Version: j.Version}}
	}
	for _, v := range snap.JobVersions(j.Namespace, j.ID) {
		jobs := []state.StackJob{{ID: v.ID, Version: v.Version}}
		h.versions = append(h.versions, state.StackVersion{Version: v.Version, Time: v.SubmitTime, Jobs: jobs})
	}
	return h, p.err
}

func listReleases(c *call, snap *state.Snapshot) (*appview.ReleaseList, error) {
	h, err := c.releaseHistory(snap)
	if err != nil {
		return nil, err
	}

	out := &appview.ReleaseList{Releases: []appview.Release{}}
	if drift := h.drift(); len(drift.Changes) > 0 {
		out.Releases = append(out.Releases, drift)
	}

	live, isLive := h.live()
	for i, v := range h.versions {
		r := h.release(v, h.versions[i+1:])
		r.Live, r.Scalings = isLive && v.Version == live, h.scalings(v)
		out.Releases = append(out.Releases, r)
	}

	if r := h.restore(); r != nil {
		if v := restoreView(snap, r).Volumes[0]; c.canSeeJobs(v.Namespace) {
			out.Restoring = &appview.ReleaseVolume{Namespace: v.Namespace, Name: v.Name}
		}
	}
	return out, nil
}

// drift describes the jobs that were stopped or started since the newest version of a stack. Below level 8, rollbacks
// and edits of single jobs create no version of their stack either.
func (h *releaseHistory) drift() (r appview.Release) {
	if h.stack == nil {
		return r
	}

	now := state.StackVersion{Version: h.versions[0].Version}
	for _, j := range h.current {
		now.Jobs = append(now.Jobs, h.snap.StackMember(h.snap.Job(h.namespace, j.ID)))
	}
	r = h.release(now, h.versions)
	r.Drift = true
	return r
}

// live returns the version that runs, unless all jobs are stopped.
func (h *releaseHistory) live() (version uint64, found bool) {
	var jobs []*state.Job
	for _, j := range h.current {
		jobs = append(jobs, h.snap.Job(h.namespace, j.ID))
	}
	if len(jobs) == 0 {
		return 0, false
	}
	return applications.RunningRelease(h.snap, h.stack, jobs), true
}

func (h *releaseHistory) scalings(v state.StackVersion) (versions []uint64) {
	if h.stack == nil || len(v.Jobs) != 1 {
		return nil
	}

	for _, j := range h.snap.JobVersions(h.namespace, v.Jobs[0].ID) {
		if j.Version != v.Jobs[0].Version && h.snap.StackMember(j) == v.Jobs[0] {
			versions = append(versions, j.Version)
		}
	}
	return versions
}

// release describes a version that follows the earlier ones.
func (h *releaseHistory) release(v state.StackVersion, earlier []state.StackVersion) appview.Release {
	r := appview.Release{Version: v.Version, Reason: v.Reason, HasSnapshots: h.hasSnapshots(v.Jobs), Commit: v.Commit}
	if r.Commit == "" && h.stack != nil && h.snap.StackSource(h.namespace, h.stack.Name) != nil {
		r.Commit = stacksource.MatchingCommit(h.snap, h.namespace, v.Jobs, earlier)
	}

	var previous []state.StackJob
	if len(earlier) > 0 {
		previous = earlier[0].Jobs
		r.Changes = h.changes(h.snap, previous, v.Jobs)
	}

	for _, member := range v.Jobs {
		j := h.snap.JobVersion(h.namespace, member.ID, member.Version)
		if j == nil || slices.Contains(previous, member) {
			continue
		}

		// The other jobs of the oldest stored release were submitted with earlier ones.
		if j.SubmitTime >= v.Time {
			v.Time, r.By, r.Reason = j.SubmitTime, j.SubmittedBy, cmp.Or(r.Reason, j.Reason)
		}
		r.Commit = cmp.Or(r.Commit, withRelease(h.snap, j).Commits())
		if j.VersionTag != nil && h.stack == nil {
			r.Tag = j.VersionTag.Name
		}
		h.addOutcome(&r, j)
	}

	if v.Time != 0 {
		r.Time = h.snap.Date(v.Time)
	}
	return r
}

// addOutcome gives a release the verdict on the deployment of one of its jobs, if that is worse.
func (h *releaseHistory) addOutcome(r *appview.Release, j *state.Job) {
	if h.stack != nil {
		j = h.snap.DeployedAs(j.Namespace, state.StackJob{ID: j.ID, Version: j.Version})
	}
	if next := h.snap.JobVersion(j.Namespace, j.ID, j.Version+1); next != nil && next.AutoReverted() {
		r.RolledBack = true
	}
	if now := h.snap.Job(j.Namespace, j.ID); now != nil && now.Version == j.Version {
		j = now // only this row has the progress
	}

	worse := []state.VerdictCode{
		"", state.VerdictSucceeded, state.VerdictRecovered, state.VerdictCancelled, state.VerdictInProgress,
		state.VerdictAwaitingPromotion, state.VerdictPaused, state.VerdictOverdue, state.VerdictFailed,
	}
	if v := verdict.OfDeployment(j.Rollout); slices.Index(worse, v.Code) > slices.Index(worse, r.Verdict.Code) {
		r.Verdict = v
		if h.stack != nil && j.ID != h.stack.Name && v.Reason != "" {
			r.Verdict.Reason = fmt.Sprintf("%s: %s", j.ID, v.Reason)
		}
	}
}

// changes describes the difference between two sets of jobs. after has the versions of the second one.
func (h *releaseHistory) changes(after *state.Snapshot, from, to []state.StackJob) (all []appview.ReleaseChange) {
	for _, member := range to {
		version, existed := memberVersion(from, member.ID)
		if existed && version == member.Version {
			continue
		}

		change := appview.ReleaseChange{Job: member.ID, Starts: !existed}
		old := h.snap.JobVersion(h.namespace, member.ID, version)
		if !existed { // a stopped job starts with other settings than it had
			old = nil
			if stopped := h.snap.Job(h.namespace, member.ID); after != h.snap && stopped != nil {
				old = h.snap.JobVersion(h.namespace, member.ID, stopped.Version)
			}
		}

		if updated := after.JobVersion(h.namespace, member.ID, member.Version); old != nil && updated != nil {
			diff, was, is := compareVersions(h.reader, withRelease(h.snap, old), withRelease(after, updated))
			change.Diff, change.Settings = diff, jobchange.Brief(jobchange.Describe(diff, was, is, h.items))
		}
		if change.Starts || len(change.Diff) > 0 {
			all = append(all, change)
		}
	}

	for _, member := range from {
		if _, stays := memberVersion(to, member.ID); !stays {
			all = append(all, appview.ReleaseChange{Job: member.ID, Stops: true})
		}
	}
	return all
}

func memberVersion(jobs []state.StackJob, id string) (version uint64, found bool) {
	if i := slices.IndexFunc(jobs, func(j state.StackJob) bool { return j.ID == id }); i >= 0 {
		return jobs[i].Version, true
	}
	return 0, false
}

// hasSnapshots reports whether a revert to jobs may restore data. Only its dry run knows whether it can.
func (h *releaseHistory) hasSnapshots(jobs []state.StackJob) bool {
	isUsed := func(u state.UpdateSnapshot) bool { return u.Used }
	return slices.ContainsFunc(slices.Concat(h.current, jobs), func(member state.StackJob) bool {
		j := h.snap.Job(h.namespace, member.ID)
		version, _ := memberVersion(jobs, member.ID)
		return j != nil && slices.ContainsFunc(h.snap.SnapshotsAfter(j, version), isUsed)
	})
}

// restore returns the latest restore that reverts the jobs, unless it has ended and a newer version has followed.
func (h *releaseHistory) restore() (latest *state.SnapshotRestore) {
	var changed uint64
	ids := map[string]bool{}
	for _, member := range slices.Concat(h.current, h.versions[0].Jobs) {
		if j := h.snap.JobVersion(h.namespace, member.ID, member.Version); j != nil {
			ids[j.ID], changed = true, max(changed, j.JobModifyIndex)
		}
	}

	reverts := func(j state.RevertedJob) bool { return j.Namespace == h.namespace && ids[j.ID] }
	for _, r := range h.snap.SnapshotRestores() {
		matters := r.CreateIndex >= changed || !r.Ended() || r.Undecided
		isNewer := latest == nil || r.CreateIndex > latest.CreateIndex
		if matters && isNewer && slices.ContainsFunc(r.Jobs, reverts) {
			latest = r
		}
	}
	return latest
}
