package order

import "github.com/tidwall/btree"

// Set is a copy-on-write set with the methods of btree.BTreeG. It is an interface because the compiler would
// generate a concrete tree's methods again in every package that holds a Cursor or a Calendar.
type Set[T any] interface {
	Copy() Set[T]
	Len() int
	Get(key T) (T, bool)
	Min() (T, bool)
	Items() []T
	Set(item T) (T, bool)
	Delete(key T) (T, bool)
	Scan(yield func(T) bool)
	Ascend(from T, yield func(T) bool)
}

type treeSet[T any] struct{ *btree.BTreeG[T] }

// NewSet returns an empty set.
func NewSet[T any](compare func(a, b T) int) Set[T] {
	less := func(a, b T) bool { return compare(a, b) < 0 }
	return treeSet[T]{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

func (s treeSet[T]) Copy() Set[T] { return treeSet[T]{s.BTreeG.Copy()} }
