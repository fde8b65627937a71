package state

import (
	"iter"
	"slices"
	"strings"
)

// allocTable is the table of allocations, the only table that may have a million rows. Rows are keyed by an internal
// serial number in creation order, so the allocations of a plan are adjacent. The indexes hold serials instead of rows,
// so an update touches only one tree. Serials are not saved; snapshot files store the rows in serial order.
type allocTable struct {
	rows   orderedMap[uint64, allocEntry]
	hashes uint64 // sum of the row hashes
	last   uint64 // last serial assigned

	ids    idRuns
	byJob  allocIndexes[jobAllocStats]  // by rowKey
	byNode allocIndexes[nodeAllocStats] // a node's entry outlives its allocations
	leased orderedMap[uint64, struct{}] // see Alloc.Leased
}

// allocEntry is like entry, but a third smaller.
type allocEntry struct {
	row  *Alloc
	hash uint64
}

// jobAllocStats holds running counts of a job's allocations.
type jobAllocStats struct {
	terminal  int // terminal or stopping allocations; candidates for garbage collection
	serving   int // see Alloc.Serves
	unsettled int // see Snapshot.AllocsUnsettled
	pending   int // allocations with a restart that is waiting for the disruption budget
}

// nodeAllocStats holds the data that is derived from a node's allocations.
type nodeAllocStats struct {
	held      Held
	allocNode *AllocNode // shared by the node's allocations
}

func newAllocTable() *allocTable {
	return &allocTable{
		rows: newOrderedMap[uint64, allocEntry](), ids: newIDRuns(),
		byJob: newAllocIndexes[jobAllocStats](), byNode: newAllocIndexes[nodeAllocStats](),
		leased: newOrderedMap[uint64, struct{}](),
	}
}

func (t *allocTable) info() tableInfo {
	return tableInfo{name: "allocs", topic: TopicAllocation, backup: backupPlain, commands: []commandKind{
		{name: ApplyPlan{}.info().kind, decode: decodePlan},
		command[Report](), command[StopAlloc](), command[FenceAllocs](), command[CollectGarbage](),
	}}
}

func (t *allocTable) clone() anyTable { return t.copy() }

func (t *allocTable) copy() *allocTable {
	c := *t
	c.rows, c.ids = t.rows.Copy(), t.ids.clone()
	c.byJob, c.byNode = t.byJob.clone(), t.byNode.clone()
	c.leased = t.leased.Copy()
	return &c
}

func (t *allocTable) count() int  { return t.rows.Len() }
func (t *allocTable) sum() uint64 { return t.hashes }

func (t *allocTable) visitStamps(visit func(index uint64, times ...int64)) {
	for a := range t.inCreationOrder() {
		visit(a.ModifyIndex, a.CreateTime, a.ClientModifyTime, a.DesiredTime, a.RestartTime)
		for _, e := range a.RescheduleEvents {
			visit(0, e.Time)
		}
	}
}

// addEvent does nothing. Allocation events follow those of all other tables, see applyStep.events.
func (t *allocTable) addEvent(*eventBuilder, anyTable, string) {}

// find returns the serial and the row for id. The row is nil if the ID is unknown.
func (t *allocTable) find(id idKey) (serial uint64, row *Alloc) {
	if serial = t.ids.serial(id); serial == 0 {
		return 0, nil
	}
	return serial, t.at(serial)
}

func (t *allocTable) at(serial uint64) *Alloc {
	e, _ := t.rows.Get(serial)
	return e.row
}

func (t *allocTable) get(id string) *Alloc {
	key, ok := parseID(id)
	if !ok {
		return nil
	}
	_, row := t.find(key)
	return row
}

// add inserts a row whose ID is free, and adds it to the given job and node indexes.
func (t *allocTable) add(id idKey, a *Alloc, job *allocIndex[jobAllocStats],
	node *allocIndex[nodeAllocStats]) (serial uint64) {
	t.last++
	t.ids.add(id, t.last)
	t.byJob.add(job, t.last)
	t.byNode.add(node, t.last)
	t.put(t.last, a)
	return t.last
}

// put stores a row under serial. A row that it replaces must have the same ID, job and node.
func (t *allocTable) put(serial uint64, a *Alloc) {
	h := a.hash()
	old, _ := t.rows.Set(serial, allocEntry{row: a, hash: h})
	t.hashes += h - old.hash
	t.indexLease(serial, a)
}

