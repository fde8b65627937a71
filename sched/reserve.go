package sched

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// A user changes a setting of a database while another job waits for capacity. The database's allocation stops first,
// and its slot keeps the capacity until the successor is placed. Reservations are not stored: reserve_slots.go derives
// them from a job's allocations, the fleet caches them, and reserve_node.go subtracts them from what a node has free.

// slotKey identifies a slot in the cluster.
type slotKey struct {
	jobGroup
	index int
}

func (spec *groupSpec) slotKey(index int) slotKey {
	return slotKey{jobGroup{keyOf(spec.job), spec.group.Name}, index}
}

// slotReservation is the capacity that a slot keeps on one node. It is immutable.
type slotReservation struct {
	slot     slotKey
	nodeID   string
	priority int
	since    int64 // when it was promised, or notPromised; the earliest gets scarce capacity

	next     *groupSpec // the version that the slot gets now; nil if it has an allocation
	fallback *groupSpec // the version that a rollback needs; may be nil
	previous footprint  // what the slot's last allocation had on the node
	holders  []holder   // allocations whose resources count towards the reservation

	tied    bool // the slot is empty, and its data is on the node
	jobWide bool // a deployment renames the job's groups, so all of them may use it

	tentative bool             // it ends with the planning of its job
	before    *slotReservation // what a tentative reservation stands in for; may be nil
}

// holder is an allocation that holds resources.
type holder struct {
	alloc *state.Alloc // nil if the plan places it
	footprint
}

func holderOf(a *state.Alloc) holder { return holder{a, footprintOf(a)} }

// isFor reports whether an index of a group may use the reservation. spec is nil, or index -1, for none in particular.
func (r *slotReservation) isFor(spec *groupSpec, index int) bool {
	if spec == nil {
		return false
	}

	j := spec.job
	if j.OneOff != nil {
		// The slot may be waiting for a before_deploy command, or for a user to repair the data that it has failed on.
		hasFailed := r.tied && r.since == notPromised
		isOwn := r.slot.job == state.JobKey{Namespace: j.Namespace, ID: j.ParentID}
		if isOwn && (j.OneOff.Kind == state.OneOffBefore || hasFailed) {
			return true
		}
	}

	switch {
	case r.slot.job != keyOf(j):
		return false
	case r.jobWide:
		return true
	case r.slot.name != spec.group.Name:
		return false
	case spec.group.Ordered && r.next != nil: // the slot waits for those below it
		return index >= 0 && index <= r.slot.index
	}
	return index == r.slot.index || state.OnEveryNode(j.Type)
}

func compareReservations(a, b *slotReservation) int {
	return cmp.Or(cmp.Compare(b.priority, a.priority), cmp.Compare(a.since, b.since),
		compareKeys(a.slot.job, b.slot.job), strings.Compare(a.slot.name, b.slot.name),
		cmp.Compare(a.slot.index, b.slot.index))
}

// reservationSet indexes reservations. Its slices are never modified, so that copies can share them.
type reservationSet struct {
	byNode map[string][]*slotReservation // ordered by compareReservations
	bySlot map[slotKey][]*slotReservation
}

func (s reservationSet) clone() reservationSet {
	if s.byNode == nil {
		return reservationSet{map[string][]*slotReservation{}, map[slotKey][]*slotReservation{}}
	}
	return reservationSet{maps.Clone(s.byNode), maps.Clone(s.bySlot)}
}

func (s reservationSet) add(r *slotReservation) {
	on := s.byNode[r.nodeID]
	i, _ := slices.BinarySearchFunc(on, r, compareReservations)
	s.byNode[r.nodeID] = slices.Insert(slices.Clip(on), i, r)
	s.bySlot[r.slot] = append(slices.Clip(s.bySlot[r.slot]), r)
}

func (s reservationSet) remove(r *slotReservation) {
	removeFrom(s.byNode, r.nodeID, r)
	removeFrom(s.bySlot, r.slot, r)
}

func removeFrom[K comparable](index map[K][]*slotReservation, key K, r *slotReservation) {
	if index[key] = difference(index[key], []*slotReservation{r}); len(index[key]) == 0 {
		delete(index, key)
	}
}

// jobReservations holds the reservations of a job, and what they depend on besides the job and its allocations.
type jobReservations struct {
	all           []*slotReservation
	readsVolumes  bool
	readsOtherJob bool
}

func (j jobReservations) empty() bool { return len(j.all) == 0 && !j.readsVolumes && !j.readsOtherJob }

// fleetReservations holds the reservations of a snapshot. It is immutable.
type fleetReservations struct {
	reservationSet
	byJob map[state.JobKey]jobReservations
}

func newFleetReservations(snap *state.Snapshot) fleetReservations {
	all := fleetReservations{reservationSet{}.clone(), map[state.JobKey]jobReservations{}}
	for j := range snap.Jobs() {
		if own := reservationsOf(snap, j, nil); !own.empty() {
			all.set(keyOf(j), own)
		}
	}
	return all
}

// set replaces the reservations of a job, in a value that is not published yet.
func (f fleetReservations) set(key state.JobKey, own jobReservations) {
	for _, r := range f.byJob[key].all {
		f.remove(r)
	}
	for _, r := range own.all {
		f.add(r)
	}

	f.byJob[key] = own
	if own.empty() {
		delete(f.byJob, key)
	}
}

// advance returns the reservations of snap, and the IDs of the nodes on which less may be reserved than at the index
// since. changed holds the jobs that have changed in the meantime, and is modified.
func (f fleetReservations) advance(snap *state.Snapshot, since uint64,
	changed map[state.JobKey]bool) (next fleetReservations, nodes map[string]bool) {
	for key, own := range f.byJob {
		if own.readsOtherJob || (own.readsVolumes && snap.VolumesIndex() > since) {
			changed[key] = true
		}
	}

	// A reservation lapses if it no longer fits.
	nodes = map[string]bool{}
	for id := range f.byNode {
		if snap.NodeChangedSince(id, since) {
			nodes[id] = true
		}
	}

	next, cloned := f, false
	for key := range changed {
		old, own := f.byJob[key], reservationsOf(snap, snap.Job(key.Namespace, key.ID), nil)
		if old.empty() && own.empty() {
			continue
		}

		if !cloned {
			next, cloned = fleetReservations{f.clone(), maps.Clone(f.byJob)}, true
		}
		next.set(key, own)
		for _, r := range slices.Concat(old.all, own.all) {
			nodes[r.nodeID] = true
		}
	}
	return next, nodes
}

// reservesFor reports whether a slot of a group has a reservation.
func (f fleetReservations) reservesFor(spec *groupSpec) bool {
	return slices.ContainsFunc(f.byJob[keyOf(spec.job)].all, func(r *slotReservation) bool {
		return r.slot.name == spec.group.Name
	})
}
