package state

import (
	"cmp"
	"reflect"
	"slices"
)

// Event topics, which name the table of the changed row. An entry produces one event for each row that it changes.
// Service events have no table, see eventBuilder.serviceEvents.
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

// Event types.
const (
	EventJobRegistered      = "JobRegistered"   // created, updated to a new version, or restarted
	EventJobUpdated         = "JobUpdated"      // the leader marked it as blocked or unblocked
	EventJobDeregistered    = "JobDeregistered" // stopped by a user
	EventJobRemoved         = "JobRemoved"      // purged or garbage collected; the payload is the last state
	EventNodeRegistration   = "NodeRegistration"
	EventNodeStatus         = "NodeStatus"
	EventNodeEligibility    = "NodeEligibility"
	EventNodeDrain          = "NodeDrain"          // a drain started or finished
	EventNodeDeregistration = "NodeDeregistration" // the payload is the last state
	EventAllocCreated       = "AllocationCreated"
	EventAllocUpdated       = "AllocationUpdated" // its reported state or its node's status changed
	EventAllocDesired       = "AllocationUpdateDesiredStatus"
	EventAllocRemoved       = "AllocationRemoved" // garbage collected; the payload is the last state
	EventNodePoolUpserted   = "NodePoolUpserted"
	EventNodePoolDeleted    = "NodePoolDeleted" // the payload is the last state
	EventImageUpserted      = "ImageUpserted"   // imported, tagged, or now on other nodes
	EventImageRemoved       = "ImageRemoved"    // the payload is the last state
	// EventServiceRegistration reports a new or changed service instance.
	EventServiceRegistration   = "ServiceRegistration"
	EventServiceDeregistration = "ServiceDeregistration" // the payload is the last state
	EventVolumeUpserted        = "VolumeUpserted"        // created, being copied, or moved
	EventVolumeDeleted         = "VolumeDeleted"         // the payload is the last state
	EventVolumeMoved           = "VolumeMoved"           // a pool volume has another primary node, and lost nothing
	EventVolumeFailover        = "VolumeFailover"        // a replica became the primary, see PoolVolume.LastFailover
	EventClusterLeader         = "LeaderElected"
	EventClusterUpdated        = "ClusterUpdated" // feature level, restore generation or eviction guard
)

const (
	maxEvents         = 10_000   // buffered per server
	maxEventJobBytes  = 64 << 20 // memory of the job versions that those events keep alive
	maxBatchesPerRead = 256
)

// Event describes a row that an entry changed, in its state after the entry.
type Event struct {
	Topic      string
	Type       string
	Key        string   // the row's ID or name
	Namespace  string   // "" for rows that have none
	FilterKeys []string // additional filter keys, such as an allocation's job and node
	Index      uint64   // Raft index of the entry
	Payload    EventPayload
}

// EventBatch holds all events of one entry. A batch is never split, so a reader sees each entry's changes atomically.
type EventBatch struct {
	Index  uint64
	Time   int64 // cluster time of the entry, nanoseconds since the Unix epoch
	Events []Event
}

// rowRef identifies a row in a table that has a topic.
type rowRef struct{ topic, key string }

// events returns the events of a command, grouped by table. Each row appears once, in the order of its first change.
func (step *applyStep) events() []Event {
	c := &step.changes
	b := eventBuilder{
		prev: step.prev, next: step.next, seen: make(map[rowRef]bool, c.count()), events: make([]Event, 0, c.count()),
	}
	for i, t := range tableInfos() {
		for _, row := range c.rows {
			if row.topic == t.topic {
				step.next.tables[i].addEvent(&b, step.prev.tables[i], row.key)
			}
		}
	}
	for _, a := range c.allocs {
		b.allocEvents(a.ID)
	}
	for _, row := range c.rows {
		if row.topic == TopicNode {
			b.nodeAllocEvents(row.key)
		}
	}
	return b.events
}

type eventBuilder struct {
	prev, next *Snapshot
	seen       map[rowRef]bool
	events     []Event
	offered    map[*AllocGroup]groupServices
}

func (b *eventBuilder) add(e Event) {
	e.Index = b.next.index
	b.events = append(b.events, e)
}

// firstEvent marks a row as seen and reports whether it had no event yet.
func (b *eventBuilder) firstEvent(row rowRef) bool {
	seen := b.seen[row]
	b.seen[row] = true
	return !seen
}

