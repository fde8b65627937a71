package state

import (
	"iter"
	"strings"
	"sync"

	"github.com/tidwall/btree"
)

// Snapshot is every table at one Raft index. It never changes: read it from any goroutine, without locks, for as long
// as you like. Rows that it hands out belong to it and must not be changed. Readers that find nothing return nil.
type Snapshot struct {
	index  uint64
	tables []rows // in the order of the function of that name

	// Tables by name, for those who need more of them than reading and writing rows.
	meta           *metaRow
	jobs, versions *table[Job]
	nodes          *table[Node]
	allocs         *allocTable
	requests       *table[requestRow]

	// What follows is bookkeeping: neither hashed nor saved.
	restoredAt    uint64 // Raft index of the last restore
	requestsByAge *btree.BTreeG[*requestRow]
	jobsDirty     dirtyIndex
	nodesDirty    nodeLog
	news          news
	shapes        *shapes     // of task states, shared with every other snapshot
	cloning       *sync.Mutex // taken while the trees are copied: a copy writes to bookkeeping of its original
}

func newSnapshot() *Snapshot {
	s := &Snapshot{
		tables:        tables(),
		requestsByAge: btree.NewBTreeGOptions(lessByAge, btree.Options{NoLocks: true, Degree: treeDegree}),
		jobsDirty:     newDirtyIndex(),
		nodesDirty:    nodeLog{newChangeLog()},
		news:          newNews(),
		shapes:        new(shapes),
		cloning:       new(sync.Mutex),
	}
	s.name()
	return s
}

// name finds the tables that have names.
func (s *Snapshot) name() {
	s.meta = s.tables[TableMeta].(*metaRow)
	s.jobs = s.tables[TableJobs].(*table[Job])
	s.versions = s.tables[TableJobVersions].(*table[Job])
	s.nodes = s.tables[TableNodes].(*table[Node])
	s.allocs = s.tables[TableAllocs].(*allocTable)
	s.requests = s.tables[TableRequests].(*table[requestRow])
}

// clone returns a snapshot that a transaction may write. It costs little whatever the size of the tables.
func (s *Snapshot) clone() *Snapshot {
	s.cloning.Lock()
	defer s.cloning.Unlock()
	c := *s
	c.tables = make([]rows, len(s.tables))
	for i, t := range s.tables {
		c.tables[i] = t.clone()
	}
	c.name()
	c.requestsByAge = s.requestsByAge.Copy()
	c.jobsDirty, c.nodesDirty, c.news = s.jobsDirty.clone(), s.nodesDirty.clone(), s.news.clone()
	c.cloning = new(sync.Mutex)
	return &c
}

// branchOff tells a copy of a snapshot from the one that the store goes on with.
func (s *Snapshot) branchOff() {
	l := new(lineage)
	s.allocs.byJob.lineage, s.allocs.byNode.lineage = l, l
	s.jobsDirty.lineage = l
	s.nodesDirty.lineage = l
	s.news.jobs.lineage = l
	s.news.nodes.lineage = l
}

// Index is the Raft index of the last entry applied.
func (s *Snapshot) Index() uint64 { return s.index }

// Job returns a job's current row.
func (s *Snapshot) Job(namespace, id string) *Job { return s.jobs.get(rowKey(namespace, id)) }

// JobVersion returns a job as it was registered at a version. Versions stay while an allocation refers to them, also
// when the job's own row is gone.
func (s *Snapshot) JobVersion(namespace, id string, version uint64) *Job {
	return s.versions.get(versionKey(namespace, id, version))
}

// JobVersions returns the versions of a job that are kept, newest first.
func (s *Snapshot) JobVersions(namespace, id string) []*Job {
	var out []*Job
	prefix := rowKey(namespace, id) + "\x00"
	s.versions.rows.Descend(prefix+"g", func(key string, e entry[Job]) bool { // "g" sorts after every hexadecimal digit
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		out = append(out, e.row)
		return true
	})
	return out
}

// Jobs yields every job in order of namespace and ID.
func (s *Snapshot) Jobs() iter.Seq[*Job] { return s.jobs.all() }

// JobsByPrefix yields the jobs of a namespace ("*" means all) whose ID starts with prefix.
func (s *Snapshot) JobsByPrefix(namespace, prefix string) iter.Seq[*Job] {
	if namespace != "*" {
		return s.jobs.prefixed(rowKey(namespace, prefix))
	}
	return func(yield func(*Job) bool) {
		for j := range s.jobs.all() {
			if strings.HasPrefix(j.ID, prefix) && !yield(j) {
				return
			}
		}
	}
}

