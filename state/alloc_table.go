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
	rows   orderedMap[uint64, entry[Alloc]]
	hashes uint64 // sum of the row hashes
	last   uint64 // last serial assigned

	ids    idRuns
	byJob  allocIndexes[jobAllocStats]  // by rowKey
	byNode allocIndexes[nodeAllocStats] // a node's entry outlives its allocations
	leased orderedMap[uint64, struct{}] // see Alloc.Leased
}

// jobAllocStats holds running counts of a job's allocations.
type jobAllocStats struct {
	terminal  int // terminal or stopping allocations; candidates for garbage collection
	serving   int // see Alloc.Serves
	restarted int // serving allocations with a restarted task
	unsettled int // see Snapshot.AllocsUnsettled
	pending   int // allocations with a restart that is waiting for the disruption budget
}

// nodeAllocStats holds the data that is derived from a node's allocations.
type nodeAllocStats struct {
	held      Held
	allocNode *AllocNode // shared by the node's allocations
}

// idKey is a UUID as two integers, which sort in the same order as its text.
type idKey struct{ hi, lo uint64 }

func newAllocTable() *allocTable {
	return &allocTable{
		rows: newOrderedMap[uint64, entry[Alloc]](), ids: newIDRuns(),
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
	old, _ := t.rows.Set(serial, entry[Alloc]{row: a, hash: h})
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
		t.rows.Scan(func(_ uint64, e entry[Alloc]) bool { return yield(e.row) })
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
			t.rows.Ascend(run.serial+uint64(max(prefix, at)-at), func(serial uint64, e entry[Alloc]) bool {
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

// parseID parses a UUID in the format of AllocID: 36 characters in lower case.
func parseID(s string) (id idKey, ok bool) {
	if len(s) != len(lowestID) {
		return id, false
	}
	digits := 0
	for i := range len(s) {
		c := s[i]
		if i == 8 || i == 13 || i == 18 || i == 23 {
			if c != '-' {
				return id, false
			}
			continue
		}
		var d uint64
		switch {
		case c >= '0' && c <= '9':
			d = uint64(c - '0')
		case c >= 'a' && c <= 'f':
			d = uint64(c-'a') + 10
		default:
			return id, false
		}
		if digits < 16 {
			id.hi = id.hi<<4 | d
		} else {
			id.lo = id.lo<<4 | d
		}
		digits++
	}
	return id, true
}

// branchID identifies a linear sequence of snapshots. Within a branch, a later snapshot may append to the backing array
// of a list that an earlier one still reads. A dry run starts a new branch.
type branchID struct{ _ byte }

// txnID identifies the snapshot that may modify a value in place. Cloning a snapshot gives both the original and the
// clone a new txnID.
type txnID struct{ _ byte }

// appendList is an append-only list. Snapshots on the same branch share its backing array.
type appendList[E any] struct {
	branch *branchID
	list   []E
}

// with returns the list with e appended. It copies the list first if it belongs to another branch.
func (t appendList[E]) with(l *branchID, e E) appendList[E] {
	if t.branch != l {
		t = appendList[E]{l, slices.Clone(t.list)}
	}
	t.list = append(t.list, e)
	return t
}

// allocIndex lists the allocations of one job or one node, together with statistics of type S about them.
type allocIndex[S any] struct {
	txn      *txnID
	serials  appendList[uint64] // ascending
	ownsList bool               // serials is private to this transaction
	stats    S
}

// allocIndexes holds the allocIndex of every job, or of every node, that has allocations.
type allocIndexes[S any] struct {
	branch *branchID
	txn    *txnID
	byKey  orderedMap[string, *allocIndex[S]]
}

func newAllocIndexes[S any]() allocIndexes[S] {
	return allocIndexes[S]{branch: new(branchID), txn: new(txnID),
		byKey: newOrderedMap[string, *allocIndex[S]]()}
}

// clone returns a copy that may be written while x is read.
func (x *allocIndexes[S]) clone() allocIndexes[S] {
	x.txn = new(txnID)
	return allocIndexes[S]{branch: x.branch, txn: new(txnID), byKey: x.byKey.Copy()}
}

// get returns the index for key, or nil if there is none. The result is read-only.
func (x *allocIndexes[S]) get(key string) *allocIndex[S] {
	o, _ := x.byKey.Get(key)
	return o
}

// edit returns a writable index for key, creating it if needed. It stays writable until the snapshot is cloned.
func (x *allocIndexes[S]) edit(key string) *allocIndex[S] {
	old := x.get(key)
	if old != nil && old.txn == x.txn {
		return old
	}
	o := &allocIndex[S]{txn: x.txn}
	if old == nil {
		key = strings.Clone(key)
	} else {
		*o = *old
		o.txn, o.ownsList = x.txn, false
	}
	x.byKey.Set(key, o)
	return o
}

func (x *allocIndexes[S]) add(o *allocIndex[S], serial uint64) {
	o.serials = o.serials.with(x.branch, serial)
}

// remove deletes a serial from the index for key and returns that index.
func (x *allocIndexes[S]) remove(key string, serial uint64) *allocIndex[S] {
	o := x.edit(key)
	if !o.ownsList {
		o.serials = appendList[uint64]{x.branch, slices.Clone(o.serials.list)}
		o.ownsList = true
	}
	if i, found := slices.BinarySearch(o.serials.list, serial); found {
		o.serials.list = slices.Delete(o.serials.list, i, i+1)
	}
	return o
}

// serialsOf returns the serials of the allocations indexed under key.
func (x *allocIndexes[S]) serialsOf(key string) []uint64 {
	if o := x.get(key); o != nil {
		return o.serials.list
	}
	return nil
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
