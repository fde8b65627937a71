package state

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Node pools that exist in every cluster and cannot be changed.
const (
	NodePoolDefault = "default" // for nodes and jobs that specify no pool
	NodePoolAll     = "all"     // all nodes; valid in jobs but not on nodes
)

// NodePool is a named set of nodes that jobs can target.
type NodePool struct {
	Name                   string
	Description            string                   `json:",omitempty"`
	Meta                   map[string]string        `json:",omitempty"`
	SchedulerConfiguration *NodePoolSchedulerConfig `json:",omitempty"` // nil inherits from the cluster
	CreateIndex            uint64
	ModifyIndex            uint64
}

// NodePoolSchedulerConfig overrides the cluster's SchedulerConfig for the jobs of a pool.
type NodePoolSchedulerConfig struct {
	SchedulerAlgorithm            string `json:",omitempty"` // "" inherits from the cluster
	MemoryOversubscriptionEnabled *bool  `json:",omitempty"` // nil inherits from the cluster
}

func nodePoolTable() tableSpec[NodePool] {
	return tableSpec[NodePool]{
		name: "node-pools", key: func(p *NodePool) string { return p.Name },
		backup:   backupPlain,
		indexes:  func(p *NodePool) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
		commands: []commandKind{command[UpsertNodePool](), command[DeleteNodePool]()},
		topic:    TopicNodePool, payload: func(p *NodePool) EventPayload { return EventPayload{NodePool: p} },
	}
}

// BuiltIn reports whether the pool exists in every cluster and cannot be changed.
func (p *NodePool) BuiltIn() bool { return p.Name == NodePoolDefault || p.Name == NodePoolAll }

// PoolOf returns name, or NodePoolDefault if name is empty.
func PoolOf(name string) string {
	if name == "" {
		return NodePoolDefault
	}
	return name
}

func builtInPool(name string) *NodePool {
	switch name {
	case NodePoolDefault:
		return &NodePool{Name: name, Description: "nodes and jobs that name no pool"}
	case NodePoolAll:
		return &NodePool{Name: name, Description: "every node of the cluster"}
	}
	return nil
}

// NodePool returns the named node pool, which may be built in, or nil.
func (s *Snapshot) NodePool(name string) *NodePool {
	if p := builtInPool(name); p != nil {
		return p
	}
	return tableOf[NodePool](s).get(name)
}

// NodePools yields all node pools, sorted by name.
func (s *Snapshot) NodePools() iter.Seq[*NodePool] {
	all := slices.Collect(tableOf[NodePool](s).all())
	all = append(all, builtInPool(NodePoolAll), builtInPool(NodePoolDefault))
	slices.SortFunc(all, func(a, b *NodePool) int { return strings.Compare(a.Name, b.Name) })
	return slices.Values(all)
}

// KeyNodePools returns the watch key for all node pools. The built-in pools never change.
func KeyNodePools() Key { return KeyTopic(TopicNodePool) }

// NodePoolsIndex returns the Raft index of the last change to a node pool, or of the last restore if that is later.
func (s *Snapshot) NodePoolsIndex() uint64 { return changedAt[NodePool](s) }

// Validate runs the checks that need no cluster state. The error lists one problem per line.
func (p *NodePool) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("name", p.Name)
	if len(p.Description) > maxTextBytes {
		v.errorf("description", "must be at most %d bytes, got %d", maxTextBytes, len(p.Description))
	}
	v.pairs("meta", p.Meta, maxMetaBytes)
	if c := p.SchedulerConfiguration; c != nil && c.SchedulerAlgorithm != "" {
		if err := checkAlgorithm(c.SchedulerAlgorithm); err != nil {
			v.errorf("scheduler_config.scheduler_algorithm", "%v", err)
		}
	}
	return errors.Join(errs...)
}

// UpsertNodePool creates or replaces a node pool. The built-in pools cannot be changed.
type UpsertNodePool struct {
	RequestID string
	Pool      *NodePool // its Raft indexes are ignored
	Time      int64
}

