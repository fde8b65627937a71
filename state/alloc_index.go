package state

import (
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// lineage names snapshots of which each followed from the one before. Of such snapshots a later one may write behind
// the end of a list that an earlier one sees. A dry run begins a lineage of its own.
type lineage struct{ _ byte }

// draft names the one snapshot that may change what was made for it in place. A snapshot that is copied is no draft any
// more.
type draft struct{ _ byte }

// tail is a list that grows at its end. Snapshots of one lineage share its array.
type tail[E any] struct {
	lineage *lineage
	list    []E
}

// with is the list with one element more, for a snapshot of a lineage.
func (t tail[E]) with(l *lineage, e E) tail[E] {
	if t.lineage != l {
		t = tail[E]{l, slices.Clone(t.list)}
	}
	t.list = append(t.list, e)
	return t
}

// owner is what is kept beside the rows of one job or of one node: its allocations and a side of its own.
type owner[S any] struct {
	draft   *draft
	serials tail[uint64] // of its allocations, ascending
	cut     bool         // the draft has the list for itself
	side    S
}

// owners are the jobs, or the nodes, that have allocations.
type owners[S any] struct {
	lineage *lineage
	draft   *draft
	byKey   *btree.Map[string, *owner[S]]
}

func newOwners[S any]() owners[S] {
	return owners[S]{lineage: new(lineage), draft: new(draft), byKey: btree.NewMap[string, *owner[S]](treeDegree)}
}

// clone returns owners that may be written while x is read.
func (x *owners[S]) clone() owners[S] {
	x.draft = new(draft)
	return owners[S]{lineage: x.lineage, draft: new(draft), byKey: x.byKey.Copy()}
}

// of is an owner, to be read; nil for one that has nothing.
func (x *owners[S]) of(key string) *owner[S] {
	o, _ := x.byKey.Get(key)
	return o
}

// edit is an owner, to be changed until the snapshot is copied.
func (x *owners[S]) edit(key string) *owner[S] {
	old := x.of(key)
	if old != nil && old.draft == x.draft {
		return old
	}
	o := &owner[S]{draft: x.draft}
	if old == nil {
		key = strings.Clone(key)
	} else {
		*o = *old
		o.draft, o.cut = x.draft, false
	}
	x.byKey.Set(key, o)
	return o
}

func (x *owners[S]) add(o *owner[S], serial uint64) { o.serials = o.serials.with(x.lineage, serial) }

// remove takes an allocation from an owner and returns it.
func (x *owners[S]) remove(key string, serial uint64) *owner[S] {
	o := x.edit(key)
	if !o.cut {
		o.serials = tail[uint64]{x.lineage, slices.Clone(o.serials.list)}
		o.cut = true
	}
	if i, found := slices.BinarySearch(o.serials.list, serial); found {
		o.serials.list = slices.Delete(o.serials.list, i, i+1)
	}
	return o
}

// listed are the serials of an owner's allocations.
func (x *owners[S]) listed(key string) []uint64 {
	if o := x.of(key); o != nil {
		return o.serials.list
	}
	return nil
}

// groupKey names a task group.
type groupKey struct {
	job   JobKey
	group string
}

// wanted are the serials of a group's allocations that are to run and have not ended, oldest first, by their index.
type wanted map[int][]uint64

// wanting is what is wanted of the group being judged.
func (r *referee) wanting(job JobKey, group string) wanted {
	k := groupKey{job, group}
	if w := r.groups[k]; w != nil {
		return w
	}
	w := wanted{}
	for _, serial := range r.tx.next.allocs.byJob.listed(rowKey(job.Namespace, job.ID)) {
		if a := r.tx.next.allocs.at(serial); a.TaskGroup == group && !a.TerminalClient() && !a.TerminalDesired() {
			w[a.Index] = append(w[a.Index], serial)
		}
	}
	r.groups[k] = w
	return w
}

func (w wanted) drop(index int, serial uint64) {
	w[index] = slices.DeleteFunc(w[index], func(s uint64) bool { return s == serial })
}
