package state

import "slices"

// pruneVersions deletes old versions of a job. It retains the current, recent, stable and tagged versions of an
// existing job, and any version that an allocation or stack refers to.
func (t *tx) pruneVersions(namespace, id string) {
	versions := t.next.JobVersions(namespace, id)
	j := t.next.Job(namespace, id)
	if j != nil && len(versions) <= maxVersions {
		return
	}
	used := map[uint64]bool{}
	for _, v := range t.next.versionsInStacks(namespace, id) {
		used[v] = true
	}
	if j != nil {
		needed := slices.Concat(t.next.rollbackTargets(versions), t.next.stableVersions(j), j.updateVersions(),
			t.restorableVersions(j))
		for _, v := range needed {
			used[v] = true
		}
		for _, v := range versions {
			used[v.Version] = used[v.Version] || (v.VersionTag != nil && v.CreateIndex == j.CreateIndex)
		}
	}
	if j != nil && j.Hold != nil && j.Hold.Version != nil {
		used[*j.Hold.Version] = true
	}
	for a := range t.next.AllocsByJob(namespace, id) {
		used[a.JobVersion] = true
	}
	var pruned []*Job
	for i, v := range versions {
		if used[v.Version] || (j != nil && (i < maxVersions || v.Version == j.Version)) {
			continue
		}
		t.passOnSnapshots(v)
		versionRows(t.next).remove(t, versionKey(namespace, id, v.Version))
		t.removeSubmission(v)
		pruned = append(pruned, v)
	}
	t.deregisterServices(pruned)
}
