package liveness

import (
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

const (
	// FencingInterval is the longest time between two calls of Table.Expire.
	FencingInterval = time.Second
	// maxStall is how much time may pass between those calls before the leader counts as having been stalled.
	maxStall = 4 * FencingInterval
	// maxFenced limits the allocations in one command.
	maxFenced = 5000
)

// SingletonLeases tracks the leases of singletons on the leader, and decides when to fence their allocations. It reads
// no clock, and is safe for concurrent use.
//
// Renewals are kept in memory, for one term. A new leader counts every lease from the start of its term, which is later
// than any renewal that a quorum confirmed for an earlier leader.
type SingletonLeases struct {
	mu      sync.Mutex
	checked time.Time            // of the last call of Expire
	renewed map[string]time.Time // by allocation ID
	expired map[string]bool      // allocations that are being fenced

	generation uint64    // the newest restore generation seen
	restored   time.Time // when it was first seen, or extended was last not empty; zero for generation 0
	extended   []string  // nodes whose leases an upgrade has kept extended since that generation was first seen
}

// NewSingletonLeases returns the table for a term that starts now.
func NewSingletonLeases(now time.Time) *SingletonLeases {
	return &SingletonLeases{checked: now, renewed: map[string]time.Time{}, expired: map[string]bool{}}
}

// observe records the restore generation of a snapshot. A new leader cannot tell how recent a restore is, so it counts
// from now too. Extended leases count from the end of their extension.
func (t *SingletonLeases) observe(snap *state.Snapshot, now time.Time) {
	if snap.Generation() > t.generation {
		t.generation, t.restored, t.extended = snap.Generation(), now, extendedNodes(snap.Upgrade())
	}

	t.extended = slices.DeleteFunc(t.extended, func(id string) bool { return snap.UpgradeNode(id).LeasesUntil == 0 })
	if len(t.extended) > 0 && now.After(t.restored) {
		t.restored = now
	}
}

// extendedNodes returns the IDs of the nodes that may hold extended leases. u may be nil.
func extendedNodes(u *state.Upgrade) (ids []string) {
	if u == nil {
		return nil
	}
	for _, n := range u.Nodes {
		if n.LeasesUntil != 0 {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// Renew renews the leases that a node requests, and returns the allocations whose lease it renewed. A quorum must have
// confirmed the leadership since the request arrived.
//
// A restore may remove allocations that still hold leases. Until those have expired, extendOnly is set: the node may
// extend a valid lease, but not acquire one.
func (t *SingletonLeases) Renew(
	snap *state.Snapshot, nodeID string, allocIDs []string, now time.Time,
) (granted []string, extendOnly bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.observe(snap, now)
	for _, id := range allocIDs {
		a := snap.Alloc(id)
		if a != nil && a.NodeID == nodeID && a.Leased() && !t.expired[id] && !snap.StopsOnFailedDisk(a) {
			granted = append(granted, id)
			if now.After(t.renewed[id]) {
				t.renewed[id] = now
			}
		}
	}
	return granted, t.generation != 0 && now.Sub(t.restored) < state.LeaseFenceAfter
}

// LeaseExtension returns how much longer than usual the leases of a node last, if they are renewed at the given cluster
// time. It ends a fifth before the time that the state has, because the node's clock may be slow.
func LeaseExtension(snap *state.Snapshot, nodeID string, now int64) time.Duration {
	n := snap.UpgradeNode(nodeID)
	if !n.ExtendLeases {
		return 0
	}
	return min(time.Duration(max(n.LeasesUntil-now, 0))*4/5, upgrade.MaxLeaseExtension)
}

// Expire returns the allocations to fence, whose leases are never renewed again, and how long to wait until the next
// call. A lease that was never renewed counts from the call that first saw it. So does every lease after the leader was
// stalled, because it could not have received renewals in that time. A lease that an upgrade may have extended counts
// from the end of the extension.
func (t *SingletonLeases) Expire(snap *state.Snapshot, now time.Time) (allocIDs []string, wait time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.observe(snap, now)
	stalled := now.Sub(t.checked) > maxStall
	t.checked, wait = now, FencingInterval
	for a := range snap.LeasedAllocs() {
		extended := snap.UpgradeNode(a.NodeID).LeasesUntil != 0
		if at := t.renewed[a.ID]; at.IsZero() || (stalled || extended) && now.After(at) {
			t.renewed[a.ID] = now
		}
		if left := t.renewed[a.ID].Add(state.LeaseFenceAfter).Sub(now); left > 0 && !t.expired[a.ID] {
			wait = min(wait, left)
		} else if len(allocIDs) < maxFenced {
			t.expired[a.ID] = true
			allocIDs = append(allocIDs, a.ID)
		}
	}
	for id := range t.renewed {
		if a := snap.Alloc(id); a == nil || !a.Leased() {
			t.forget(id, now)
		}
	}
	return allocIDs, wait
}

// forget drops the lease of an allocation that no longer needs one. It waits for twice the lease's duration, because a
// concurrent Renew may use an older or a newer snapshot.
func (t *SingletonLeases) forget(id string, now time.Time) {
	if now.Sub(t.renewed[id]) > 2*state.LeaseFenceAfter {
		delete(t.renewed, id)
		delete(t.expired, id)
	}
}
