package state

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"
)

// maxRemovedKeys limits how many removed jobs or nodes a change log remembers.
const maxRemovedKeys = 1024

// changeLog records keys in the order in which they changed, so that listing the changes since an index takes time
// proportional to their number. It is neither hashed nor saved, and has no effect on the result of a command.
type changeLog struct {
	branch  *branchID
	marks   appendList[mark] // ascending
	removed orderedSet[mark] // removed keys, at most maxRemovedKeys
	floor   uint64           // removals up to this index may have been dropped
}

// mark is a key and the Raft index at which it changed.
type mark struct {
	index uint64
	key   string
}

func compareMarks(a, b mark) int {
	return cmp.Or(cmp.Compare(a.index, b.index), strings.Compare(a.key, b.key))
}

func newChangeLog() changeLog {
	less := func(a, b mark) bool { return compareMarks(a, b) < 0 }
	removed := newOrderedSet(less)
	return changeLog{branch: new(branchID), removed: removed}
}

func (l changeLog) clone() changeLog {
	l.removed = l.removed.Copy()
	return l
}

// add appends a mark, whose index must not be lower than the previous one.
func (l *changeLog) add(m mark) { l.marks = l.marks.with(l.branch, m) }

// retire records that key was removed.
func (l *changeLog) retire(key string, index uint64) {
	l.removed.Set(mark{index, key})
	for l.removed.Len() > maxRemovedKeys {
		oldest, _ := l.removed.PopMin()
		l.floor = max(l.floor, oldest.index)
	}
}

// after returns the marks with a higher index.
func (l *changeLog) after(index uint64) []mark {
	at, _ := slices.BinarySearchFunc(l.marks.list, index, func(m mark, index uint64) int {
		if m.index > index {
			return 1
		}
		return -1
	})
	return l.marks.list[at:]
}

// removedSince yields the keys that were removed after index.
func (l *changeLog) removedSince(index uint64, yield func(string) bool) {
	if index < math.MaxUint64 {
		l.removed.Ascend(mark{index: index + 1}, func(m mark) bool { return yield(m.key) })
	}
}

// dirtyIndex tracks the index at which each key last changed.
type dirtyIndex struct {
	changeLog        // only a key's latest mark counts
	from      uint64 // marks up to this index may have been dropped
	byKey     orderedMap[string, uint64]
}

func newDirtyIndex() dirtyIndex {
	return dirtyIndex{changeLog: newChangeLog(), byKey: newOrderedMap[string, uint64]()}
}

func (d dirtyIndex) clone() dirtyIndex {
	return dirtyIndex{changeLog: d.changeLog.clone(), from: d.from, byKey: d.byKey.Copy()}
}

func (d *dirtyIndex) mark(key string, index uint64) {
	if old, known := d.byKey.Set(key, index); known && old == index {
		return
	}
	if marks := d.marks.list; len(marks) > 2*d.byKey.Len()+maxRemovedKeys {
		half := len(marks) / 2
		d.from = marks[half-1].index
		d.marks = appendList[mark]{d.branch, slices.Clone(marks[half:])}
	}
	d.add(mark{index, key})
}

func (d *dirtyIndex) retire(key string, index uint64) {
	d.byKey.Delete(key)
	d.changeLog.retire(key, index)
}

// since yields the keys that changed after index, oldest change first, and then the removed keys. A key that was
// removed and added again may be yielded twice.
func (d *dirtyIndex) since(index uint64) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, m := range d.marksSince(index) {
			if last, known := d.byKey.Get(m.key); known && last == m.index && !yield(m.key) {
				return
			}
		}
		d.removedSince(index, yield)
	}
}

// marksSince returns marks that include the latest one of every key that changed after index.
func (d *dirtyIndex) marksSince(index uint64) (marks []mark) {
	if index >= d.from {
		return d.after(index)
	}
	for key, last := range d.byKey.Scan {
		if last > index {
			marks = append(marks, mark{last, key})
		}
	}
	slices.SortFunc(marks, compareMarks)
	return marks
}

// changed reports whether since would yield key.
func (d *dirtyIndex) changed(key string, index uint64) (found bool) {
	if last, known := d.byKey.Get(key); known {
		return last > index
	}
	d.removedSince(index, func(removed string) bool {
		found = removed == key
		return !found
	})
	return found
}

// nodeLog is a changeLog for nodes, which are few but change constantly. Adding a mark is only an append.
type nodeLog struct{ changeLog }

func (l nodeLog) clone() nodeLog { return nodeLog{l.changeLog.clone()} }

// mark records a change of key. keys is the total number of keys, and exists reports whether a key still exists.
func (l *nodeLog) mark(key string, index uint64, keys int, exists func(string) bool) {
	if len(l.marks.list) > 4*(keys+maxRemovedKeys) {
		l.compact(keys, exists)
	}
	l.add(mark{index, key})
}

// compact keeps only the latest mark of each existing key.
func (l *nodeLog) compact(keys int, exists func(string) bool) {
	seen := make(map[string]struct{}, keys)
	last := make([]mark, 0, 2*(keys+maxRemovedKeys))
	for _, m := range slices.Backward(l.marks.list) {
		if _, known := seen[m.key]; !known {
			seen[m.key] = struct{}{}
			if exists(m.key) {
				last = append(last, m)
			}
		}
	}
	slices.Reverse(last)
	l.marks = appendList[mark]{l.branch, last}
}

// since yields the keys that changed after index, and then the removed keys. A removed key may be yielded twice.
func (l *nodeLog) since(index uint64) iter.Seq[string] {
	return func(yield func(string) bool) {
		seen := map[string]struct{}{}
		for _, m := range l.after(index) {
			if _, known := seen[m.key]; known {
				continue
			}
			seen[m.key] = struct{}{}
			if !yield(m.key) {
				return
			}
		}
		l.removedSince(index, yield)
	}
}

// changed reports whether since would yield key.
func (l *nodeLog) changed(key string, index uint64) (found bool) {
	same := func(other string) bool {
		found = other == key
		return !found
	}
	for _, m := range slices.Backward(l.after(index)) {
		if !same(m.key) {
			return true
		}
	}
	l.removedSince(index, same)
	return found
}

// markNode marks a node as dirty.
func (t *tx) markNode(id string) {
	s := t.next
	s.nodesDirty.mark(id, t.index, nodeRows(s).rows.Len(), func(id string) bool {
		return nodeRows(s).get(id) != nil ||
			s.allocs.byNode.get(id) != nil
	})
}
