package state

import (
	"fmt"
	"reflect"
	"slices"
)

// tx applies one command to a private copy of the snapshot. All writes go through its put and remove methods, which
// keep indexes, hashes and dirty marks consistent.
type tx struct {
	next     *Snapshot
	index    uint64
	term     uint64
	now      int64               // cluster time of the entry; never decreases
	purging  map[string]struct{} // keys of the purged jobs that this entry touched
	changes  changes
	incoming map[JobKey]*Job // jobs that this entry registers together; they shadow the stored ones
	actor    string          // see By
	isRetry  bool            // the command was already applied, see lookupResult

	scaleMessage string      // see RegisterJob
	jobSource    *Submission // of the job that is being registered, or nil
	reverting    bool        // that job is a copy of an earlier version

	hookNamespaces map[string]bool // see reviewHolds
	newVersions    []newJobVersion // see recordNewVersions

	// Results that all jobs of an entry share, so that its cost is linear in their number.
	acyclic map[groupRef]bool // see dependencyCycle; may be nil
	routes  map[string]int    // see checkRouteShare; may be nil
}

// maxTime, in the year 2116, prevents a faulty clock from permanently corrupting cluster time.
const maxTime = int64(1) << 62

// run applies cmd. On error, the caller must discard the transaction.
func (t *tx) run(cmd Command) (any, error) {
	if cmd == nil {
		return nil, fmt.Errorf("apply nil command: %w", ErrInvalid)
	}
	info := cmd.info()
	if err := t.admit(&info); err != nil {
		return nil, fmt.Errorf("apply %s: %w", info.kind, err)
	}
	if result, known, err := t.lookupResult(&info); known || err != nil {
		t.isRetry = known && err == nil
		return result, err
	}
	result, err := cmd.apply(t)
	if err != nil {
		return nil, err
	}
	t.storeResult(&info, result)
	t.releaseHolds()
	t.finishRenames()
	t.recordNewVersions()
	t.updateChangedNames()
	t.updateAllocClaims()
	t.finishPurges()
	return result, nil
}

// admit runs the checks common to all commands and advances cluster time.
func (t *tx) admit(info *commandInfo) error {
	meta := t.next.meta
	if info.level > meta.Level {
		return fmt.Errorf("needs level %d, the cluster is at %d: %w", info.level, meta.Level, LevelError{info.level})
	}
	if info.leader {
		if info.term != meta.LeadTerm {
			return fmt.Errorf("sent by the leader of term %d, but the current term is %d: %w", info.term, meta.LeadTerm,
				ErrStaleTerm)
		}
		// A server that lost and regained leadership may still propose decisions from its earlier term. Servers of
		// level 1 applied those.
		if meta.Level >= 2 && info.term != t.term {
			return fmt.Errorf("sent by the leader of term %d in an entry of term %d: %w", info.term, t.term,
				ErrStaleTerm)
		}
	}
	if info.at < 0 || info.at > maxTime {
		return fmt.Errorf("time %d is out of range: %w", info.at, ErrInvalid)
	}
	t.now = max(info.at, meta.LatestTime)
	meta.LatestTime = t.now
	return nil
}

func (t *tx) putJob(j *Job) {
	if j.Type == JobTypeBatch && t.next.Job(j.Namespace, j.ID).isUpgradeHook() {
		t.reviewHolds(j.Namespace)
	}

	j.ModifyIndex = t.index
	if t.equalsSavedVersion(j) {
		jobRows(t.next).putFrom(t, versionRows(t.next), j)
	} else {
		jobRows(t.next).put(t, j)
	}
	t.updateJobClaim(j)
	t.markJob(rowKey(j.Namespace, j.ID))
	if j.Purge || j.Type == JobTypeService && j.CreateIndex != t.index {
		t.stopOneOffs(j)
	}
}

// equalsSavedVersion reports whether saveRollout has just stored and hashed an equal row. The comparison is fast,
// because the rows share their specification.
func (t *tx) equalsSavedVersion(j *Job) bool {
	if j.Rollout == nil || !j.Rollout.Ended() {
		return false
	}
	v := t.next.JobVersion(j.Namespace, j.ID, j.Version)
	return v != nil && v != j && v.ModifyIndex == t.index && reflect.DeepEqual(v, j)
}

func (t *tx) removeJob(j *Job) {
	t.recordWriters(j)
	jobRows(t.next).remove(t, rowKey(j.Namespace, j.ID))
	t.touchJob(j.Namespace, j.ID)
	t.leaveStack(j)
	t.removePreparations(j)
	t.releaseClaims(j)
	t.pruneVersions(j.Namespace, j.ID)
}

// touchJob marks a job dirty, or records its removal if it has neither a row nor allocations.
func (t *tx) touchJob(namespace, id string) {
	key := rowKey(namespace, id)
	if t.hasJobOrAllocs(namespace, id) {
		t.markJob(key)
	} else {
		t.next.jobsDirty.retire(key, t.index)
		t.next.unplanned.jobs.retire(key, t.index)
	}
}

