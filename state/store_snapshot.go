package state

import (
	"iter"
	"strings"
	"sync"
	"sync/atomic"
)

// Snapshot is an immutable view of all tables at one Raft index. Any goroutine may read it without locking and keep it
// indefinitely. Callers must not modify the rows that it returns. Lookups return nil if the row does not exist.
type Snapshot struct {
	index  uint64
	tables []anyTable // in the order of the tables function

	// Typed references to the tables that are accessed most.
	meta   *metaRow
	allocs *allocTable

	// The remaining fields are neither hashed nor saved.
	restoredAt    uint64 // Raft index of the last restore
	requestsByAge orderedSet[*requestRow]
	jobsDirty     dirtyIndex
	nodesDirty    nodeLog
	unplanned     unplannedChanges
	shapes        *shapeCache // shared by all snapshots
	warnings      *warningCache
	cloning       *sync.Mutex // held while cloning, because copying a tree writes to the original

	portUses *atomic.Pointer[portUseCache] // shared by all snapshots
}

func newSnapshot() *Snapshot {
	s := &Snapshot{
		tables:        tables(),
		requestsByAge: newOrderedSet(lessByAge),
		jobsDirty:     newDirtyIndex(),
		nodesDirty:    nodeLog{newChangeLog()},
		unplanned:     newUnplannedChanges(),
		shapes:        new(shapeCache),
		warnings:      new(warningCache),
		cloning:       new(sync.Mutex),
		portUses:      new(atomic.Pointer[portUseCache]),
	}
	s.bindTables()
	return s
}

// bindTables sets the typed references from s.tables.
func (s *Snapshot) bindTables() {
	s.meta = s.tables[TableMeta].(*metaRow)
	s.allocs = s.tables[TableAllocs].(*allocTable)
}

// These are faster than tableOf. As fields or methods of Snapshot, they would make the compiler generate the tables'
// methods again in every package that imports this one.

func jobRows(s *Snapshot) *table[Job]            { return s.tables[TableJobs].(*table[Job]) }
func versionRows(s *Snapshot) *table[Job]        { return s.tables[TableJobVersions].(*table[Job]) }
func nodeRows(s *Snapshot) *table[Node]          { return s.tables[TableNodes].(*table[Node]) }
func requestRows(s *Snapshot) *table[requestRow] { return s.tables[TableRequests].(*table[requestRow]) }

// clone returns a copy that a transaction may write. Its cost does not depend on the size of the tables.
func (s *Snapshot) clone() *Snapshot {
	s.cloning.Lock()
	defer s.cloning.Unlock()
	c := *s
	c.tables = make([]anyTable, len(s.tables))
	for i, t := range s.tables {
		c.tables[i] = t.clone()
	}
	c.bindTables()
	c.requestsByAge = s.requestsByAge.Copy()
	c.jobsDirty, c.nodesDirty, c.unplanned = s.jobsDirty.clone(), s.nodesDirty.clone(), s.unplanned.clone()
	c.cloning, c.warnings = new(sync.Mutex), new(warningCache)
	return &c
}

// startBranch moves a clone to a new branch, so that it does not append to lists that the store's snapshots share.
func (s *Snapshot) startBranch() {
	l := new(branchID)
	s.allocs.byJob.branch, s.allocs.byNode.branch = l, l
	s.jobsDirty.branch = l
	s.nodesDirty.branch = l
	s.unplanned.jobs.branch = l
	s.unplanned.nodes.branch = l
}

// Index returns the Raft index of the last entry applied.
func (s *Snapshot) Index() uint64 { return s.index }

// Job returns a job's current row.
func (s *Snapshot) Job(namespace, id string) *Job { return jobRows(s).get(rowKey(namespace, id)) }

// JobVersion returns a job as it was registered at a version. A version is kept while an allocation refers to it, even
// after the job is deleted.
func (s *Snapshot) JobVersion(namespace, id string, version uint64) *Job {
	return versionRows(s).get(versionKey(namespace, id, version))
}

// JobVersions returns the stored versions of a job, newest first.
func (s *Snapshot) JobVersions(namespace, id string) []*Job {
	var out []*Job
	prefix := rowKey(namespace, id) + "\x00"
	versionRows(s).rows.Descend(prefix+"g", func(key string, e entry) bool { // "g" sorts after every hexadecimal digit
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		out = append(out, rowOf[Job](e))
		return true
	})
	return out
}

// Jobs yields every job in order of namespace and ID.
func (s *Snapshot) Jobs() iter.Seq[*Job] { return jobRows(s).all() }

// JobsByPrefix yields the jobs of a namespace ("*" means all) whose ID starts with prefix.
func (s *Snapshot) JobsByPrefix(namespace, prefix string) iter.Seq[*Job] {
	if namespace != "*" {
		return jobRows(s).prefixed(rowKey(namespace, prefix))
	}
	return func(yield func(*Job) bool) {
		for j := range jobRows(s).all() {
			if strings.HasPrefix(j.ID, prefix) && !yield(j) {
				return
			}
		}
	}
}

