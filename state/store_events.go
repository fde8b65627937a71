package state

import (
	"cmp"
	"reflect"
	"slices"
)

// Topics of events: which table a row is of. Each row of a topic is one event per entry that changed it. Those of a
// service are of no table: see eventBuilder.services.
const (
	TopicAllocation = "Allocation"
	TopicCluster    = "Cluster"
	TopicImage      = "Image"
	TopicJob        = "Job"
	TopicNode       = "Node"
	TopicNodePool   = "NodePool"
	TopicService    = "Service"
	TopicVolume     = "Volume"
)

// Types of events: what happened to the row.
const (
	EventJobRegistered      = "JobRegistered"   // new, a new version, or started again
	EventJobUpdated         = "JobUpdated"      // the leader's word on it: blocked, or no longer
	EventJobDeregistered    = "JobDeregistered" // stopped by a user
	EventJobRemoved         = "JobRemoved"      // purged or collected; the payload is what it was
	EventNodeRegistration   = "NodeRegistration"
	EventNodeStatus         = "NodeStatus"
	EventNodeEligibility    = "NodeEligibility"
	EventNodeDrain          = "NodeDrain"          // began or ended
	EventNodeDeregistration = "NodeDeregistration" // the payload is what it was
	EventAllocCreated       = "AllocationCreated"
	EventAllocUpdated       = "AllocationUpdated" // what its node says of it, or whether its node can say anything
	EventAllocDesired       = "AllocationUpdateDesiredStatus"
	EventAllocRemoved       = "AllocationRemoved" // collected; the payload is what it was
	EventNodePoolUpserted   = "NodePoolUpserted"
	EventNodePoolDeleted    = "NodePoolDeleted" // the payload is what it was
	EventImageUpserted      = "ImageUpserted"   // imported, named, or held by another set of nodes
	EventImageRemoved       = "ImageRemoved"    // the payload is what it was
	// an allocation serves from now on, or otherwise than before
	EventServiceRegistration   = "ServiceRegistration"
	EventServiceDeregistration = "ServiceDeregistration" // it serves no more; the payload is what it was
	EventVolumeUpserted        = "VolumeUpserted"        // made, being copied, or moved
	EventVolumeDeleted         = "VolumeDeleted"         // the payload is what it was
	EventClusterLeader         = "LeaderElected"
	EventClusterUpdated        = "ClusterUpdated" // its level, its restore generation, the eviction guard
)

const (
	maxEvents         = 10_000 // that a server keeps
	maxBatchesPerRead = 256
)

// Event is one row that one entry changed, as the entry left it.
type Event struct {
	Topic      string
	Type       string
	Key        string   // the row's ID or name
	Namespace  string   // "" for rows that have none
	FilterKeys []string // other names by which a topic may be narrowed: an allocation's job and node, a node's name
	Index      uint64   // Raft index of the entry
	Payload    EventPayload
}

// EventBatch is every event of one entry. A batch is never divided: whoever has read one has seen all that the entry
// changed.
type EventBatch struct {
	Index  uint64
	Time   int64 // cluster time of the entry, nanoseconds since the Unix epoch
	Events []Event
}

// rowName names a row of a table that has a topic.
type rowName struct{ topic, key string }

// events is what a command changed, table by table: rows in the order of their first change, each once.
func (done *step) events() []Event {
	c := &done.changes
	b := eventBuilder{prev: done.prev, next: done.next, seen: map[rowName]bool{}, events: make([]Event, 0, c.count())}
	for i, t := range done.next.tables {
		for _, row := range c.rows {
			if row.topic == t.about().topic {
				t.tell(&b, done.prev.tables[i], row.key)
			}
		}
	}
	for _, a := range c.allocs {
		b.alloc(a.ID)
	}
	for _, row := range c.rows {
		if row.topic == TopicNode {
			b.shown(row.key)
		}
	}
	return b.events
}

type eventBuilder struct {
	prev, next *Snapshot
	seen       map[rowName]bool
	events     []Event
	offered    map[*AllocGroup]offered
}

func (b *eventBuilder) add(e Event) {
	e.Index = b.next.index
	b.events = append(b.events, e)
}

// first is false for a row that has an event of this entry already.
func (b *eventBuilder) first(row rowName) bool {
	again := b.seen[row]
	b.seen[row] = true
	return !again
}

