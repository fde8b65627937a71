package state

import (
	"iter"
	"strings"

	"github.com/tidwall/btree"
)

// kind declares a table of rows of a type: all that the state must know of them. The fields that end in ? may be left
// out.
type kind[R any] struct {
	name     string                               // of the table, in snapshot files and messages: "node-pools"
	key      func(*R) string                      // unique, and the order in which rows are saved; see rowKey
	indexes  func(*R) (created, modified *uint64) // the row's Raft indexes, which put sets
	commands []commandKind                        // that change the table
	hash     func(*R) uint64                      // ? otherwise that of the row's JSON
	times    func(*R) []int64                     // ? cluster times that the row holds

	topic   string                  // ? of the events that tell of changes: "NodePool"
	payload func(*R) EventPayload   // of an event
	verb    func(was, is *R) string // ? type of an event; otherwise NodePoolUpserted or …Deleted
	names   func(*R) []string       // ? Event.FilterKeys
}

// rows is a table as those see it who go over all of them.
type rows interface {
	about() about
	clone() rows // may be written while the original is read
	count() int
	sum() uint64 // of the rows' hashes, so that it does not depend on their order
	save(f *frameWriter)
	load(b *builder, rec *inRecord) error
	// newest calls see with the indexes and cluster times of every row.
	newest(see func(index uint64, times ...int64))
	// tell adds the event of a row that changed; prev is the table before.
	tell(b *eventBuilder, prev rows, key string)
}

// about is what a table is called, and what changes it.
type about struct {
	name, topic string
	commands    []commandKind
}

// table is a copy-on-write tree of immutable rows.
type table[R any] struct {
	*kind[R]
	rows   *btree.Map[string, entry[R]]
	hashes uint64 // their sum
	at     uint64 // Raft index at which a row last changed
}

type entry[R any] struct {
	row  *R
	hash uint64
}

// treeDegree is half of how many items a node of a tree has. It is small because each entry copies the nodes that it
// changes.
const treeDegree = 16

func newTable[R any](k kind[R]) *table[R] {
	return &table[R]{kind: &k, rows: btree.NewMap[string, entry[R]](treeDegree)}
}

// tableOf is the table of a type of rows.
func tableOf[R any](s *Snapshot) *table[R] {
	for _, t := range s.tables {
		if t, found := t.(*table[R]); found {
			return t
		}
	}
	panic("state: a type of rows has no table")
}

// changedAt is the Raft index at which a row of a type last changed, or a later one: that of the last restore.
func changedAt[R any](s *Snapshot) uint64 { return max(tableOf[R](s).at, s.restoredAt) }

func (t *table[R]) about() about { return about{t.name, t.topic, t.commands} }
func (t *table[R]) count() int   { return t.rows.Len() }
func (t *table[R]) sum() uint64  { return t.hashes }

func (t *table[R]) clone() rows {
	c := *t
	c.rows = t.rows.Copy()
	return &c
}

func (t *table[R]) get(key string) *R {
	e, _ := t.rows.Get(key)
	return e.row
}

// put stores a row that x has made: what is stored is never changed.
func (t *table[R]) put(x *tx, row *R) {
	created, modified := t.indexes(row)
	*modified = x.index
	if *created == 0 {
		*created = x.index
	}
	t.insert(row)
	t.changed(x, t.key(row))
}

// upsert stores a row that a user gave, unless it is there already. Its indexes are not taken from it.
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
	old, _ := t.rows.Delete(key)
	t.hashes -= old.hash
	t.changed(x, key)
}

func (t *table[R]) changed(x *tx, key string) {
	t.at = x.index
	if t.topic != "" {
		x.changes.rows = append(x.changes.rows, rowName{t.topic, key})
	}
}

// insert stores a row as it is.
func (t *table[R]) insert(row *R) {
	hash := t.hashOf(row)
	old, _ := t.rows.Set(t.key(row), entry[R]{row: row, hash: hash})
	t.hashes += hash - old.hash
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
		t.rows.Ascend(prefix, func(key string, e entry[R]) bool {
			return strings.HasPrefix(key, prefix) && yield(e.row)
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

// load puts one row. Rows must come in order: then none is there twice and saving again gives the same bytes.
func (t *table[R]) load(b *builder, rec *inRecord) error {
	row := new(R)
	if err := strict(rec.Row, row); err != nil {
		return b.f.corrupt("%v", err)
	}
	key := t.key(row)
	if last, _, some := t.rows.Max(); some && key <= last {
		return b.f.corrupt("row %q of %s is out of order", key, t.name)
	}
	t.insert(row)
	return nil
}

func (t *table[R]) newest(see func(index uint64, times ...int64)) {
	for row := range t.all() {
		created, modified := t.indexes(row)
		see(max(*created, *modified))
		if t.times != nil {
			see(0, t.times(row)...)
		}
	}
}

func (t *table[R]) tell(b *eventBuilder, prev rows, key string) {
	was, is := prev.(*table[R]).get(key), t.get(key)
	if was == is || !b.first(rowName{t.topic, key}) {
		return
	}
	row, verb := is, t.topic+"Upserted"
	if is == nil {
		row, verb = was, t.topic+"Deleted"
	}
	if t.verb != nil {
		verb = t.verb(was, is)
	}
	e := Event{Topic: t.topic, Type: verb, Key: key, FilterKeys: []string{}, Payload: t.payload(row)}
	if namespace, id, both := strings.Cut(key, "\x00"); both {
		e.Namespace, e.Key = namespace, id
	}
	if t.names != nil {
		e.FilterKeys = append(e.FilterKeys, t.names(row)...)
	}
	b.add(e)
}

// rowKey is the key of a (Namespace, ID) row. Validated names hold no NUL, so keys sort by namespace, then ID, and a
// name with a NUL finds nothing.
func rowKey(namespace, id string) string { return namespace + "\x00" + id }

func splitKey(key string) JobKey {
	ns, id, _ := strings.Cut(key, "\x00")
	return JobKey{Namespace: ns, ID: id}
}
