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
	NodePoolDefault = "default" // of nodes and jobs that name none
	NodePoolAll     = "all"     // every node; jobs may name it, nodes may not
)

// NodePool is a set of nodes that jobs name.
type NodePool struct {
	Name                   string
	Description            string                   `json:",omitempty"`
	Meta                   map[string]string        `json:",omitempty"`
	SchedulerConfiguration *NodePoolSchedulerConfig `json:",omitempty"` // nil: the cluster's
	CreateIndex            uint64
	ModifyIndex            uint64
}

// NodePoolSchedulerConfig is what a pool's jobs are placed by instead of the cluster's SchedulerConfig.
type NodePoolSchedulerConfig struct {
	SchedulerAlgorithm            string `json:",omitempty"` // "": the cluster's
	MemoryOversubscriptionEnabled *bool  `json:",omitempty"` // nil: the cluster's
}

func nodePoolTable() kind[NodePool] {
	return kind[NodePool]{
		name: "node-pools", key: func(p *NodePool) string { return p.Name },
		indexes:  func(p *NodePool) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
		commands: []commandKind{command[UpsertNodePool](), command[DeleteNodePool]()},
		topic:    TopicNodePool, payload: func(p *NodePool) EventPayload { return EventPayload{NodePool: p} },
	}
}

// BuiltIn reports whether the pool exists in every cluster and cannot be changed.
func (p *NodePool) BuiltIn() bool { return p.Name == NodePoolDefault || p.Name == NodePoolAll }

// PoolOf is the node pool that a job's or a node's name of it means.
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

// NodePool returns a node pool, also a built-in one.
func (s *Snapshot) NodePool(name string) *NodePool {
	if p := builtInPool(name); p != nil {
		return p
	}
	return tableOf[NodePool](s).get(name)
}

// NodePools yields every node pool in order of its name.
func (s *Snapshot) NodePools() iter.Seq[*NodePool] {
	all := slices.Collect(tableOf[NodePool](s).all())
	all = append(all, builtInPool(NodePoolAll), builtInPool(NodePoolDefault))
	slices.SortFunc(all, func(a, b *NodePool) int { return strings.Compare(a.Name, b.Name) })
	return slices.Values(all)
}

// KeyNodePools changes with every node pool. The built-in ones never change.
func KeyNodePools() Key { return KeyTopic(TopicNodePool) }

// KeyNodePool changes with one node pool.
func KeyNodePool(name string) Key { return keyOf(TopicNodePool, name) }

// NodePoolsIndex is the Raft index at which a node pool last came, changed or went, or a later one: that of the last
// restore.
func (s *Snapshot) NodePoolsIndex() uint64 { return changedAt[NodePool](s) }

// Validate checks everything about a node pool that can be said without a cluster. The error joins one problem per
// line.
func (p *NodePool) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("name", p.Name)
	if len(p.Description) > maxTextBytes {
		v.refuse("description", "must be at most %d bytes, is %d", maxTextBytes, len(p.Description))
	}
	v.pairs("meta", p.Meta, maxMetaBytes)
	if c := p.SchedulerConfiguration; c != nil && c.SchedulerAlgorithm != "" {
		if err := checkAlgorithm(c.SchedulerAlgorithm); err != nil {
			v.refuse("scheduler_config.scheduler_algorithm", "%v", err)
		}
	}
	return errors.Join(errs...)
}

// UpsertNodePool creates a node pool, or replaces one. The built-in ones cannot be changed.
type UpsertNodePool struct {
	RequestID string
	Pool      *NodePool // its indexes are the cluster's and are not taken from it
	Time      int64
}

func (c UpsertNodePool) stamp() stamp {
	s := stamp{kind: "UpsertNodePool", level: 2, at: c.Time, request: c.RequestID}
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

func (c DeleteNodePool) stamp() stamp {
	return stamp{kind: "DeleteNodePool", level: 2, at: c.Time, request: c.RequestID, object: "node pool " + c.Name}
}

func (c UpsertNodePool) validate() error {
	if c.Pool == nil {
		return fmt.Errorf("write a node pool: there is none: %w", ErrInvalid)
	}
	if err := c.Pool.Validate(); err != nil {
		return fmt.Errorf("write node pool %q: %w: %w", truncate(c.Pool.Name, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c UpsertNodePool) apply(t *tx) (any, error) {
	if c.Pool == nil {
		return nil, fmt.Errorf("write a node pool: there is none: %w", ErrInvalid)
	}
	name := truncate(c.Pool.Name, maxNameBytes)
	if err := checkName(c.Pool.Name); err != nil {
		return nil, fmt.Errorf("write node pool %q: %w: %w", name, err, ErrInvalid)
	}
	if c.Pool.BuiltIn() {
		return nil, fmt.Errorf("write node pool %q: it is built in and cannot be changed: %w", name, ErrConflict)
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
		return nil, fmt.Errorf("delete node pool %q: it is built in: %w", name, ErrConflict)
	}
	for n := range t.next.PresentNodes() {
		if n.NodePool == c.Name {
			return nil, fmt.Errorf("delete node pool %q: node %s (%s) is in it; "+
				"give it another pool, or wait until it is collected: %w",
				name, n.Name, n.ID, ErrConflict)
		}
	}
	for j := range t.next.Jobs() {
		if j.NodePool == c.Name && t.next.JobStatus(j) != JobStatusDead {
			return nil, fmt.Errorf("delete node pool %q: %w uses it; stop it or give it another pool: %w",
				name, mentionJobs(JobKey{j.Namespace, j.ID}), ErrConflict)
		}
	}
	tableOf[NodePool](t.next).remove(t, c.Name)
	return Done{Index: t.index}, nil
}

// wantPool creates the pool that a node belongs to when nobody has: the machine's own configuration decides where it
// belongs.
func (t *tx) wantPool(name string) {
	if name == "" || t.next.meta.Level < 2 || t.next.NodePool(name) != nil {
		return
	}
	tableOf[NodePool](t.next).put(t, &NodePool{Name: name})
}

// adoptPools creates the pools that nodes and jobs of a level-1 cluster named without there being any.
func (t *tx) adoptPools() {
	for n := range t.next.Nodes() {
		t.wantPool(n.NodePool)
	}
	for j := range t.next.Jobs() {
		t.wantPool(j.NodePool)
	}
}

// checkPool refuses a job in a pool that does not exist: it would wait for ever for a node, most likely because of a
// typing error.
func (t *tx) checkPool(j *Job) error {
	if t.next.meta.Level < 2 || t.next.NodePool(PoolOf(j.NodePool)) != nil {
		return nil
	}
	return fmt.Errorf("register job %q: node pool %q does not exist; create it, or correct node_pool: %w",
		j.ID, truncate(j.NodePool, maxNameBytes), ErrInvalid)
}
