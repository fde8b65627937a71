package sched

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// requeueEntry records why a job must be evaluated again.
type requeueEntry struct {
	pending    bool           // the last plan changed the job or was full, or an allocation is stopping
	rolling    bool           // the rollout is waiting for allocations to become healthy
	minHealthy int            // healthy allocations needed for the next step; 0 if unknown
	due        int64          // time of the next evaluation; 0 for never
	unplaced   []blockedGroup // groups with allocations that cannot be placed
	system     bool           // the job runs on every node, including future ones
	awaited    []state.JobKey // jobs that must change before a group can start
	preempts   bool           // the job may preempt other allocations
}

// blockedGroup is a version of a group with allocations that cannot be placed.
type blockedGroup struct {
	spec  *groupSpec
	nodes []string // nodes on which an allocation may fit once its predecessor has stopped
}

// requeueSet holds the jobs to evaluate again even if they do not change. Jobs are indexed by what they are waiting
// for, so a pass evaluates only the blocked jobs that may fit now, however many are blocked. Clones are copy-on-write.
type requeueSet struct {
	entries    orderedSet[keyedEntry]
	pending    orderedSet[state.JobKey]
	rolling    orderedSet[state.JobKey]
	due        orderedSet[dueJob]
	demands    orderedSet[demand]
	nodeWaits  orderedSet[nodeWait]
	system     orderedSet[state.JobKey]
	jobWaits   orderedSet[jobWait]
	preempting orderedSet[state.JobKey]
}

type keyedEntry struct {
	key state.JobKey
	requeueEntry
}

type dueJob struct {
	at  int64
	key state.JobKey
}

// demand is the capacity that a blocked group is waiting for. Demands are ordered by class terms, then by CPU, memory
// and disk.
type demand struct {
	terms string
	res   resources // zero if it depends on the node
	key   state.JobKey
	spec  *groupSpec
}

// nodeWait records that a job is waiting for the resources of its own allocation on a node.
type nodeWait struct {
	node string
	key  state.JobKey
}

// jobWait records that the job key is waiting for the job on.
type jobWait struct{ on, key state.JobKey }

func newRequeueSet() requeueSet {
	return requeueSet{
		entries:    newIndex(func(a, b keyedEntry) int { return compareKeys(a.key, b.key) }),
		pending:    newIndex(compareKeys),
		rolling:    newIndex(compareKeys),
		system:     newIndex(compareKeys),
		preempting: newIndex(compareKeys),
		due: newIndex(func(a, b dueJob) int {
			return cmp.Or(cmp.Compare(a.at, b.at), compareKeys(a.key, b.key))
		}),
		demands: newIndex(func(a, b demand) int {
			return cmp.Or(strings.Compare(a.terms, b.terms), cmp.Compare(a.res.CPU, b.res.CPU),
				cmp.Compare(a.res.MemoryMB, b.res.MemoryMB), cmp.Compare(a.res.DiskMB, b.res.DiskMB),
				compareKeys(a.key, b.key), strings.Compare(a.group(), b.group()),
				cmp.Compare(a.version(), b.version()))
		}),
		nodeWaits: newIndex(func(a, b nodeWait) int {
			return cmp.Or(strings.Compare(a.node, b.node), compareKeys(a.key, b.key))
		}),
		jobWaits: newIndex(func(a, b jobWait) int {
			return cmp.Or(compareKeys(a.on, b.on), compareKeys(a.key, b.key))
		}),
	}
}

// group returns the group's name, or "" for a demand that is only a search pivot.
func (d demand) group() string {
	if d.spec == nil {
		return ""
	}
	return d.spec.group.Name
}

func (d demand) version() uint64 {
	if d.spec == nil {
		return 0
	}
	return d.spec.job.Version
}

func demandOf(key state.JobKey, spec *groupSpec) demand {
	d := demand{terms: spec.terms, res: spec.res, key: key, spec: spec}
	if spec.cpuPerNode {
		d.res = resources{}
	}
	if !state.RunsToEnd(spec.job.Type) || spec.group.KeepsData() { // see Snapshot.InheritsDisk
		d.res.DiskMB = 0
	}
	return d
}

// skipPast reports whether the demand exceeds largest in some resource. If so, it returns the pivot that skips all
// demands that are too large in the same way, so that only one of them is examined.
func (d demand) skipPast(largest resources) (next demand, ok bool) {
	next = demand{terms: d.terms, res: d.res}
	switch {
	case d.res.CPU > largest.CPU:
		next.res.CPU = math.MaxInt
	case d.res.MemoryMB > largest.MemoryMB:
		next.res.MemoryMB = math.MaxInt
	case d.res.DiskMB > largest.DiskMB:
		next.res.DiskMB = math.MaxInt
	default:
		return demand{}, false
	}
	return next, true
}

// clone returns a copy that can be modified without affecting the original.
func (q requeueSet) clone() requeueSet {
	return requeueSet{
		entries: q.entries.Copy(), pending: q.pending.Copy(), rolling: q.rolling.Copy(), due: q.due.Copy(),
		demands: q.demands.Copy(), nodeWaits: q.nodeWaits.Copy(), system: q.system.Copy(), jobWaits: q.jobWaits.Copy(),
		preempting: q.preempting.Copy(),
	}
}

func (q requeueSet) get(key state.JobKey) requeueEntry {
	m, _ := q.entries.Get(keyedEntry{key: key})
	return m.requeueEntry
}