// hasJobOrAllocs reports whether a job has a row or allocations.
func (t *tx) hasJobOrAllocs(namespace, id string) bool {
	if t.next.Job(namespace, id) != nil {
		return true
	}
	for range t.next.AllocsByJob(namespace, id) {
		return true
	}
	return false
}

func (t *tx) markJob(key string) {
	t.next.unplanned.jobs.mark(key, t.index)
	t.markJobDirty(key)
}

// markJobDirty is like markJob, but does not record an unplanned change.
func (t *tx) markJobDirty(key string) {
	t.next.jobsDirty.mark(key, t.index)
	if j := jobRows(t.next).get(key); j != nil && j.Purge {
		if t.purging == nil {
			t.purging = map[string]struct{}{}
		}
		t.purging[key] = struct{}{}
	}
}

func (t *tx) putNode(n *Node) {
	nodeRows(t.next).put(t, n)
	t.markNode(n.ID)
	t.next.unplanned.nodes.mark(n.ID, t.index)
	for a := range t.next.AllocsByNode(n.ID) {
		t.markJob(rowKey(a.Namespace, a.JobID))
	}
}

func (t *tx) removeNode(n *Node) {
	nodeRows(t.next).remove(t, n.ID)
	t.setHeldImages(n.ID, nil)
	t.next.allocs.byNode.byKey.Delete(n.ID)
	t.next.nodesDirty.retire(n.ID, t.index)
	t.next.unplanned.nodes.retire(n.ID, t.index)
}

// putAlloc stores a modified copy of an allocation.
func (t *tx) putAlloc(a *Alloc) {
	id, _ := parseID(a.ID)
	serial, old := t.next.allocs.find(id)
	t.replaceAlloc(serial, old, a)
}

// replaceAlloc is like putAlloc, for callers that already have the serial and the old row.
func (t *tx) replaceAlloc(serial uint64, old, a *Alloc) {
	a.ModifyIndex = t.index
	t.stampTransitions(old, a)
	t.next.updateAllocStats(old, a)
	t.next.allocs.put(serial, a)
	t.changedAlloc(a)
	t.trackAllocChange(old, a)
}

// addAlloc stores a new allocation, whose ID must be free, and adds it to the given job and node indexes.
func (t *tx) addAlloc(id idKey, a *Alloc, job *allocIndex[jobAllocStats],
	node *allocIndex[nodeAllocStats]) (serial uint64) {
	a.CreateIndex, a.ModifyIndex = t.index, t.index
	node.stats.held = node.stats.held.afterChange(t.index, nil, a)
	job.stats.update(jobAllocStats{}, statsOf(a))
	serial = t.next.allocs.add(id, a, job, node)
	t.changedAlloc(a)
	return serial
}

// changedAlloc records a changed allocation and marks its job and node dirty.
func (t *tx) changedAlloc(a *Alloc) {
	t.changes.allocs = append(t.changes.allocs, a)
	t.markJobDirty(rowKey(a.Namespace, a.JobID))
	t.markNode(a.NodeID)
}

func (t *tx) removeAlloc(a *Alloc) {
	t.next.updateAllocStats(a, nil)
	t.next.allocs.remove(a)
	t.markNode(a.NodeID)
	t.next.unplanned.nodes.mark(a.NodeID, t.index)
	t.touchJob(a.Namespace, a.JobID)
	t.changes.allocs = append(t.changes.allocs, a)
}

// finishPurges deletes the purged jobs that this entry touched, if none of their allocations can still run.
func (t *tx) finishPurges() {
	for _, key := range sortedKeys(t.purging) {
		if j := jobRows(t.next).get(key); j != nil && j.Purge && !t.next.jobAlive(j) && t.removePurgedAllocs(j) {
			t.removeJob(j)
		}
	}
}

// purgeIndex returns the PurgeIndex of a job that replaces old. It adopts the allocations that were not stopped yet.
func (t *tx) purgeIndex(old *Job) uint64 {
	if !old.Purge || t.next.meta.Level < 5 {
		return old.PurgeIndex
	}

	index := t.index
	for a := range t.next.AllocsByJob(old.Namespace, old.ID) {
		if a.IsToRun() {
			index = min(index, a.CreateIndex)
		}
	}
	return index
}

// maxPurgedAllocs limits how many allocations one entry deletes with a purged job. If the job has more, the leader
// garbage collects some first.
const maxPurgedAllocs = 2000

// removePurgedAllocs deletes the allocations of a purged job, except those that hold a claim or locate a successor's
// data. That releases the job's versions, so a later job with the same name starts fresh. It returns false, and deletes
// nothing, if there are too many.
func (t *tx) removePurgedAllocs(j *Job) bool {
	if t.next.meta.Level < 3 {
		return true
	}
	rows := slices.DeleteFunc(slices.Collect(t.next.AllocsByJob(j.Namespace, j.ID)), t.next.HoldsClaim)
	if slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return g.MountsVolumes() }) {
		inherited := t.next.InheritedAllocs() // empty below level 5
		rows = slices.DeleteFunc(rows, func(a *Alloc) bool { return inherited[a.ID] })
	}

	if len(rows) > maxPurgedAllocs {
		return false
	}
	for _, a := range rows {
		t.removeAlloc(a)
	}
	return true
}