func (b *eventBuilder) allocEvents(id string) {
	before, after := b.prev.Alloc(id), b.next.Alloc(id)
	if before == after || !b.firstEvent(rowRef{TopicAllocation, id}) {
		return
	}
	eventType := EventAllocUpdated
	row := after
	s := b.next
	switch {
	case after == nil:
		eventType = EventAllocRemoved
		row = before
		s = b.prev
	case before == nil:
		eventType = EventAllocCreated
	case before.DesiredStatus != after.DesiredStatus:
		eventType = EventAllocDesired
	}
	b.addAlloc(eventType, s.withDerivedStatus(row))
	b.serviceEvents(before, after)
}

func (b *eventBuilder) addAlloc(eventType string, a *Alloc) {
	b.add(Event{
		Topic: TopicAllocation, Type: eventType, Key: a.ID, Namespace: a.Namespace, FilterKeys: []string{a.JobID,
			a.NodeID},
		Payload: EventPayload{Allocation: a},
	})
}

// nodeAllocEvents adds the events that a node's change causes for its allocations: changes to their services and to
// their derived status, such as lost or unknown.
func (b *eventBuilder) nodeAllocEvents(nodeID string) {
	for a := range b.next.AllocsByNode(nodeID) {
		b.serviceEvents(b.prev.Alloc(a.ID), a)
	}
	before, after := b.prev.Node(nodeID), b.next.Node(nodeID)
	if before != nil && after != nil && before.Status == after.Status {
		return
	}
	for a := range b.next.AllocsByNode(nodeID) {
		old := b.prev.Alloc(a.ID)
		if old != nil && b.prev.ClientStatus(old) != b.next.ClientStatus(a) &&
			b.firstEvent(rowRef{TopicAllocation, a.ID}) {
			b.addAlloc(EventAllocUpdated, b.next.withDerivedStatus(a))
		}
	}
}

// withDerivedStatus returns the allocation with its status set to Snapshot.ClientStatus.
func (s *Snapshot) withDerivedStatus(a *Alloc) *Alloc {
	status := s.ClientStatus(a)
	if status == a.ClientStatus {
		return a
	}
	c := *a
	c.ClientStatus = status
	return &c
}

// Is reports whether key matches the event's Key or one of its FilterKeys.
func (e *Event) Is(key string) bool { return e.Key == key || slices.Contains(e.FilterKeys, key) }

// serviceEvents adds events for the service registrations that an allocation gained, changed or lost. Registrations are
// not stored; they are derived from the allocation, its job and its node.
func (b *eventBuilder) serviceEvents(before, after *Alloc) {
	oldRegs := b.registrations(b.prev, before)
	newRegs := b.registrations(b.next, after)
	if len(oldRegs) == 0 && len(newRegs) == 0 || !b.firstEvent(rowRef{TopicService, cmp.Or(after, before).ID}) {
		return
	}
	remaining := map[string]*ServiceRegistration{}
	for i := range oldRegs {
		remaining[oldRegs[i].ID] = &oldRegs[i]
	}
	for i := range newRegs {
		old := remaining[newRegs[i].ID]
		delete(remaining, newRegs[i].ID)
		if old != nil {
			same := newRegs[i]
			same.ModifyIndex = old.ModifyIndex
			if reflect.DeepEqual(same, *old) {
				continue
			}
		}
		b.addService(EventServiceRegistration, &newRegs[i])
	}
	for i := range oldRegs {
		if remaining[oldRegs[i].ID] != nil {
			b.addService(EventServiceDeregistration, &oldRegs[i])
		}
	}
}

func (b *eventBuilder) addService(eventType string, r *ServiceRegistration) {
	b.add(Event{
		Topic: TopicService, Type: eventType, Key: r.ID, Namespace: r.Namespace,
		FilterKeys: []string{r.JobID, r.ServiceName}, Payload: EventPayload{Service: r},
	})
}

// registrations returns the services for which an allocation is ready in a snapshot.
func (b *eventBuilder) registrations(s *Snapshot, a *Alloc) (out []ServiceRegistration) {
	if a == nil || a.ClientStatus != ClientRunning {
		return nil
	}
	offer, known := b.offered[a.AllocGroup]
	if !known {
		if b.offered == nil {
			b.offered = map[*AllocGroup]groupServices{}
		}
		offer = s.servicesOf(a)
		b.offered[a.AllocGroup] = offer
	}
	if len(offer.services) == 0 {
		return nil
	}
	for _, o := range s.offers(a, offer) {
		if o.Why == "" {
			out = append(out, s.Registration(&o))
		}
	}
	return out
}
