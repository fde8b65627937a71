package state

import (
	"iter"
	"strings"
)

// tableSpec declares a table with rows of type R.
type tableSpec[R any] struct {
	name     string                               // used in snapshot files and messages, such as "node-pools"
	key      func(*R) string                      // unique key, which also orders the rows; see rowKey
	backup   backupMode                           // required
	indexes  func(*R) (created, modified *uint64) // the row's Raft indexes, which put sets
	commands []commandKind                        // the commands that change the table
	hash     func(*R) uint64                      // optional; defaults to hashing the row's JSON
	times    func(*R) []int64                     // optional; the cluster times in the row
	labels   func(*R) []string                    // optional; see table.candidates
	newIndex func() rowIndex[R]                   // optional

	topic      string                        // optional event topic, such as "NodePool"
	payload    func(*R) EventPayload         // the event payload; required with a topic
	eventType  func(before, after *R) string // optional; defaults to topic + "Upserted" or "Deleted"
	filterKeys func(*R) []string             // optional; see Event.FilterKeys
}

// rowIndex is a copy-on-write index of a table. It is derived from the rows, and neither hashed nor saved.
type rowIndex[R any] interface {
	fork() rowIndex[R] // see orderedMap.Fork
	// update records the change of a row. before is nil for a new row, and after for a deleted one.
	update(key string, before, after *R)
}

// backupMode is how operators' backups store a table. It has no default, so that no secret is exposed by omission.
type backupMode int

const (
	// backupPlain stores the rows as they are. A restore replaces the table.
	backupPlain backupMode = iota + 1
	// backupEncrypted encrypts the rows with the recovery code. A restore into a running cluster keeps that cluster's
	// rows, so that it does not bring back removed members or revoked permissions.
	backupEncrypted
)

// anyTable is the interface for code that iterates over all tables.
type anyTable interface {
	info() tableInfo
	clone() anyTable // may be written while the original is read
	count() int
	sum() uint64 // sum of the row hashes, which is independent of order
	save(f *frameWriter)
	load(b *snapshotLoader, rec *inRecord) error
	// visitStamps calls visit with the Raft indexes and cluster times of every row.
	visitStamps(visit func(index uint64, times ...int64))
	// addEvent adds the event for a changed row. prev is the table before the change.
	addEvent(b *eventBuilder, prev anyTable, key string)
}

// tableInfo holds a table's name, its event topic, the commands that change it and its backup mode.
type tableInfo struct {
	name, topic string
	commands    []commandKind
	backup      backupMode
}

// table is a copy-on-write tree of immutable rows.
type table[R any] struct {
	*tableSpec[R]
	rows        orderedMap[string, entry]
	hashes      uint64      // sum of the row hashes
	modifyIndex uint64      // Raft index at which a row last changed
	byLabel     *labelIndex // unused without tableSpec.labels
	index       rowIndex[R] // nil without tableSpec.newIndex
	shared      bool        // another table may have the same rows and index
}

// entry is a row with its hash. It is not generic, because the compiler would generate a B-tree for every table.
type entry struct {
	row  any // a *R of the owning table
	hash uint64
}

// rowOf returns the row of an entry, or nil for the zero entry of a missing key.
func rowOf[R any](e entry) *R {
	row, _ := e.row.(*R)
	return row
}

func newTable[R any](k tableSpec[R]) *table[R] {
	t := &table[R]{tableSpec: &k, rows: newOrderedMap[string, entry](), byLabel: new(labelIndex)}
	if k.newIndex != nil {
		t.index = k.newIndex()
	}
	return t
}

// tableOf returns the table with rows of type R.
func tableOf[R any](s *Snapshot) *table[R] {
	for _, t := range s.tables {
		if t, found := t.(*table[R]); found {
			return t
		}
	}
	panic("state: no table for this row type")
}

// changedAt returns the Raft index of the last change to a row of type R, or of the last restore if that is later.
func changedAt[R any](s *Snapshot) uint64 { return max(tableOf[R](s).modifyIndex, s.restoredAt) }

func (t *table[R]) info() tableInfo { return tableInfo{t.name, t.topic, t.commands, t.backup} }
func (t *table[R]) count() int      { return t.rows.Len() }
func (t *table[R]) sum() uint64     { return t.hashes }

// clone leaves the copying of the trees to the first write, because an entry changes few of the tables.
func (t *table[R]) clone() anyTable {
	t.shared = true
	c := *t
	if t.labels != nil {
		c.byLabel = new(labelIndex)
	}
	return &c
}

// unshare must precede every write to rows and index.
func (t *table[R]) unshare() {
	if !t.shared {
		return
	}
	t.rows, t.shared = t.rows.Fork(), false
	if t.index != nil {
		t.index = t.index.fork()
	}
}

func (t *table[R]) get(key string) *R {
	e, _ := t.rows.Get(key)
	return rowOf[R](e)
}