func (t *allocTable) remove(a *Alloc) {
	id, _ := parseID(a.ID)
	serial := t.ids.remove(id)
	if serial == 0 {
		return
	}
	old, _ := t.rows.Delete(serial)
	t.hashes -= old.hash
	t.leased.Delete(serial)
	t.byNode.remove(a.NodeID, serial)
	if key := rowKey(a.Namespace, a.JobID); len(t.byJob.remove(key, serial).serials.list) == 0 {
		t.byJob.byKey.Delete(key)
	}
}

// forward yields the rows with the given serials.
func (t *allocTable) forward(serials []uint64) iter.Seq[*Alloc] {
	return func(yield func(*Alloc) bool) {
		for _, serial := range serials {
			if !yield(t.at(serial)) {
				return
			}
		}
	}
}

// backward yields the rows with the given serials in reverse order.
func (t *allocTable) backward(serials []uint64) iter.Seq[*Alloc] {
	return func(yield func(*Alloc) bool) {
		for _, serial := range slices.Backward(serials) {
			if !yield(t.at(serial)) {
				return
			}
		}
	}
}

// all yields every row in ID order.
func (t *allocTable) all() iter.Seq[*Alloc] { return t.prefixed("") }

// inCreationOrder yields every row, oldest first.
func (t *allocTable) inCreationOrder() iter.Seq[*Alloc] {
	return func(yield func(*Alloc) bool) {
		t.rows.Scan(func(_ uint64, e allocEntry) bool { return yield(e.row) })
	}
}

// lowestID is the smallest UUID. It is used to pad an ID prefix to the first ID that can match.
const lowestID = "00000000-0000-0000-0000-000000000000"

// prefixed yields the rows whose ID starts with prefix, in ID order.
func (t *allocTable) prefixed(prefix string) iter.Seq[*Alloc] { return t.prefixedFrom(prefix, "") }

// prefixedFrom is like prefixed, but starts at the ID first. If first is not a valid ID, it is ignored and the caller
// must filter.
func (t *allocTable) prefixedFrom(prefix, first string) iter.Seq[*Alloc] {
	return func(yield func(*Alloc) bool) {
		if len(prefix) > len(lowestID) {
			return
		}
		from := prefix + lowestID[len(prefix):]
		if _, ok := parseID(first); ok {
			from = max(from, first)
		}
		id, ok := parseID(from)
		if !ok {
			return
		}
		for a := range t.ascend(id.prefix()) {
			if a.ID >= from && (!strings.HasPrefix(a.ID, prefix) || !yield(a)) {
				return
			}
		}
	}
}

// ascend yields the rows whose first eight digits are at least prefix, in ID order.
func (t *allocTable) ascend(prefix uint32) iter.Seq[*Alloc] {
	return func(yield func(*Alloc) bool) {
		begin := prefix
		if run := t.ids.floor(prefix); run.count > 0 {
			begin = run.first.prefix()
		}
		t.ids.byPrefix.Ascend(begin, func(at uint32, run idRun) (more bool) {
			more = true
			t.rows.Ascend(run.serial+uint64(max(prefix, at)-at), func(serial uint64, e allocEntry) bool {
				if serial >= run.serial+uint64(run.count) {
					return false
				}
				more = yield(e.row)
				return more
			})
			return more
		})
	}
}

// groupKey identifies a task group.
type groupKey struct {
	job   JobKey
	group string
}

// activeAllocs maps each allocation index of a group to the serials of its non-terminal allocations, oldest first.
type activeAllocs map[int][]uint64

// activeAllocsOf returns the non-terminal allocations of a group. The result is cached for the duration of the plan.
func (v *planVerifier) activeAllocsOf(job JobKey, group string) activeAllocs {
	k := groupKey{job, group}
	if w := v.groups[k]; w != nil {
		return w
	}
	w := activeAllocs{}
	for _, serial := range v.tx.next.allocs.byJob.serialsOf(rowKey(job.Namespace, job.ID)) {
		if a := v.tx.next.allocs.at(serial); a.TaskGroup == group && !a.TerminalClient() && !a.TerminalDesired() {
			w[a.Index] = append(w[a.Index], serial)
		}
	}
	v.groups[k] = w
	return w
}

func (w activeAllocs) drop(index int, serial uint64) {
	w[index] = slices.DeleteFunc(w[index], func(s uint64) bool { return s == serial })
}
