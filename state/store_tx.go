package state

import (
	"fmt"
	"slices"
)

// tx is one entry being applied to a private copy of the snapshot. All writes go through its put and remove methods,
// which keep indexes, hashes and dirty marks in step.
type tx struct {
	next    *Snapshot
	index   uint64
	term    uint64
	now     int64               // cluster time of the entry: never before an earlier entry's
	purging map[string]struct{} // purged jobs of which this entry touched something
	changes changes
	coming  map[JobKey]*Job // that this entry registers together: what they are until now does not count
	actor   string          // see By
	again   bool            // it was done before: see recall
}

// maxTime keeps a mad clock from poisoning cluster time for ever: the year 2116.
const maxTime = int64(1) << 62

// run applies cmd. After an error the transaction is thrown away.
func (t *tx) run(cmd Command) (any, error) {
	if cmd == nil {
		return nil, fmt.Errorf("apply nothing: %w", ErrInvalid)
	}
	st := cmd.stamp()
	if err := t.admit(&st); err != nil {
		return nil, fmt.Errorf("apply %s: %w", st.kind, err)
	}
	if result, known, err := t.recall(&st); known || err != nil {
		t.again = known && err == nil
		return result, err
	}
	result, err := cmd.apply(t)
	if err != nil {
		return nil, err
	}
	t.remember(&st, result)
	t.settleClaims()
	t.settlePurged()
	return result, nil
}

// admit checks what all commands have in common, and moves cluster time.
func (t *tx) admit(st *stamp) error {
	meta := t.next.meta
	if st.level > meta.Level {
		return fmt.Errorf("needs level %d, the cluster is at %d: %w", st.level, meta.Level, ErrLevel)
	}
	if st.leader {
		if st.term != meta.LeadTerm {
			return fmt.Errorf("sent by the leader of term %d, term %d leads: %w", st.term, meta.LeadTerm, ErrStaleTerm)
		}
		// A server that lost the lead and won it again may still propose what it decided before. The servers of level 1
		// applied that.
		if meta.Level >= 2 && st.term != t.term {
			return fmt.Errorf("sent by the leader of term %d in an entry of term %d: %w", st.term, t.term, ErrStaleTerm)
		}
	}
	if st.at < 0 || st.at > maxTime {
		return fmt.Errorf("time %d is out of range: %w", st.at, ErrInvalid)
	}
	t.now = max(st.at, meta.LatestTime)
	meta.LatestTime = t.now
	return nil
}

func (t *tx) putJob(j *Job) {
	t.next.jobs.put(t, j)
	t.followClaims(j)
	t.markJob(rowKey(j.Namespace, j.ID))
}

func (t *tx) removeJob(j *Job) {
	t.next.jobs.remove(t, rowKey(j.Namespace, j.ID))
	t.touchJob(j.Namespace, j.ID)
	t.leaveStack(j)
	t.releaseClaims(j)
	t.pruneVersions(j.Namespace, j.ID)
}

// touchJob marks a job dirty, or forgets it when nothing of it is left.
func (t *tx) touchJob(namespace, id string) {
	key := rowKey(namespace, id)
	if t.anyLeft(namespace, id) {
		t.markJob(key)
	} else {
		t.next.jobsDirty.retire(key, t.index)
		t.next.news.jobs.retire(key, t.index)
	}
}

// anyLeft reports whether a job has a row or allocations.
func (t *tx) anyLeft(namespace, id string) bool {
	if t.next.Job(namespace, id) != nil {
		return true
	}
	for range t.next.AllocsByJob(namespace, id) {
		return true
	}
	return false
}

func (t *tx) markJob(key string) {
	t.next.news.jobs.mark(key, t.index)
	t.markJobQuietly(key)
}

// markJobQuietly is markJob for a change that may be no news.
func (t *tx) markJobQuietly(key string) {
	t.next.jobsDirty.mark(key, t.index)
	if j := t.next.jobs.get(key); j != nil && j.Purge {
		if t.purging == nil {
			t.purging = map[string]struct{}{}
		}
		t.purging[key] = struct{}{}
	}
}

func (t *tx) putNode(n *Node) {
	t.next.nodes.put(t, n)
	t.markNode(n.ID)
	t.next.news.nodes.mark(n.ID, t.index)
	for a := range t.next.AllocsByNode(n.ID) {
		t.markJob(rowKey(a.Namespace, a.JobID))
	}
}

func (t *tx) removeNode(n *Node) {
	t.next.nodes.remove(t, n.ID)
	t.hold(n.ID, nil)
	t.next.allocs.byNode.byKey.Delete(n.ID)
	t.next.nodesDirty.retire(n.ID, t.index)
	t.next.news.nodes.retire(n.ID, t.index)
}

// putAlloc puts a changed copy of an allocation's row.
func (t *tx) putAlloc(a *Alloc) {
	id, _ := parseID(a.ID)
	serial, old := t.next.allocs.find(id)
	t.replaceAlloc(serial, old, a)
}

// replaceAlloc is putAlloc for those who know the row's serial and the row.
func (t *tx) replaceAlloc(serial uint64, old, a *Alloc) {
	a.ModifyIndex = t.index
	t.stampTransitions(old, a)
	t.next.account(old, a)
	t.next.allocs.put(serial, a)
	t.changedAlloc(a)
	t.noteAlloc(old, a)
}

// addAlloc puts the row of a new allocation, whose ID is free. job and node are its owners.
func (t *tx) addAlloc(id idKey, a *Alloc, job *owner[jobSide], node *owner[nodeSide]) (serial uint64) {
	a.CreateIndex, a.ModifyIndex = t.index, t.index
	node.side.held = node.side.held.moved(t.index, nil, a)
	job.side.change(jobSide{}, sideOf(a))
	serial = t.next.allocs.add(id, a, job, node)
	t.changedAlloc(a)
	return serial
}

// changedAlloc marks what a change of an allocation makes dirty.
func (t *tx) changedAlloc(a *Alloc) {
	t.changes.allocs = append(t.changes.allocs, a)
	t.markJobQuietly(rowKey(a.Namespace, a.JobID))
	t.markNode(a.NodeID)
}

func (t *tx) removeAlloc(a *Alloc) {
	t.next.account(a, nil)
	t.next.allocs.remove(a)
	t.markNode(a.NodeID)
	t.next.news.nodes.mark(a.NodeID, t.index)
	t.touchJob(a.Namespace, a.JobID)
	t.changes.allocs = append(t.changes.allocs, a)
}

// settlePurged removes the rows of purged jobs of which nothing is alive any more, among those that this entry touched.
func (t *tx) settlePurged() {
	for _, key := range sortedKeys(t.purging) {
		if j := t.next.jobs.get(key); j != nil && j.Purge && !t.next.jobAlive(j) && t.removeEnded(j) {
			t.removeJob(j)
		}
	}
}

// purgedAtOnce bounds the allocations that go with a purged job in one entry. Of more, the leader collects some first.
const purgedAtOnce = 2000

// removeEnded removes the allocations of a purged job, of which nothing is alive: with them go the versions that they
// refer to, and a job that is registered under this name later starts fresh. Those that claim a volume stay. It is
// false while there are too many.
func (t *tx) removeEnded(j *Job) bool {
	if t.next.meta.Level < 3 {
		return true
	}
	rows := slices.DeleteFunc(slices.Collect(t.next.AllocsByJob(j.Namespace, j.ID)), t.next.ClaimsVolume)
	if len(rows) > purgedAtOnce {
		return false
	}
	for _, a := range rows {
		t.removeAlloc(a)
	}
	return true
}
