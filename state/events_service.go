package state

import (
	"cmp"
	"reflect"
)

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
