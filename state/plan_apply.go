package state

import (
	"fmt"
	"slices"
)

// ApplyPlan commits the result of one scheduling pass. The plan verifier checks each allocation, or each Atomic record
// as a whole, against the stored state. Rejected entries are dropped with a reason and mark their job dirty. The result
// is a PlanResult.
type ApplyPlan struct {
	Term    uint64
	Seed    [16]byte     // source of the allocation IDs, see AllocID
	Nodes   []NodeRef    // records refer to these by position
	Columns *NodeColumns `json:",omitempty"` // replaces Nodes in the Raft log
	Records []PlanRecord
	Blocked []BlockedChange
	Time    int64
	// Rollouts are deployment status updates, which are written before the records are verified. From level 3 on.
	Rollouts []RolloutChange `json:",omitempty"`
	// Updates are the steps of deployments that change only checks, and resizes in place. From level 4 on.
	Updates []AllocUpdate `json:",omitempty"`
	// Preparations replace those of their slots. One without a node only deletes. From level 6 on.
	Preparations []Preparation `json:",omitempty"`
}

func (c ApplyPlan) info() commandInfo {
	needsLevel2 := func(r PlanRecord) bool { return len(r.Cores) > 0 || len(r.Devices) > 0 }
	needsLevel3 := func(r PlanRecord) bool {
		return r.JobVersion != nil || r.Canary || len(r.Beside) > 0 || len(r.Evict) > 0
	}
	needsLevel5 := func(r PlanRecord) bool { return slices.ContainsFunc(r.Stop, StopRef.hasCause) }

	level := max(
		needs(2, c.Columns != nil || slices.ContainsFunc(c.Records, needsLevel2)),
		needs(3, len(c.Rollouts) > 0 || slices.ContainsFunc(c.Records, needsLevel3)),
		needs(4, len(c.Updates) > 0 || slices.ContainsFunc(c.Rollouts, RolloutChange.needsLevel4)),
		needs(5, slices.ContainsFunc(c.Records, needsLevel5)),
		needs(6, len(c.Preparations) > 0 || slices.ContainsFunc(c.Rollouts, RolloutChange.needsLevel6)),
		needs(7, slices.ContainsFunc(c.Rollouts, RolloutChange.needsLevel7)),
	)
	return commandInfo{kind: "ApplyPlan", level: level, at: c.Time, leader: true, term: c.Term}
}

// NodeRef identifies a node and the generation that the planner saw.
type NodeRef struct {
	ID         string
	Generation uint64
}

// PlanRecord holds changes to one task group in columns. Entry i of every non-empty column belongs to allocation i.
type PlanRecord struct {
	Namespace      string
	JobID          string
	JobModifyIndex uint64
	TaskGroup      string
	Atomic         bool              // apply all entries or none
	Index          []int             // index of the new allocation; -1 for a stop only
	Node           []int             // position in ApplyPlan.Nodes; -1 for a stop only
	Ports          []int             `json:",omitempty"` // dynamic host ports, concatenated per placement
	Cores          []int             `json:",omitempty"` // reserved cores, concatenated per placement
	Devices        []string          `json:",omitempty"` // device instances, in the order of DeviceRequests
	Stop           []StopRef         `json:",omitempty"` // allocation to stop; the zero value means none
	Reschedule     []RescheduleEvent `json:",omitempty"` // set when replacing a failed allocation
	// The remaining fields exist from level 3 on.
	JobVersion *uint64 `json:",omitempty"` // a stable version to place; nil means the current one
	Canary     bool    `json:",omitempty"` // the new allocations are canaries
	// Beside names the live allocation in the same slot that each new allocation may run alongside, or "" for none.
	Beside []string `json:",omitempty"`
	// Evict is set for allocations that preempt, and lists the victims of each, if any. Such an allocation starts once
	// all stopping allocations on its node have stopped, and takes over their resources.
	Evict [][]StopRef `json:",omitempty"`
}