// set records why a job must be evaluated again. An empty entry removes the job.
func (q requeueSet) set(key state.JobKey, entry requeueEntry) {
	old, had := q.entries.Get(keyedEntry{key: key})
	if had {
		q.index(key, old.requeueEntry, false)
	}
	if !entry.pending && !entry.rolling && !entry.system && entry.due == 0 && len(entry.unplaced) == 0 &&
		len(entry.awaited) == 0 {
		if had {
			q.entries.Delete(keyedEntry{key: key})
		}
		return
	}
	q.entries.Set(keyedEntry{key, entry})
	q.index(key, entry, true)
}

// setPending forces a job to be evaluated in the next pass.
func (q requeueSet) setPending(key state.JobKey) {
	if m := q.get(key); !m.pending {
		m.pending = true
		q.set(key, m)
	}
}

// index adds an entry to the indexes, or removes it.
func (q requeueSet) index(key state.JobKey, entry requeueEntry, add bool) {
	if entry.pending {
		setMember(q.pending, key, add)
	}
	if entry.rolling {
		setMember(q.rolling, key, add)
	}
	if entry.due != 0 {
		setMember(q.due, dueJob{entry.due, key}, add)
	}
	if entry.system {
		setMember(q.system, key, add)
	}
	if entry.preempts && len(entry.unplaced) > 0 {
		setMember(q.preempting, key, add)
	}
	for _, blocked := range entry.unplaced {
		if !entry.system { // system allocations wait for specific nodes
			setMember(q.demands, demandOf(key, blocked.spec), add)
		}
		for _, id := range blocked.nodes {
			setMember(q.nodeWaits, nodeWait{id, key}, add)
		}
	}
	for _, on := range entry.awaited {
		setMember(q.jobWaits, jobWait{on, key}, add)
	}
}

func setMember[T any](t orderedSet[T], item T, add bool) {
	if add {
		t.Set(item)
	} else {
		t.Delete(item)
	}
}

// eachWaitingFor calls yield with each job that is waiting for the job on.
func (q requeueSet) eachWaitingFor(on state.JobKey, yield func(state.JobKey)) {
	q.jobWaits.Ascend(jobWait{on: on}, func(w jobWait) bool {
		if w.on == on {
			yield(w.key)
		}
		return w.on == on
	})
}

// wake returns the time of the next time-based evaluation, or 0 for never.
func (q requeueSet) wake() int64 {
	first, _ := q.due.Min()
	return first.at
}

// eachReady calls yield with the jobs to evaluate in addition to the pending ones: jobs that are due, jobs that may fit
// or stay on a node that gained capacity, and system jobs if the nodes have changed. It may yield a job twice.
func (q requeueSet) eachReady(gained []freeNode, nodesChanged bool, now int64, yield func(state.JobKey)) {
	if nodesChanged {
		q.system.Scan(func(k state.JobKey) bool { yield(k); return true })
	}
	q.due.Scan(func(d dueJob) bool {
		if d.at > now {
			return false
		}
		yield(d.key)
		return true
	})
	var open []*candidateNode
	for _, n := range gained {
		q.nodeWaits.Ascend(nodeWait{node: n.node.ID}, func(h nodeWait) bool {
			if h.node != n.node.ID {
				return false
			}
			yield(h.key)
			return true
		})
		if n.ready() {
			open = append(open, &candidateNode{freeNode: n})
		}
	}
	if len(open) > 0 {
		q.eachFitting(open, yield)
	}
}

// eachFitting calls yield with each blocked job that fits on one of the nodes.
func (q requeueSet) eachFitting(nodes []*candidateNode, yield func(state.JobKey)) {
	terms, started := "", false
	var matching []*candidateNode // nodes that match the terms
	var largest resources         // largest free amounts among them
	for from, more := (demand{}), true; more; {
		more = false
		q.demands.Ascend(from, func(d demand) bool {
			if !started || d.terms != terms {
				terms = d.terms
				started = true
				matching = matchingNodes(d.spec, nodes)
				largest = maxFree(matching)
			}
			if from, more = d.skipPast(largest); more {
				return false
			}
			if slices.ContainsFunc(matching, func(n *candidateNode) bool { return d.spec.fits(n) }) {
				yield(d.key)
			}
			return true
		})
	}
}

// maxFree returns the largest free amount of each resource among the nodes. The amounts are negative if nodes is empty.
func maxFree(nodes []*candidateNode) resources {
	most := resources{CPU: math.MinInt, MemoryMB: math.MinInt, DiskMB: math.MinInt}
	for _, n := range nodes {
		most.CPU = max(most.CPU, n.available.CPU)
		most.MemoryMB = max(most.MemoryMB, n.available.MemoryMB)
		most.DiskMB = max(most.DiskMB, n.available.DiskMB, 0)
	}
	return most
}

// matchingNodes returns the nodes that the class filters accept. It evaluates each class once.
func matchingNodes(spec *groupSpec, nodes []*candidateNode) []*candidateNode {
	cache := map[int]bool{}
	var out []*candidateNode
	for _, n := range nodes {
		matches, known := cache[n.fleetNode.class]
		if !known {
			matches = spec.matchesClass(n)
			cache[n.fleetNode.class] = matches
		}
		if matches {
			out = append(out, n)
		}
	}
	return out
}