func (c UpsertNodePool) info() commandInfo {
	s := commandInfo{kind: "UpsertNodePool", level: 2, at: c.Time, request: c.RequestID}
	if c.Pool != nil {
		s.object = "node pool " + c.Pool.Name
	}
	return s
}

// DeleteNodePool removes a node pool that no node is in and no job uses.
type DeleteNodePool struct {
	RequestID string
	Name      string
	Time      int64
}

func (c DeleteNodePool) info() commandInfo {
	return commandInfo{kind: "DeleteNodePool", level: 2, at: c.Time, request: c.RequestID,
		object: "node pool " + c.Name}
}

func (c UpsertNodePool) validate() error {
	if c.Pool == nil {
		return fmt.Errorf("write node pool: the request contains no pool: %w", ErrInvalid)
	}
	if err := c.Pool.Validate(); err != nil {
		return fmt.Errorf("write node pool %q: %w: %w", truncate(c.Pool.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c UpsertNodePool) apply(t *tx) (any, error) {
	if c.Pool == nil {
		return nil, fmt.Errorf("write node pool: the request contains no pool: %w", ErrInvalid)
	}
	name := truncate(c.Pool.Name, maxNameBytes)
	if err := checkName(c.Pool.Name); err != nil {
		return nil, fmt.Errorf("write node pool %q: %w: %w", name, err, ErrInvalid)
	}
	if c.Pool.BuiltIn() {
		return nil, fmt.Errorf("write node pool %q: a built-in pool cannot be changed: %w", name, ErrConflict)
	}
	return upsert(t, c.Pool)
}

func (c DeleteNodePool) apply(t *tx) (any, error) {
	name := truncate(c.Name, maxNameBytes)
	p := t.next.NodePool(c.Name)
	switch {
	case p == nil:
		return nil, fmt.Errorf("delete node pool %q: %w", name, ErrNotFound)
	case p.BuiltIn():
		return nil, fmt.Errorf("delete node pool %q: a built-in pool cannot be deleted: %w", name, ErrConflict)
	}
	for n := range t.next.PresentNodes() {
		if n.NodePool == c.Name {
			return nil, fmt.Errorf("delete node pool %q: node %s (%s) is in the pool; move the node to another pool, "+
				"or remove it with `drover node remove`: %w",
				name, n.Name, n.ID, ErrConflict)
		}
	}
	for j := range t.next.Jobs() {
		if j.NodePool == c.Name && t.next.JobStatus(j) != JobStatusDead {
			return nil, fmt.Errorf("delete node pool %q: %w uses the pool; stop the job or move it to another pool: %w",
				name, mentionJobs(JobKey{j.Namespace, j.ID}), ErrConflict)
		}
	}
	tableOf[NodePool](t.next).remove(t, c.Name)
	return Done{Index: t.index}, nil
}

// ensurePool creates a node pool if it does not exist. A node's configuration decides which pool it belongs to.
func (t *tx) ensurePool(name string) {
	if name == "" || t.next.meta.Level < 2 || t.next.NodePool(name) != nil {
		return
	}
	tableOf[NodePool](t.next).put(t, &NodePool{Name: name})
}

// adoptPools creates the pools that nodes and jobs referred to at level 1, which had no pool table.
func (t *tx) adoptPools() {
	for n := range t.next.Nodes() {
		t.ensurePool(n.NodePool)
	}
	for j := range t.next.Jobs() {
		t.ensurePool(j.NodePool)
	}
}

// checkPool rejects a job whose pool does not exist. The name is most likely a typo, and the job would never be placed.
func (t *tx) checkPool(j *Job) error {
	if t.next.meta.Level < 2 || t.next.NodePool(PoolOf(j.NodePool)) != nil {
		return nil
	}
	return fmt.Errorf("register job %q: node pool %q does not exist; create it, or correct node_pool: %w",
		j.ID, truncate(j.NodePool, maxNameBytes), ErrInvalid)
}