// JobCount is the number of jobs.
func (s *Snapshot) JobCount() int { return s.jobs.rows.Len() }

// Node returns a node.
func (s *Snapshot) Node(id string) *Node { return s.nodes.get(id) }

// Nodes yields every node in ID order.
func (s *Snapshot) Nodes() iter.Seq[*Node] { return s.nodes.all() }

// NodesByPrefix yields the nodes whose ID starts with prefix.
func (s *Snapshot) NodesByPrefix(prefix string) iter.Seq[*Node] { return s.nodes.prefixed(prefix) }

// NodesIndex is the Raft index at which a node's row last changed.
func (s *Snapshot) NodesIndex() uint64 { return changedAt[Node](s) }

// NodeCount is the number of nodes.
func (s *Snapshot) NodeCount() int { return s.nodes.rows.Len() }

// Alloc returns an allocation.
func (s *Snapshot) Alloc(id string) *Alloc { return s.allocs.get(id) }

// Allocs yields every allocation in ID order.
func (s *Snapshot) Allocs() iter.Seq[*Alloc] { return s.allocs.all() }

// AllocsByPrefix yields the allocations whose ID starts with prefix.
func (s *Snapshot) AllocsByPrefix(prefix string) iter.Seq[*Alloc] { return s.allocs.prefixed(prefix) }

// AllocsByPrefixFrom is AllocsByPrefix without the IDs before one, which a reader of pages has seen.
func (s *Snapshot) AllocsByPrefixFrom(prefix, id string) iter.Seq[*Alloc] {
	return s.allocs.prefixedFrom(prefix, id)
}

// AllocCount is the number of allocations.
func (s *Snapshot) AllocCount() int { return s.allocs.rows.Len() }

// AllocsByJob yields a job's allocations in the order in which they were placed, also those of a job whose row is gone.
func (s *Snapshot) AllocsByJob(namespace, id string) iter.Seq[*Alloc] {
	return s.allocs.these(s.allocs.byJob.listed(rowKey(namespace, id)))
}

// AllocsOver is how many of a job's allocations have ended or are to end, also of a job whose row is gone: those that
// may be garbage.
func (s *Snapshot) AllocsOver(k JobKey) int {
	if o := s.allocs.byJob.of(rowKey(k.Namespace, k.ID)); o != nil {
		return o.side.over
	}
	return 0
}

// JobsOfAllocs yields the jobs that have allocations, also those whose row is gone, in the order of their keys.
func (s *Snapshot) JobsOfAllocs() iter.Seq[JobKey] {
	return func(yield func(JobKey) bool) {
		s.allocs.byJob.byKey.Scan(func(key string, _ *owner[jobSide]) bool { return yield(splitKey(key)) })
	}
}

// AllocsByNode yields a node's allocations in the order in which they were placed.
func (s *Snapshot) AllocsByNode(id string) iter.Seq[*Alloc] {
	return s.allocs.these(s.allocs.byNode.listed(id))
}

// NewestByNode yields a node's allocations, the one placed last first.
func (s *Snapshot) NewestByNode(id string) iter.Seq[*Alloc] {
	return s.allocs.backward(s.allocs.byNode.listed(id))
}

// JobsDirtySince yields the jobs whose row, allocations or allocations' nodes changed after index, or that a dropped
// allocation of a plan touched. Jobs that are gone come last; a job may come twice. It is complete for an index not
// below DirtyFloor.
func (s *Snapshot) JobsDirtySince(index uint64) iter.Seq[JobKey] {
	return func(yield func(JobKey) bool) {
		for key := range s.jobsDirty.since(index) {
			if !yield(splitKey(key)) {
				return
			}
		}
	}
}

// NodesDirtySince yields the nodes whose row or allocations changed after index. Nodes that are gone come last; a node
// may come twice. It is complete for an index not below DirtyFloor.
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

// DirtyFloor is the oldest index that JobsDirtySince and NodesDirtySince answer completely: whoever looked last at an
// older one starts from scratch. It rises when a snapshot is restored and when many rows are removed.
func (s *Snapshot) DirtyFloor() uint64 {
	return max(s.jobsDirty.floor, s.nodesDirty.floor, s.news.jobs.floor, s.news.nodes.floor)
}