// StopRef identifies an allocation to stop and the ModifyIndex that the planner saw.
type StopRef struct {
	AllocID     string
	ModifyIndex uint64
	Desired     string // DesiredStop or DesiredEvict
	Description string
	Cause       StopCause `json:",omitzero"` // from level 5 on
}

func (r StopRef) hasCause() bool { return r.Cause != StopCause{} }

// BlockedChange sets or, with nil, clears Job.Blocked.
type BlockedChange struct {
	Namespace      string
	JobID          string
	JobModifyIndex uint64
	Blocked        *Blocked
}

// PlanResult is the result of ApplyPlan.
type PlanResult struct {
	Placed  int
	Stopped int
	Dropped []PlanDrop
}

// PlanDrop describes an allocation that the plan verifier rejected.
type PlanDrop struct {
	Record int // position in ApplyPlan.Records
	Copy   int // position in its columns; -1 for an Atomic record
	Reason string
}

func (c ApplyPlan) apply(t *tx) (any, error) {
	for i := range c.Rollouts {
		if ch := &c.Rollouts[i]; !t.setRollout(ch) && t.hasJobOrAllocs(ch.Namespace, ch.JobID) {
			t.markJob(rowKey(ch.Namespace, ch.JobID)) // reconcile the job again
		}
	}
	v := newPlanVerifier(t, &c)
	for i := range c.Records {
		v.verifyRecord(i)
		v.offset += len(c.Records[i].Index)
	}
	for _, u := range c.Updates {
		if u.Resize {
			v.resize(u)
		} else {
			t.updateAlloc(u)
		}
	}
	for i := range c.Blocked {
		t.setBlocked(&c.Blocked[i])
	}
	t.setPreparations(&c)
	t.recordPlan(&c, v.result)
	return v.result, nil
}

// setBlocked stores why a job's allocations cannot be placed, unless the job has changed since it was planned.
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

// verifyRecord applies each allocation of a record that passes verification. An Atomic record is applied entirely or
// not at all.
func (v *planVerifier) verifyRecord(i int) {
	rec := &v.plan.Records[i]
	if reason := v.openRecord(i); reason != "" {
		v.drop(rec, PlanDrop{Record: i, Copy: -1, Reason: reason}, len(rec.Index))
		return
	}
	if rec.Atomic {
		v.verifyAtomic(i)
		return
	}
	for c := range rec.Index {
		if reason := v.verifyAlloc(i, c); reason != "" {
			v.drop(rec, PlanDrop{Record: i, Copy: c, Reason: reason}, 1)
		}
	}
}

// verifyAtomic applies all allocations of a record, and rolls back if one of them is rejected.
func (v *planVerifier) verifyAtomic(i int) {
	rec := &v.plan.Records[i]
	before := v.tx.next.clone()
	result := v.result
	changed := len(v.tx.changes.allocs)
	for c := range rec.Index {
		reason := v.verifyAlloc(i, c)
		if reason == "" {
			continue
		}
		v.tx.next, v.result = before, result
		v.tx.changes.allocs = v.tx.changes.allocs[:changed]
		v.groups = map[groupKey]activeAllocs{}
		v.quotas = map[string]*QuotaUsage{} // both caches include the rolled-back changes
		v.drop(rec, PlanDrop{Record: i, Copy: -1, Reason: fmt.Sprintf("allocation %d: %s", c, reason)}, len(rec.Index))
		return
	}
}

// drop records a rejection and marks the job dirty, so that it is planned again. If a record that is not Atomic is
// rejected as a whole, each of its allocations gets a PlanDrop, as the planner expects.
func (v *planVerifier) drop(rec *PlanRecord, d PlanDrop, entries int) {
	if d.Copy < 0 && !rec.Atomic {
		for c := range entries {
			v.result.Dropped = append(v.result.Dropped, PlanDrop{Record: d.Record, Copy: c, Reason: d.Reason})
		}
	} else {
		v.result.Dropped = append(v.result.Dropped, d)
	}
	if v.tx.hasJobOrAllocs(rec.Namespace, rec.JobID) {
		v.tx.markJob(rowKey(rec.Namespace, rec.JobID))
	}
	v.tx.changes.dirty = true
}
