package state

import "sync"

// Key names something that can be watched: a table, a row, one node's allocations. Make one with the Key functions.
type Key struct {
	kind  keyKind
	topic string // of a table or a row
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

// KeyTopic changes with every row of the table of a topic.
func KeyTopic(topic string) Key { return Key{kind: keyTable, topic: topic} }

func keyOf(topic, key string) Key { return Key{kind: keyRow, topic: topic, name: key} }

// KeyIndex changes with every entry, also with those that change nothing.
func KeyIndex() Key { return Key{kind: keyIndex} }

// KeyAll changes with every row, and when an allocation of a plan is dropped.
func KeyAll() Key { return Key{kind: keyAll} }

// KeyMeta changes with everything that the cluster knows of itself but its time: leader, level, generation, evictions,
// the scheduler's configuration.
func KeyMeta() Key { return KeyTopic(TopicCluster) }

// KeyJobs changes with every job.
func KeyJobs() Key { return KeyTopic(TopicJob) }

// KeyJob changes with one job's row.
func KeyJob(namespace, id string) Key { return keyOf(TopicJob, rowKey(namespace, id)) }

// KeyNodes changes with every node.
func KeyNodes() Key { return KeyTopic(TopicNode) }

// KeyNode changes with one node's row.
func KeyNode(id string) Key { return keyOf(TopicNode, id) }

// KeyAllocs changes with every allocation.
func KeyAllocs() Key { return KeyTopic(TopicAllocation) }

// KeyAlloc changes with one allocation.
func KeyAlloc(id string) Key { return keyOf(TopicAllocation, id) }

// KeyNodeAllocs changes with every allocation of one node.
func KeyNodeAllocs(nodeID string) Key { return Key{kind: keyNodeAllocs, name: nodeID} }

// KeyNodeOrders changes when a node is to be told something about its allocations: one more is to run there, or one no
// longer. What the node itself says does not change it.
func KeyNodeOrders(nodeID string) Key { return Key{kind: keyNodeOrders, name: nodeID} }

// KeyJobAllocs changes with every allocation of one job.
func KeyJobAllocs(namespace, id string) Key {
	return Key{kind: keyJobAllocs, name: rowKey(namespace, id)}
}

// KeyKeyring changes with the keys by which agents know each other, and when a member is removed.
func KeyKeyring() Key { return Key{kind: keyKeyring} }

// Watch fires once, at the first commit after Store.Watch that changes one of its keys. To miss nothing, watch first,
// then load the snapshot, then wait.
type Watch struct {
	c    chan struct{}
	keys []Key
	from *watchers
}

// C is closed when the watch fires.
func (w *Watch) C() <-chan struct{} { return w.c }

// Stop forgets the watch. It need not be called after the watch has fired; calling it again does nothing.
func (w *Watch) Stop() {
	w.from.mu.Lock()
	defer w.from.mu.Unlock()
	w.from.forget(w)
}

// watchers holds the watches by key, so that a commit looks only at those whose key changed and idle ones cost nothing.
type watchers struct {
	mu    sync.Mutex
	byKey map[Key]map[*Watch]struct{}
}

// Watch waits for the next change of any of keys.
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

func (ws *watchers) forget(w *Watch) {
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
		ws.forget(w)
	}
}

// changes is what one transaction changed.
type changes struct {
	dirty  bool // a dropped allocation made a job dirty
	keys   bool // the keyring
	rows   []rowName
	allocs []*Alloc
	orders func(nodeID string) bool // reports whether the node's Orders changed; asked about nodes of allocs only
}

func (c *changes) any() bool { return c.dirty || c.count() > 0 }

// count is how many rows changed: each counts as often as it changed.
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
