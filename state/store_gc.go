package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// CollectGarbage deletes rows that are no longer needed. Rows that have come back into use are skipped.
type CollectGarbage struct {
	Term   uint64
	Allocs []string
	Jobs   []JobKey
	Nodes  []string
	Time   int64
	Any    bool `json:",omitempty"` // ignore KeepFor; from level 3 on
}

func (c CollectGarbage) info() commandInfo {
	level := needs(feature.KeepFor, c.Any)
	return commandInfo{kind: "CollectGarbage", level: level, at: c.Time, leader: true, term: c.Term}
}

// CollectGarbageResult is the result of CollectGarbage. It counts the deleted rows.
type CollectGarbageResult struct {
	Allocs int
	Jobs   int
	Nodes  int
}

// apply deletes jobs first, so that their allocations can be deleted too. It deletes nodes last, because a node stays
// while an allocation refers to it.
func (c CollectGarbage) apply(t *tx) (any, error) {
	var result CollectGarbageResult
	jobs := slices.DeleteFunc(slices.Clone(c.Jobs), func(k JobKey) bool {
		j := t.next.Job(k.Namespace, k.ID)
		return j == nil || !t.next.jobCollectable(j) || !c.Any && j.retainedAt(c.Time)
	})
	if t.next.meta.Level >= 4 { // a dependent may have been registered since the leader checked
		jobs = t.next.Dispensable(jobs)
	}
	for _, k := range jobs {
		if j := t.next.Job(k.Namespace, k.ID); j != nil {
			t.removeJob(j)
			result.Jobs++
		}
	}
	result.Allocs = t.collectAllocs(c.Allocs)
	for _, id := range c.Nodes {
		n := t.next.Node(id)
		if n == nil || n.Status != NodeStatusDown || t.nodeUsed(id) {
			continue
		}
		t.removeNode(n)
		result.Nodes++
	}
	return result, nil
}

func (s *Snapshot) jobCollectable(j *Job) bool {
	if s.meta.Level >= 5 && j.KeptByStack() { // it may have joined the stack since the leader checked
		return false
	}
	return !j.Stays() && !s.jobAlive(j) && s.JobStatus(j) == JobStatusDead
}

func (t *tx) nodeUsed(id string) bool {
	for range t.next.AllocsByNode(id) {
		return true
	}
	return t.next.HasVolume(id)
}

func (t *tx) collectAllocs(ids []string) int {
	removed := 0
	last := map[JobKey]map[slot]*Alloc{}
	pruned := map[JobKey]bool{}
	var order []JobKey
	for _, id := range ids {
		a := t.next.Alloc(id)
		if a == nil {
			continue
		}
		k := JobKey{a.Namespace, a.JobID}
		if last[k] == nil {
			last[k] = t.next.latestBySlot(a.Namespace, a.JobID)
		}
		if t.allocNeeded(a, last[k]) {
			continue
		}
		t.noteUnreported(a)
		t.removeAlloc(a)
		removed++
		if !pruned[k] {
			pruned[k] = true
			order = append(order, k)
		}
	}
	for _, k := range order {
		t.pruneVersions(k.Namespace, k.ID)
	}
	return removed
}

// allocNeeded reports whether an allocation must be kept: it is running, may run again, holds a claim, or is the
// latest in a slot that the job still needs. Without the latest row, a completed batch allocation would run again.
func (t *tx) allocNeeded(a *Alloc, last map[slot]*Alloc) bool {
	if !a.TerminalClient() && (a.DesiredStatus == DesiredRun || t.next.nodeMayBeUp(a.NodeID)) ||
		t.next.HoldsClaim(a) {
		return true
	}
	if a.DesiredStatus != DesiredRun || last[slot{a.TaskGroup, a.Index}] != a {
		return false
	}
	j := t.next.Job(a.Namespace, a.JobID)
	return j != nil && t.next.WantsSlot(j, a)
}