func (b *eventBuilder) alloc(id string) {
	was, is := b.prev.Alloc(id), b.next.Alloc(id)
	if was == is || !b.first(rowName{TopicAllocation, id}) {
		return
	}
	verb := EventAllocUpdated
	row := is
	s := b.next
	switch {
	case is == nil:
		verb = EventAllocRemoved
		row = was
		s = b.prev
	case was == nil:
		verb = EventAllocCreated
	case was.DesiredStatus != is.DesiredStatus:
		verb = EventAllocDesired
	}
	b.addAlloc(verb, s.asShown(row))
	b.services(was, is)
}

func (b *eventBuilder) addAlloc(verb string, a *Alloc) {
	b.add(Event{
		Topic: TopicAllocation, Type: verb, Key: a.ID, Namespace: a.Namespace, FilterKeys: []string{a.JobID, a.NodeID},
		Payload: EventPayload{Allocation: a},
	})
}

// shown tells of allocations that became lost, unknown, or what they were, because their node's status changed, and of
// what they serve with the node as it is now.
func (b *eventBuilder) shown(nodeID string) {
	for a := range b.next.AllocsByNode(nodeID) {
		b.services(b.prev.Alloc(a.ID), a)
	}
	was, is := b.prev.Node(nodeID), b.next.Node(nodeID)
	if was != nil && is != nil && was.Status == is.Status {
		return
	}
	for a := range b.next.AllocsByNode(nodeID) {
		old := b.prev.Alloc(a.ID)
		if old != nil && b.prev.ClientStatus(old) != b.next.ClientStatus(a) && b.first(rowName{TopicAllocation, a.ID}) {
			b.addAlloc(EventAllocUpdated, b.next.asShown(a))
		}
	}
}

// asShown is an allocation's row with its status derived.
func (s *Snapshot) asShown(a *Alloc) *Alloc {
	status := s.ClientStatus(a)
	if status == a.ClientStatus {
		return a
	}
	c := *a
	c.ClientStatus = status
	return &c
}

// Is reports whether the event's row has this name.
func (e *Event) Is(key string) bool { return e.Key == key || slices.Contains(e.FilterKeys, key) }

// services tells of what an allocation serves from now on, or at another place or with other tags, and of what it does
// not any more. Like endpoints, registrations are no rows: they follow from those of the allocation, its job and its
// node.
func (b *eventBuilder) services(before, after *Alloc) {
	was := b.served(b.prev, before)
	is := b.served(b.next, after)
	if len(was) == 0 && len(is) == 0 || !b.first(rowName{TopicService, cmp.Or(after, before).ID}) {
		return
	}
	left := map[string]*ServiceRegistration{}
	for i := range was {
		left[was[i].ID] = &was[i]
	}
	for i := range is {
		old := left[is[i].ID]
		delete(left, is[i].ID)
		if old != nil {
			same := is[i]
			same.ModifyIndex = old.ModifyIndex
			if reflect.DeepEqual(same, *old) {
				continue
			}
		}
		b.addService(EventServiceRegistration, &is[i])
	}
	for i := range was {
		if left[was[i].ID] != nil {
			b.addService(EventServiceDeregistration, &was[i])
		}
	}
}

func (b *eventBuilder) addService(verb string, r *ServiceRegistration) {
	b.add(Event{
		Topic: TopicService, Type: verb, Key: r.ID, Namespace: r.Namespace,
		FilterKeys: []string{r.JobID, r.ServiceName}, Payload: EventPayload{Service: r},
	})
}

// served are the services that an allocation serves in a snapshot.
func (b *eventBuilder) served(s *Snapshot, a *Alloc) (out []ServiceRegistration) {
	if a == nil || a.ClientStatus != ClientRunning {
		return nil
	}
	of, known := b.offered[a.AllocGroup]
	if !known {
		if b.offered == nil {
			b.offered = map[*AllocGroup]offered{}
		}
		of = s.offeredBy(a)
		b.offered[a.AllocGroup] = of
	}
	if len(of.services) == 0 {
		return nil
	}
	for _, o := range s.offers(a, of) {
		if o.Why == "" {
			out = append(out, s.Registration(&o))
		}
	}
	return out
}
