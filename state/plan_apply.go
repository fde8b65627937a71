package state

import (
	"fmt"
	"slices"
)

// ApplyPlan is what one scheduling pass changes. The referee judges each allocation (each whole record when Atomic)
// from stored facts; what it refuses is dropped with its reason and makes the job dirty. The result is a PlanResult.
type ApplyPlan struct {
	Term    uint64
	Seed    [16]byte     // alloc IDs derive from it, see AllocID
	Nodes   []NodeRef    // the nodes that the records name by position
	Columns *NodeColumns `json:",omitempty"` // instead of Nodes, in the log only
	Records []PlanRecord
	Blocked []BlockedChange
	Time    int64
	// Rollouts are how roll-outs stand, written before the records are judged. From level 3 on.
	Rollouts []RolloutChange `json:",omitempty"`
	// Updates are the steps of deployments that change only checks. From level 4 on.
	Updates []AllocUpdate `json:",omitempty"`
}

func (c ApplyPlan) stamp() stamp {
	names := func(r PlanRecord) bool { return len(r.Cores) > 0 || len(r.Devices) > 0 }
	steps := func(r PlanRecord) bool {
		return r.JobVersion != nil || r.Canary || len(r.Beside) > 0 || len(r.Evict) > 0
	}
	level := levelIf(c.Columns != nil || slices.ContainsFunc(c.Records, names),
		len(c.Rollouts) > 0 || slices.ContainsFunc(c.Records, steps),
		len(c.Updates) > 0 || slices.ContainsFunc(c.Rollouts, RolloutChange.needsLevel4))
	return stamp{kind: "ApplyPlan", level: level, at: c.Time, leader: true, term: c.Term}
}

// NodeRef names a node as the plan saw it.
type NodeRef struct {
	ID         string
	Generation uint64
}

// PlanRecord is a run of changes of one task group, in columns: entry i of every non-empty column belongs to allocation
// i.
type PlanRecord struct {
	Namespace      string
	JobID          string
	JobModifyIndex uint64
	TaskGroup      string
	Atomic         bool              // applied whole or dropped whole
	Index          []int             // the slot of the allocation placed; -1 where an allocation is only stopped
	Node           []int             // position in ApplyPlan.Nodes; -1 where an allocation is only stopped
	Ports          []int             `json:",omitempty"` // dynamic host ports, as many for each as the group has
	Cores          []int             `json:",omitempty"` // reserved cores, as many for each as the group has
	Devices        []string          `json:",omitempty"` // instances, as many for each as DeviceRequests asks for
	Stop           []StopRef         `json:",omitempty"` // what is stopped together with it; the zero value is nothing
	Reschedule     []RescheduleEvent `json:",omitempty"` // for those that replace a failed one; the zero value is none
	// From level 3 on.
	JobVersion *uint64 `json:",omitempty"` // of the allocations placed; nil means the current one, else a stable one
	Canary     bool    `json:",omitempty"` // they are canaries
	// the live allocations of their slots that they may stand beside; "" is none
	Beside []string `json:",omitempty"`
	// Allocations that preempt, each with the allocations that end for it, if any. They start once all that is ending
	// on their nodes has ended, and have its room.
	Evict [][]StopRef `json:",omitempty"`
}

// StopRef names an allocation to stop as the plan saw it.
type StopRef struct {
	AllocID     string
	ModifyIndex uint64
	Desired     string // DesiredStop or DesiredEvict
	Description string
}

// BlockedChange sets or, with nil, clears Job.Blocked.
type BlockedChange struct {
	Namespace      string
	JobID          string
	JobModifyIndex uint64
	Blocked        *Blocked
}

// PlanResult is the answer to ApplyPlan.
type PlanResult struct {
	Placed  int
	Stopped int
	Dropped []PlanDrop
}

// PlanDrop is one allocation that the referee refused.
type PlanDrop struct {
	Record int // position in ApplyPlan.Records
	Copy   int // position in its columns; -1 for an Atomic record
	Reason string
}

func (c ApplyPlan) apply(t *tx) (any, error) {
	for i := range c.Rollouts {
		if ch := &c.Rollouts[i]; !t.setRollout(ch) && t.anyLeft(ch.Namespace, ch.JobID) {
			t.markJob(rowKey(ch.Namespace, ch.JobID)) // it is judged again
		}
	}
	r := newReferee(t, &c)
	for i := range c.Records {
		r.judgeRecord(i)
		r.first += len(c.Records[i].Index)
	}
	for _, u := range c.Updates {
		t.updateAlloc(u)
	}
	for i := range c.Blocked {
		t.setBlocked(&c.Blocked[i])
	}
	t.notePlan(&c, r.result)
	return r.result, nil
}

// setBlocked writes why allocations of a job cannot be placed, unless the job has changed since or says so already.
func (t *tx) setBlocked(c *BlockedChange) {
	old := t.next.Job(c.Namespace, c.JobID)
	if old == nil || old.JobModifyIndex != c.JobModifyIndex || sameJSON(old.Blocked, c.Blocked) {
		return
	}
	j := *old
	j.Blocked = nil
	if c.Blocked != nil {
		b := *c.Blocked
		b.Reason = truncate(b.Reason, maxTextBytes)
		j.Blocked = &b
	}
	t.putJob(&j)
}

// judgeRecord applies the allocations of a record that pass, each for itself, or all of an Atomic one.
func (r *referee) judgeRecord(i int) {
	rec := &r.plan.Records[i]
	if reason := r.openRecord(i); reason != "" {
		r.drop(rec, PlanDrop{Record: i, Copy: -1, Reason: reason}, len(rec.Index))
		return
	}
	if rec.Atomic {
		r.judgeAtomic(i)
		return
	}
	for c := range rec.Index {
		if reason := r.judgeCopy(i, c); reason != "" {
			r.drop(rec, PlanDrop{Record: i, Copy: c, Reason: reason}, 1)
		}
	}
}

// judgeAtomic tries all of them on a copy of the state, and goes back to it at the first that does not pass.
func (r *referee) judgeAtomic(i int) {
	rec := &r.plan.Records[i]
	before := r.tx.next.clone()
	result := r.result
	changed := len(r.tx.changes.allocs)
	for c := range rec.Index {
		reason := r.judgeCopy(i, c)
		if reason == "" {
			continue
		}
		r.tx.next, r.result = before, result
		r.tx.changes.allocs = r.tx.changes.allocs[:changed]
		r.groups = map[groupKey]wanted{}
		r.quotas = map[string]*QuotaUsage{} // they remember what was undone
		r.drop(rec, PlanDrop{Record: i, Copy: -1, Reason: fmt.Sprintf("allocation %d: %s", c, reason)}, len(rec.Index))
		return
	}
}

// drop notes a refusal and makes the job dirty, so that it is planned again. A record that is refused whole although it
// is not Atomic is noted allocation by allocation, as its reader expects.
func (r *referee) drop(rec *PlanRecord, d PlanDrop, copies int) {
	if d.Copy < 0 && !rec.Atomic {
		for c := range copies {
			r.result.Dropped = append(r.result.Dropped, PlanDrop{Record: d.Record, Copy: c, Reason: d.Reason})
		}
	} else {
		r.result.Dropped = append(r.result.Dropped, d)
	}
	if r.tx.anyLeft(rec.Namespace, rec.JobID) {
		r.tx.markJob(rowKey(rec.Namespace, rec.JobID))
	}
	r.tx.changes.dirty = true
}
