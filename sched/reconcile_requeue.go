package sched

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"github.com/drover-io/drover/state"
)

// mark is why a job is looked at again.
type mark struct {
	pending  bool           // the last plan changed it, or was too small for it, or it waits for an allocation to end
	rolling  bool           // the next step of its update waits until allocations serve
	serving  int            // there is nothing to do before so many of the job's allocations serve; 0 for not known
	due      int64          // a failed allocation may be replaced then; 0 for never
	unplaced []waiting      // groups with allocations that fit nowhere
	every    bool           // it runs on every node, also on those to come
	awaited  []state.JobKey // jobs that have to change before a group of this one may start
	preempts bool           // others may have to make way for what is unplaced
}

// waiting is a version of a group with allocations that fit nowhere.
type waiting struct {
	ask   *ask
	homes []string // nodes on which a new allocation may fit in the place of an old one, though not beside it
}

// agenda is the jobs to look at again although nothing of theirs changes. They are indexed by what they wait for:
// however many jobs fit nowhere, a pass looks only at those that may fit somewhere now. Clones share what is not
// changed.
type agenda struct {
	marks   *btree.BTreeG[marked]
	pending *btree.BTreeG[state.JobKey]
	rolling *btree.BTreeG[state.JobKey]
	due     *btree.BTreeG[dueJob]
	wants   *btree.BTreeG[want]
	homes   *btree.BTreeG[home]
	every   *btree.BTreeG[state.JobKey]
	waits   *btree.BTreeG[waits]
	hunters *btree.BTreeG[state.JobKey]
}

type marked struct {
	key state.JobKey
	mark
}

type dueJob struct {
	at  int64
	key state.JobKey
}

// want is what a group of a job waits for. They are in order of the kind of node, then of the cpu, memory and disk that
// they need.
type want struct {
	terms string
	res   room // none where it depends on the node
	key   state.JobKey
	ask   *ask
}

// home is a node on which a job waits for the place of one of its own allocations.
type home struct {
	node string
	key  state.JobKey
}

// waits is a job that waits for another one.
type waits struct{ on, key state.JobKey }

func newAgenda() agenda {
	return agenda{
		marks:   newIndex(func(a, b marked) int { return compareKeys(a.key, b.key) }),
		pending: newIndex(compareKeys),
		rolling: newIndex(compareKeys),
		every:   newIndex(compareKeys),
		hunters: newIndex(compareKeys),
		due: newIndex(func(a, b dueJob) int {
			return cmp.Or(cmp.Compare(a.at, b.at), compareKeys(a.key, b.key))
		}),
		wants: newIndex(func(a, b want) int {
			return cmp.Or(strings.Compare(a.terms, b.terms), cmp.Compare(a.res.CPU, b.res.CPU),
				cmp.Compare(a.res.MemoryMB, b.res.MemoryMB), cmp.Compare(a.res.DiskMB, b.res.DiskMB),
				compareKeys(a.key, b.key), strings.Compare(a.group(), b.group()),
				cmp.Compare(a.version(), b.version()))
		}),
		homes: newIndex(func(a, b home) int {
			return cmp.Or(strings.Compare(a.node, b.node), compareKeys(a.key, b.key))
		}),
		waits: newIndex(func(a, b waits) int { return cmp.Or(compareKeys(a.on, b.on), compareKeys(a.key, b.key)) }),
	}
}

func newIndex[T any](compare func(a, b T) int) *btree.BTreeG[T] {
	return btree.NewBTreeGOptions(func(a, b T) bool { return compare(a, b) < 0 }, btree.Options{NoLocks: true})
}

func compareKeys(a, b state.JobKey) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.ID, b.ID))
}

// group is "" for a want that only says where to look on from.
func (w want) group() string {
	if w.ask == nil {
		return ""
	}
	return w.ask.group.Name
}

func (w want) version() uint64 {
	if w.ask == nil {
		return 0
	}
	return w.ask.job.Version
}

func wantOf(key state.JobKey, a *ask) want {
	w := want{terms: a.terms, res: a.res, key: key, ask: a}
	if a.byNode {
		w.res = room{}
	}
	return w
}

// beyond is where to look on when no node has what this want needs, past all that need as much: of many jobs that need
// too much of the same, one is looked at.
func (w want) beyond(most room) (next want, some bool) {
	next = want{terms: w.terms, res: w.res}
	switch {
	case w.res.CPU > most.CPU:
		next.res.CPU = math.MaxInt
	case w.res.MemoryMB > most.MemoryMB:
		next.res.MemoryMB = math.MaxInt
	case w.res.DiskMB > most.DiskMB:
		next.res.DiskMB = math.MaxInt
	default:
		return want{}, false
	}
	return next, true
}

// clone returns an agenda that may be changed while a is kept.
func (a agenda) clone() agenda {
	return agenda{
		marks: a.marks.Copy(), pending: a.pending.Copy(), rolling: a.rolling.Copy(), due: a.due.Copy(),
		wants: a.wants.Copy(), homes: a.homes.Copy(), every: a.every.Copy(), waits: a.waits.Copy(),
		hunters: a.hunters.Copy(),
	}
}

