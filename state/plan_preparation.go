package state

import (
	"iter"
	"slices"
	"strconv"

	"github.com/drover-io/drover/state/feature"
)

// Preparation asks a node to pull the images and resolve the secrets of an allocation that is not placed yet, because a
// working allocation has to stop first. A slot has at most one, which the leader deletes once it is not needed. From
// level 6 on.
type Preparation struct {
	ID         string // also the ID of its placeholder allocation; set by the cluster
	Namespace  string
	JobID      string
	JobVersion uint64
	TaskGroup  string
	Index      int
	NodeID     string
	Replaces   string // ID of the allocation that keeps running in the meantime

	Status PreparationStatus `json:",omitzero"` // set by the node

	CreateIndex uint64
	ModifyIndex uint64
}

// PreparationStatus is what a node reports about a Preparation. The zero value means that it is in progress.
type PreparationStatus struct {
	Ready  bool   `json:",omitempty"`
	Error  string `json:",omitempty"` // why the latest attempt failed; the node keeps trying
	Failed bool   `json:",omitempty"` // the error is permanent, or has persisted
	// Download describes the download of an image for as long as it advances. From level 7 on.
	Download string `json:",omitempty"`
}

func preparationTable() tableSpec[Preparation] {
	return tableSpec[Preparation]{
		name: "preparations", backup: backupPlain,
		key:      func(p *Preparation) string { return preparationKey(p.Namespace, p.JobID, p.TaskGroup, p.Index) },
		indexes:  func(p *Preparation) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
		commands: []commandKind{command[ReportPreparations]()},
	}
}

func preparationKey(namespace, job, group string, index int) string {
	return rowKey(namespace, job) + "\x00" + group + "\x00" + strconv.Itoa(index)
}

// Preparations returns the preparations of a job.
func (s *Snapshot) Preparations(j *Job) []*Preparation {
	all := tableOf[Preparation](s)
	if all.count() == 0 {
		return nil
	}
	return slices.Collect(all.prefixed(rowKey(j.Namespace, j.ID) + "\x00"))
}

// PreparationsOn yields the preparations of a node.
func (s *Snapshot) PreparationsOn(nodeID string) iter.Seq[*Preparation] {
	return func(yield func(*Preparation) bool) {
		for p := range tableOf[Preparation](s).all() {
			if p.NodeID == nodeID && !yield(p) {
				return
			}
		}
	}
}

// AllocOn returns an allocation of a node or the placeholder of one of its preparations, or nil.
func (s *Snapshot) AllocOn(nodeID, id string) *Alloc {
	if a := s.Alloc(id); a != nil && a.NodeID == nodeID {
		return a
	}
	for p := range s.PreparationsOn(nodeID) {
		if p.ID == id {
			return s.placeholderOf(p)
		}
	}
	return nil
}

// placeholderOf returns an allocation that defines the same environment variables as the one that is being prepared.
// Its dynamic ports and cores are arbitrary. It returns nil if the version or the node no longer exists.
func (s *Snapshot) placeholderOf(p *Preparation) *Alloc {
	j, n := s.JobVersion(p.Namespace, p.JobID, p.JobVersion), s.Node(p.NodeID)
	if j == nil || n == nil || j.Group(p.TaskGroup) == nil {
		return nil
	}

	g := j.Group(p.TaskGroup)
	resources := g.ResourcesOn(&n.Resources)
	for core := range g.CoreCount() {
		resources.Cores = append(resources.Cores, core)
	}
	var ports []int
	for i := range dynamicPorts(g) {
		ports = append(ports, n.Resources.MinDynamicPort+i)
	}

	return &Alloc{
		ID: p.ID, Index: p.Index, Name: CopyName(j.ID, g.Name, p.Index), Ports: assignPorts(g, n, ports, ""),
		AllocGroup: &AllocGroup{
			Namespace: j.Namespace, JobID: j.ID, JobVersion: j.Version, JobType: j.Type, TaskGroup: g.Name,
			Resources: resources, Singleton: g.Singleton,
		},
		AllocNode:     &AllocNode{NodeID: n.ID, NodeName: n.Name},
		DesiredStatus: DesiredRun, ClientStatus: ClientPending,
		PreviousAllocation: p.Replaces, CreateIndex: p.CreateIndex,
	}
}

// setPreparations applies ApplyPlan.Preparations.
func (t *tx) setPreparations(c *ApplyPlan) {
	all, seed := tableOf[Preparation](t.next), c.Seed
	seed[0]++ // the plan's own seed yields the IDs of its allocations

	for i, p := range c.Preparations {
		switch key := all.key(&p); {
		case p.NodeID != "" && t.next.Job(p.Namespace, p.JobID) != nil:
			p.ID = AllocID(seed, i)
			all.put(t, &p)
			t.changes.preparing = append(t.changes.preparing, p.NodeID)
		case all.get(key) != nil:
			all.remove(t, key)
		}
		t.changes.dirty = true
	}
}

func (t *tx) removePreparations(j *Job) {
	all := tableOf[Preparation](t.next)
	for _, p := range t.next.Preparations(j) {
		all.remove(t, all.key(p))
	}
}

// ReportPreparations stores the status of a node's preparations. It ignores those that the node does not have.
type ReportPreparations struct {
	NodeID string
	Status map[string]PreparationStatus // by ID
	Time   int64
}

func (c ReportPreparations) info() commandInfo {
	level := feature.PrepareFirst
	for _, status := range c.Status {
		level = max(level, needs(feature.PullProgress, status.Download != ""))
	}
	return commandInfo{kind: "ReportPreparations", level: level, at: c.Time}
}

func (c ReportPreparations) apply(t *tx) (any, error) {
	for _, old := range slices.Collect(t.next.PreparationsOn(c.NodeID)) {
		status, reported := c.Status[old.ID]
		if !reported {
			continue
		}

		p := *old
		p.Status = status
		p.Status.Error = truncate(status.Error, maxTextBytes)
		p.Status.Download = truncate(status.Download, maxTextBytes)
		tableOf[Preparation](t.next).put(t, &p)
		t.markJob(rowKey(p.Namespace, p.JobID))
		t.changes.dirty = true
	}
	return Done{Index: t.index}, nil
}

// RestartError returns why a task of the allocation keeps running instead of being restarted, or "".
func (a *Alloc) RestartError() (reason string) {
	a.TaskStates.any(func(t *TaskState) bool {
		reason = t.RestartError
		return reason != ""
	})
	return reason
}

// MustMigrate reports whether a user has stopped the allocation, whether or not its replacement can start.
func (a *Alloc) MustMigrate() bool { return a.Migrate && !a.PrepareFirst }
