package state

import (
	"iter"
	"maps"
	"sync"
)

// scansBeforeIndex is how often a table is scanned before it is indexed. Most entries search a table once or twice,
// but one with thousands of jobs does so for each.
const scansBeforeIndex = 4

// labelIndex finds the rows of one version of a table by tableSpec.labels. It never forgets a row.
type labelIndex struct {
	mu       sync.Mutex
	searches int
	keys     map[string]map[string]bool // by label
}

func (x *labelIndex) built() bool { return x.searches > scansBeforeIndex }

// add labels a row. The caller holds the lock, or is the table's writer.
func (x *labelIndex) add(key string, labels []string) {
	if x.keys == nil {
		x.keys = map[string]map[string]bool{}
	}
	for _, label := range labels {
		if x.keys[label] == nil {
			x.keys[label] = map[string]bool{}
		}
		x.keys[label][key] = true
	}
}

// candidates yields, in order, at least the rows that have one of the labels. Callers must test each row, because what
// else it yields differs between servers.
func (t *table[R]) candidates(labels ...string) iter.Seq[*R] {
	x := t.byLabel
	x.mu.Lock()
	defer x.mu.Unlock()

	if x.searches == scansBeforeIndex {
		for row := range t.all() {
			x.add(t.key(row), t.labels(row))
		}
	}
	x.searches++
	if !x.built() {
		return t.all()
	}

	keys := map[string]bool{}
	for _, label := range labels {
		maps.Copy(keys, x.keys[label])
	}
	return func(yield func(*R) bool) {
		for _, key := range sortedKeys(keys) {
			if row := t.get(key); row != nil && !yield(row) {
				return
			}
		}
	}
}