func (a agenda) get(key state.JobKey) mark {
	m, _ := a.marks.Get(marked{key: key})
	return m.mark
}

// set notes why a job is looked at again. An empty mark is no reason to.
func (a agenda) set(key state.JobKey, m mark) {
	old, had := a.marks.Get(marked{key: key})
	if had {
		a.index(key, old.mark, false)
	}
	if !m.pending && !m.rolling && !m.every && m.due == 0 && len(m.unplaced) == 0 && len(m.awaited) == 0 {
		if had {
			a.marks.Delete(marked{key: key})
		}
		return
	}
	a.marks.Set(marked{key, m})
	a.index(key, m, true)
}

// setPending has a job be looked at in the next pass in any case.
func (a agenda) setPending(key state.JobKey) {
	if m := a.get(key); !m.pending {
		m.pending = true
		a.set(key, m)
	}
}

// index enters a mark into the indexes, or removes it there.
func (a agenda) index(key state.JobKey, m mark, enter bool) {
	if m.pending {
		edit(a.pending, key, enter)
	}
	if m.rolling {
		edit(a.rolling, key, enter)
	}
	if m.due != 0 {
		edit(a.due, dueJob{m.due, key}, enter)
	}
	if m.every {
		edit(a.every, key, enter)
	}
	if m.preempts && len(m.unplaced) > 0 {
		edit(a.hunters, key, enter)
	}
	for _, w := range m.unplaced {
		if !m.every { // its allocations wait for nodes of their own
			edit(a.wants, wantOf(key, w.ask), enter)
		}
		for _, id := range w.homes {
			edit(a.homes, home{id, key}, enter)
		}
	}
	for _, on := range m.awaited {
		edit(a.waits, waits{on, key}, enter)
	}
}

func edit[T any](t *btree.BTreeG[T], item T, enter bool) {
	if enter {
		t.Set(item)
	} else {
		t.Delete(item)
	}
}

// eachWaitingFor calls yield with the jobs that wait for one.
func (a agenda) eachWaitingFor(on state.JobKey, yield func(state.JobKey)) {
	a.waits.Ascend(waits{on: on}, func(w waits) bool {
		if w.on == on {
			yield(w.key)
		}
		return w.on == on
	})
}

// wake is when to look again although nothing changes; 0 for never.
func (a agenda) wake() int64 {
	first, _ := a.due.Min()
	return first.at
}

// ready calls yield with the jobs to look at now beside those that are pending: those that are due, those that may fit
// on, or stay on, one of the nodes that can take more than before, and those that run on every node when these
// are others than before. A job may be named twice.
func (a agenda) ready(gained []vacancy, others bool, now int64, yield func(state.JobKey)) {
	if others {
		a.every.Scan(func(k state.JobKey) bool { yield(k); return true })
	}
	a.due.Scan(func(d dueJob) bool {
		if d.at > now {
			return false
		}
		yield(d.key)
		return true
	})
	var open []*site
	for _, n := range gained {
		a.homes.Ascend(home{node: n.node.ID}, func(h home) bool {
			if h.node != n.node.ID {
				return false
			}
			yield(h.key)
			return true
		})
		if n.ready() {
			open = append(open, &site{vacancy: n, now: now})
		}
	}
	if len(open) > 0 {
		a.eachWant(open, yield)
	}
}

// eachWant calls yield with the waiting jobs that fit on one of some nodes.
func (a agenda) eachWant(nodes []*site, yield func(state.JobKey)) {
	terms, begun := "", false
	var suiting []*site // of the kind that the terms ask for
	var most room       // the most that any of them has free
	for from, more := (want{}), true; more; {
		more = false
		a.wants.Ascend(from, func(w want) bool {
			if !begun || w.terms != terms {
				terms = w.terms
				begun = true
				suiting = suitingNodes(w.ask, nodes)
				most = mostOf(suiting)
			}
			if from, more = w.beyond(most); more {
				return false
			}
			if slices.ContainsFunc(suiting, func(n *site) bool { return w.ask.fits(n) }) {
				yield(w.key)
			}
			return true
		})
	}
}

// mostOf is the most of each resource that one of some nodes has free, less than nothing for no nodes.
func mostOf(nodes []*site) room {
	most := room{CPU: math.MinInt, MemoryMB: math.MinInt, DiskMB: math.MinInt}
	for _, n := range nodes {
		most.CPU = max(most.CPU, n.room.CPU)
		most.MemoryMB = max(most.MemoryMB, n.room.MemoryMB)
		most.DiskMB = max(most.DiskMB, n.room.DiskMB)
	}
	return most
}

// suitingNodes are the nodes that the class filters accept. Each class is asked once.
func suitingNodes(a *ask, nodes []*site) []*site {
	asked := map[int]bool{}
	var out []*site
	for _, n := range nodes {
		suits, known := asked[n.fleetNode.class]
		if !known {
			suits = a.suits(n)
			asked[n.fleetNode.class] = suits
		}
		if suits {
			out = append(out, n)
		}
	}
	return out
}