// JobCount returns the number of jobs.
func (s *Snapshot) JobCount() int { return jobRows(s).rows.Len() }

// Node returns a node.
func (s *Snapshot) Node(id string) *Node { return nodeRows(s).get(id) }

// Nodes yields every node in ID order.
func (s *Snapshot) Nodes() iter.Seq[*Node] { return nodeRows(s).all() }

// NodesByPrefix yields the nodes whose ID starts with prefix.
func (s *Snapshot) NodesByPrefix(prefix string) iter.Seq[*Node] { return nodeRows(s).prefixed(prefix) }

// NodesIndex returns the Raft index at which a node last changed.
func (s *Snapshot) NodesIndex() uint64 { return changedAt[Node](s) }

// JobsIndex returns the Raft index of the last change to any job.
func (s *Snapshot) JobsIndex() uint64 { return changedAt[Job](s) }

// NodeCount returns the number of nodes.
func (s *Snapshot) NodeCount() int { return nodeRows(s).rows.Len() }

// Alloc returns an allocation.
func (s *Snapshot) Alloc(id string) *Alloc { return s.allocs.get(id) }

// Allocs yields every allocation in ID order.
func (s *Snapshot) Allocs() iter.Seq[*Alloc] { return s.allocs.all() }

// AllocsByPrefix yields the allocations whose ID starts with prefix.
func (s *Snapshot) AllocsByPrefix(prefix string) iter.Seq[*Alloc] { return s.allocs.prefixed(prefix) }

// AllocsByPrefixFrom is like AllocsByPrefix, but starts at the given ID. It is used for pagination.
func (s *Snapshot) AllocsByPrefixFrom(prefix, id string) iter.Seq[*Alloc] {
	return s.allocs.prefixedFrom(prefix, id)
}

// AllocCount returns the number of allocations.
func (s *Snapshot) AllocCount() int { return s.allocs.rows.Len() }

// AllocsByJob yields a job's allocations in placement order, even if the job has been deleted.
func (s *Snapshot) AllocsByJob(namespace, id string) iter.Seq[*Alloc] {
	return s.allocs.forward(s.allocs.byJob.serialsOf(rowKey(namespace, id)))
}

// AllocsOver returns the number of a job's allocations that are terminal or stopping, and so may be garbage collected.
// The job may have been deleted.
func (s *Snapshot) AllocsOver(k JobKey) int {
	if o := s.allocs.byJob.get(rowKey(k.Namespace, k.ID)); o != nil {
		return o.stats.terminal
	}
	return 0
}

// JobsOfAllocs yields the keys of all jobs that have allocations, including deleted jobs, in key order.
func (s *Snapshot) JobsOfAllocs() iter.Seq[JobKey] {
	return func(yield func(JobKey) bool) {
		s.allocs.byJob.byKey.Scan(func(key string, _ *allocIndex[jobAllocStats]) bool { return yield(splitKey(key)) })
	}
}

// AllocsByNode yields a node's allocations in placement order.
func (s *Snapshot) AllocsByNode(id string) iter.Seq[*Alloc] {
	return s.allocs.forward(s.allocs.byNode.serialsOf(id))
}

// NewestByNode yields a node's allocations, newest first.
func (s *Snapshot) NewestByNode(id string) iter.Seq[*Alloc] {
	return s.allocs.backward(s.allocs.byNode.serialsOf(id))
}

// JobsDirtySince yields the jobs whose row, allocations or allocations' nodes changed after index, and those with a
// dropped plan entry. Deleted jobs come last, and a job may appear twice. The result is complete if index is at least
// DirtyFloor.
func (s *Snapshot) JobsDirtySince(index uint64) iter.Seq[JobKey] {
	return func(yield func(JobKey) bool) {
		for key := range s.jobsDirty.since(index) {
			if !yield(splitKey(key)) {
				return
			}
		}
	}
}

// NodesDirtySince yields the nodes whose row or allocations changed after index. Deleted nodes come last, and a node
// may appear twice. The result is complete if index is at least DirtyFloor.
func (s *Snapshot) NodesDirtySince(index uint64) iter.Seq[string] {
	return s.nodesDirty.since(index)
}

// JobChangedSince reports whether JobsDirtySince yields a job.
func (s *Snapshot) JobChangedSince(namespace, id string, index uint64) bool {
	return s.jobsDirty.changed(rowKey(namespace, id), index)
}

// NodeChangedSince reports whether NodesDirtySince yields a node.
func (s *Snapshot) NodeChangedSince(id string, index uint64) bool {
	return s.nodesDirty.changed(id, index)
}

// DirtyFloor returns the oldest index for which JobsDirtySince and NodesDirtySince are complete. A reader with an older
// index must start from scratch. The floor rises when a snapshot is restored and when many rows are deleted.
func (s *Snapshot) DirtyFloor() uint64 {
	return max(s.jobsDirty.floor, s.nodesDirty.floor, s.unplanned.jobs.floor, s.unplanned.nodes.floor)
}
