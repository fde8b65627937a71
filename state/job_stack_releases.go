package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// newJobVersion is a version of a job that the current entry has created.
type newJobVersion struct {
	JobKey
	derived bool // see StackVersion.Derived
}

// noteVersion makes sure that the version of a job is in a version of its stack when the entry ends.
func (t *tx) noteVersion(j *Job, derived bool) {
	if j.Stack != "" && j.ScheduleOf == "" && t.next.Level() >= feature.ReleaseRecords {
		t.newVersions = append(t.newVersions, newJobVersion{JobKey{j.Namespace, j.ID}, derived})
	}
}

// recordScaling marks a version of a job in a stack as one that only scales old, and so belongs to the same release.
func (t *tx) recordScaling(old, j *Job) {
	if old == nil || j.Stack == "" || t.next.Level() < feature.ReleaseRecords {
		return
	}

	base := t.next.StackMember(old).Version
	t.editSubmission(j.Namespace, j.ID, j.Version, func(row *VersionSubmission) { row.Scales = &base })
}

// StackMember returns a job's version as the versions of its stack list it. That is an earlier one after scaling.
func (s *Snapshot) StackMember(j *Job) StackJob {
	row := tableOf[VersionSubmission](s).get(versionKey(j.Namespace, j.ID, j.Version))
	if row != nil && row.Scales != nil && s.JobVersion(j.Namespace, j.ID, *row.Scales) != nil {
		return StackJob{j.ID, *row.Scales}
	}
	return StackJob{j.ID, j.Version}
}

// DeployedAs returns the version that has the result of a member's deployment, or nil if the member is not stored.
// After scaling, a deployment continues as a later version.
func (s *Snapshot) DeployedAs(namespace string, member StackJob) *Job {
	v := s.JobVersion(namespace, member.ID, member.Version)
	if v == nil || (v.Rollout != nil && v.Rollout.succeeded()) {
		return v
	}

	// Only the job's own row has the progress of its deployment.
	if j := s.Job(namespace, member.ID); j != nil && s.StackMember(j) == member {
		return j
	}
	for _, later := range s.JobVersions(namespace, member.ID) {
		if s.StackMember(later) == member {
			return later
		}
	}
	return v
}

// recordNewVersions adds a version to each stack whose jobs have changed without an apply or a revert of the stack.
func (t *tx) recordNewVersions() {
	if len(t.newVersions) == 0 {
		return
	}

	byStack := map[string][]newJobVersion{}
	for _, v := range t.newVersions {
		if j := t.next.Job(v.Namespace, v.ID); j != nil && !j.Stop {
			key := rowKey(j.Namespace, j.Stack)
			byStack[key] = append(byStack[key], v)
		}
	}
	t.newVersions = nil

	for _, key := range sortedKeys(byStack) {
		if k := tableOf[Stack](t.next).get(key); k != nil {
			t.recordChangedJobs(k, byStack[key])
		}
	}
}

// recordChangedJobs follows the newest version of a stack with one that has the current versions of some jobs. A job
// that a user has stopped stays a member, because only an apply removes it.
func (t *tx) recordChangedJobs(old *Stack, changed []newJobVersion) {
	next := StackVersion{Time: t.now, Jobs: slices.Clone(old.Versions[0].Jobs), Derived: true}
	for _, v := range changed {
		j := t.next.Job(v.Namespace, v.ID)
		member := StackJob{j.ID, j.Version}
		switch at, isMember := findMember(next.Jobs, j.ID); {
		case !isMember:
			next.Jobs = slices.Insert(next.Jobs, at, member)
		case next.Jobs[at] == member:
			continue
		default:
			next.Jobs[at] = member
		}

		next.Derived = next.Derived && v.derived
		next.Reason = cmp.Or(next.Reason, describeChange(j, len(next.Jobs) > 1))
		next.Commit = t.next.commitOf(old, j)
	}
	if next.Reason == "" { // an apply has recorded them
		return
	}

	k := *old
	k.ApplyIndex = cmp.Or(old.ApplyIndex, old.ModifyIndex)
	t.pushStackVersion(&k, next)
}

// describeChange returns the reason of a stack version for a changed job. It is stored, so its wording must not change.
func describeChange(j *Job, hasOtherJobs bool) string {
	switch {
	case hasOtherJobs && j.AutoReverted(): // its reason has the job's own numbers
		return fmt.Sprintf("job %q failed and was rolled back", j.ID)
	case j.Reason != "" && j.ID == j.Stack:
		return j.Reason
	case j.Reason != "":
		return fmt.Sprintf("job %q: %s", j.ID, j.Reason)
	}
	return fmt.Sprintf("job %q was changed", j.ID)
}

// commitOf returns the commit of a stack's version that a change of one job creates. Other jobs may be from later
// commits than the job's own, and the versions of a stack that follows Git name only the commits of that source.
func (s *Snapshot) commitOf(k *Stack, j *Job) string {
	r := s.storedRelease(j.Namespace, j.ID, j.Version)
	if r == nil || len(k.Versions[0].Jobs) > 1 || s.StackSource(k.Namespace, k.Name) != nil {
		return ""
	}
	return r.Revision()
}

// commit returns the commit of the checkout that a command applies, unless its stack follows Git.
func (c ApplyJobs) commit(s *Snapshot) string {
	if len(c.Jobs) == 0 || c.Jobs[0].Release == nil || s.StackSource(c.Namespace, c.Stack) != nil {
		return ""
	}
	return c.Jobs[0].Release.Revision()
}

// nextNumber returns the number of a stack's next version. From level 8 on it is at least that of each job's version,
// so a stack with one job has the numbers of that job.
func (t *tx) nextNumber(k *Stack, jobs []StackJob) (number uint64) {
	if len(k.Versions) > 0 {
		number = k.Versions[0].Version + 1
	}
	if t.next.Level() < feature.ReleaseRecords {
		return number
	}

	for _, j := range jobs {
		number = max(number, j.Version)
	}
	return number
}

// protectedVersions returns the positions of the versions of a stack that the cluster's own must not displace: the
// newest that are not derived, and the last one of them that succeeded.
func (t *tx) protectedVersions(k *Stack) (positions []int) {
	if t.next.Level() < feature.ReleaseRecords {
		return nil
	}

	unproven := func(member StackJob) bool {
		v := t.next.DeployedAs(k.Namespace, member)
		return v == nil || (v.Rollout != nil && !v.Rollout.succeeded())
	}
	hasSuccess := false
	for i, v := range k.Versions {
		if v.Derived {
			continue
		}

		isLastSuccess := !hasSuccess && !slices.ContainsFunc(v.Jobs, unproven)
		if isLastSuccess || len(positions) < maxStackVersions {
			positions = append(positions, i)
		}
		hasSuccess = hasSuccess || isLastSuccess
	}
	return positions
}

// isCurrentAt reports whether a client that has read the stack at a ModifyIndex has seen its last apply or revert. The
// stack is nil if it does not exist.
func (k *Stack) isCurrentAt(seen uint64) bool {
	if k == nil {
		return seen == 0
	}
	return cmp.Or(k.ApplyIndex, k.ModifyIndex) <= seen && seen <= k.ModifyIndex
}
