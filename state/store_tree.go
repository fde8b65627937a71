package state

import (
	"cmp"

	"github.com/tidwall/btree"
)

// A Snapshot holds its B-trees behind interfaces. The compiler generates the methods of every generic type that it can
// reach from a package's imports, so concrete tree types would add seconds to the build of every importer.

// treeDegree is half the number of items in a B-tree node. It is small because every entry copies the nodes that it
// changes.
const treeDegree = 16

// orderedMap is a copy-on-write map. Except for Fork, its methods are those of btree.Map.
type orderedMap[K, V any] interface {
	Copy() orderedMap[K, V]
	// Fork is like Copy for a map that is never written again. It is safe for concurrent use.
	Fork() orderedMap[K, V]
	Len() int
	Get(key K) (V, bool)
	Max() (K, V, bool)
	Keys() []K
	Set(key K, value V) (V, bool)
	Load(key K, value V) (V, bool)
	Delete(key K) (V, bool)
	Scan(yield func(K, V) bool)
	Ascend(from K, yield func(K, V) bool)
	Descend(from K, yield func(K, V) bool)
}

type treeMap[K cmp.Ordered, V any] struct{ *btree.Map[K, V] }

func newOrderedMap[K cmp.Ordered, V any]() orderedMap[K, V] {
	return treeMap[K, V]{btree.NewMap[K, V](treeDegree)}
}

func (m treeMap[K, V]) Copy() orderedMap[K, V] { return treeMap[K, V]{m.Map.Copy()} }

func (m treeMap[K, V]) Fork() orderedMap[K, V] {
	header := *m.Map // Copy writes to its receiver
	return treeMap[K, V]{header.Copy()}
}

// orderedSet is a copy-on-write set. Its methods are those of btree.BTreeG.
type orderedSet[T any] interface {
	Copy() orderedSet[T]
	Len() int
	Set(item T) (T, bool)
	PopMin() (T, bool)
	Ascend(from T, yield func(T) bool)
}

type treeSet[T any] struct{ *btree.BTreeG[T] }

func newOrderedSet[T any](less func(a, b T) bool) orderedSet[T] {
	return treeSet[T]{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: treeDegree})}
}

func (s treeSet[T]) Copy() orderedSet[T] { return treeSet[T]{s.BTreeG.Copy()} }
