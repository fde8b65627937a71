package state

import (
	"slices"
	"strings"
)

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
