package state

import "sync"

// Key identifies something to watch, such as a table, a row or a node's allocations. Create one with the Key functions.
type Key struct {
	kind  keyKind
	topic string // set for a table or a row
	name  string // key of a row, a node or a job
}

type keyKind uint8

const (
	keyIndex keyKind = iota
	keyAll
	keyTable
	keyRow
	keyNodeAllocs
	keyNodeOrders
	keyJobAllocs
	keyKeyring
)

// KeyTopic returns the watch key for all rows of a topic.
func KeyTopic(topic string) Key { return Key{kind: keyTable, topic: topic} }

func keyOf(topic, key string) Key { return Key{kind: keyRow, topic: topic, name: key} }

// KeyIndex returns a watch key that fires on every entry, even one that changes nothing.
func KeyIndex() Key { return Key{kind: keyIndex} }

// KeyAll returns a watch key that fires when any row changes or a plan entry is dropped.
func KeyAll() Key { return Key{kind: keyAll} }

// KeyMeta returns the watch key for the cluster metadata, such as the leader, feature level, generation and scheduler
// configuration. It does not fire when only cluster time changes.
func KeyMeta() Key { return KeyTopic(TopicCluster) }

// KeyJobs returns the watch key for all jobs.
func KeyJobs() Key { return KeyTopic(TopicJob) }

// KeyJob returns the watch key for one job.
func KeyJob(namespace, id string) Key { return keyOf(TopicJob, rowKey(namespace, id)) }

// KeyNodes returns the watch key for all nodes.
func KeyNodes() Key { return KeyTopic(TopicNode) }

// KeyNode returns the watch key for one node.
func KeyNode(id string) Key { return keyOf(TopicNode, id) }

// KeyAllocs returns the watch key for all allocations.
func KeyAllocs() Key { return KeyTopic(TopicAllocation) }

// KeyAlloc returns the watch key for one allocation.
func KeyAlloc(id string) Key { return keyOf(TopicAllocation, id) }

// KeyNodeAllocs returns the watch key for the allocations of one node.
func KeyNodeAllocs(nodeID string) Key { return Key{kind: keyNodeAllocs, name: nodeID} }

// KeyNodeOrders returns the watch key for a node's assignments. It fires when an allocation is added, stopped or
// updated in place, but not on the node's own reports.
func KeyNodeOrders(nodeID string) Key { return Key{kind: keyNodeOrders, name: nodeID} }

// KeyJobAllocs returns the watch key for the allocations of one job.
func KeyJobAllocs(namespace, id string) Key {
	return Key{kind: keyJobAllocs, name: rowKey(namespace, id)}
}

// KeyKeyring returns the watch key for the cluster's keyring. It also fires when a member is removed.
func KeyKeyring() Key { return Key{kind: keyKeyring} }

// Watch fires once, at the first commit after Store.Watch that changes one of its keys. To avoid missing a change,
// create the watch, then load the snapshot, then wait.
type Watch struct {
	c    chan struct{}
	keys []Key
	from *watchers
}

// C returns a channel that is closed when the watch fires.
func (w *Watch) C() <-chan struct{} { return w.c }

// Stop cancels the watch. It is idempotent, and is not needed after the watch has fired.
func (w *Watch) Stop() {
	w.from.mu.Lock()
	defer w.from.mu.Unlock()
	w.from.remove(w)
}

// watchers indexes watches by key, so that a commit visits only the watches of the keys that it changed.
type watchers struct {
	mu    sync.Mutex
	byKey map[Key]map[*Watch]struct{}
}

// Watch returns a watch that fires at the next change to any of keys.
func (s *Store) Watch(keys ...Key) *Watch {
	w := &Watch{c: make(chan struct{}), keys: keys, from: &s.watches}
	s.watches.mu.Lock()
	defer s.watches.mu.Unlock()
	for _, k := range keys {
		if s.watches.byKey[k] == nil {
			s.watches.byKey[k] = map[*Watch]struct{}{}
		}
		s.watches.byKey[k][w] = struct{}{}
	}
	return w
}

func (ws *watchers) remove(w *Watch) {
	for _, k := range w.keys {
		delete(ws.byKey[k], w)
		if len(ws.byKey[k]) == 0 {
			delete(ws.byKey, k)
		}
	}
}

func (ws *watchers) fire(k Key) {
	for w := range ws.byKey[k] {
		close(w.c)
		ws.remove(w)
	}
}

// changes records what one transaction changed.
type changes struct {
	dirty  bool // a job needs reconciling although no watched row changed
	keys   bool // the keyring changed
	rows   []rowRef
	allocs []*Alloc
	orders func(nodeID string) bool // reports whether a node's Orders changed; called only for the nodes in allocs

	preparing []string // nodes that were given a Preparation
}

func (c *changes) any() bool { return c.dirty || c.count() > 0 }

// count returns the number of row changes. A row that changed twice counts twice.
func (c *changes) count() int { return len(c.rows) + len(c.allocs) }

func (ws *watchers) wake(c *changes) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.fire(KeyIndex())
	if c.keys {
		ws.fire(KeyKeyring())
	}
	if len(ws.byKey) == 0 || !c.any() {
		return
	}
	ws.fire(KeyAll())
	for _, row := range c.rows {
		ws.fire(KeyTopic(row.topic))
		ws.fire(keyOf(row.topic, row.key))
	}
	for _, id := range c.preparing {
		ws.fire(KeyNodeOrders(id))
	}
	if len(c.allocs) > 0 {
		ws.fire(KeyAllocs())
	}
	for _, a := range c.allocs {
		ws.fire(KeyAlloc(a.ID))
		ws.fire(KeyNodeAllocs(a.NodeID))
		ws.fire(KeyJobAllocs(a.Namespace, a.JobID))
		if k := KeyNodeOrders(a.NodeID); len(ws.byKey[k]) > 0 && c.orders(a.NodeID) {
			ws.fire(k)
		}
	}
}

func (ws *watchers) wakeAll() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for k := range ws.byKey {
		ws.fire(k)
	}
}