// put sets the Raft indexes of a row and stores it. The row must not be modified afterwards.
func (t *table[R]) put(x *tx, row *R) {
	created, modified := t.indexes(row)
	*modified = x.index
	if *created == 0 {
		*created = x.index
	}
	t.insert(row)
	t.changed(x, t.key(row))
}

// upsert stores a copy of a user-supplied row, unless an equal row exists. It ignores the row's Raft indexes.
func upsert[R any](x *tx, given *R) (any, error) {
	t, row := tableOf[R](x.next), *given
	created, modified := t.indexes(&row)
	*created, *modified = 0, 0
	if old := t.get(t.key(&row)); old != nil {
		first, last := t.indexes(old)
		*created, *modified = *first, *last
		if sameJSON(&row, old) {
			return Done{Index: x.index}, nil
		}
	}
	t.put(x, &row)
	return Done{Index: x.index}, nil
}

func (t *table[R]) remove(x *tx, key string) {
	t.unshare()
	old, _ := t.rows.Delete(key)
	t.hashes -= old.hash
	if t.index != nil {
		t.index.update(key, rowOf[R](old), nil)
	}
	t.changed(x, key)
}

func (t *table[R]) changed(x *tx, key string) {
	t.modifyIndex = x.index
	if t.topic != "" {
		x.changes.rows = append(x.changes.rows, rowRef{t.topic, key})
	}
}

// insert stores a row without setting its indexes or recording a change.
func (t *table[R]) insert(row *R) { t.insertHashed(row, t.hashOf(row)) }

// putFrom is like put for a row that equals one that was just put into a table with the same hash function.
func (t *table[R]) putFrom(x *tx, from *table[R], row *R) {
	stored, _ := from.rows.Get(from.key(row))
	t.insertHashed(row, stored.hash)
	t.changed(x, t.key(row))
}

func (t *table[R]) insertHashed(row *R, hash uint64) {
	t.unshare()
	key := t.key(row)
	old, _ := t.rows.Set(key, entry{row: row, hash: hash})
	t.hashes += hash - old.hash
	if t.index != nil {
		t.index.update(key, rowOf[R](old), row)
	}
	if t.byLabel.built() {
		t.byLabel.add(key, t.labels(row))
	}
}

func (t *table[R]) hashOf(row *R) uint64 {
	if t.hash != nil {
		return t.hash(row)
	}
	return hashRow(row)
}

func (t *table[R]) all() iter.Seq[*R] { return t.prefixed("") }

func (t *table[R]) prefixed(prefix string) iter.Seq[*R] {
	return func(yield func(*R) bool) {
		t.rows.Ascend(prefix, func(key string, e entry) bool {
			return strings.HasPrefix(key, prefix) && yield(rowOf[R](e))
		})
	}
}

func (t *table[R]) save(f *frameWriter) {
	for row := range t.all() {
		if !f.write(t.name, row) {
			return
		}
	}
}

// load adds one row from a snapshot file. Rows must be in key order, which rules out duplicates and ensures that saving
// again produces the same bytes.
func (t *table[R]) load(b *snapshotLoader, rec *inRecord) error {
	row := new(R)
	if err := unmarshalStrict(rec.Row, row); err != nil {
		return b.f.corrupt("%v", err)
	}
	key := t.key(row)
	if last, _, ok := t.rows.Max(); ok && key <= last {
		return b.f.corrupt("row %q of %s is out of order", key, t.name)
	}
	t.insert(row)
	return nil
}

func (t *table[R]) visitStamps(visit func(index uint64, times ...int64)) {
	for row := range t.all() {
		created, modified := t.indexes(row)
		visit(max(*created, *modified))
		if t.times != nil {
			visit(0, t.times(row)...)
		}
	}
}

func (t *table[R]) addEvent(b *eventBuilder, prev anyTable, key string) {
	before, after := prev.(*table[R]).get(key), t.get(key)
	if before == after || !b.firstEvent(rowRef{t.topic, key}) {
		return
	}
	row, eventType := after, t.topic+"Upserted"
	if after == nil {
		row, eventType = before, t.topic+"Deleted"
	}
	if t.eventType != nil {
		eventType = t.eventType(before, after)
	}
	e := Event{Topic: t.topic, Type: eventType, Key: key, FilterKeys: []string{}, Payload: t.payload(row)}
	if namespace, id, both := strings.Cut(key, "\x00"); both {
		e.Namespace, e.Key = namespace, id
	}
	if t.filterKeys != nil {
		e.FilterKeys = append(e.FilterKeys, t.filterKeys(row)...)
	}
	b.add(e)
}

// rowKey returns the key of a namespaced row. Valid names contain no NUL, so keys sort by namespace and then ID, and a
// name with a NUL matches nothing.
func rowKey(namespace, id string) string { return namespace + "\x00" + id }

func splitKey(key string) JobKey {
	ns, id, _ := strings.Cut(key, "\x00")
	return JobKey{Namespace: ns, ID: id}
}
