package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// A database crashes while another job of its namespace waits for quota. The database's slot keeps its quota as it
// keeps the capacity on its node.

// quotaGrant is the part of a quota that a reservation gets. Either amount may be nil.
type quotaGrant struct {
	*slotReservation
	forNext     state.QuotaAmount
	forFallback state.QuotaAmount // in addition
}

// grant divides the rest of the quota among reservations. Each version gets all that it needs or nothing, so the grants
// always fit together. has holds what the slots use already, apart from the holders, and is modified.
func (l *quotaLedger) grant(snap *state.Snapshot, all []*slotReservation, has map[slotKey]state.QuotaAmount) {
	var taken state.QuotaAmount
	extend := func(r *slotReservation, spec *groupSpec) state.QuotaAmount {
		more := l.lacks(snap, r, spec, has[r.slot])
		for i, n := range more {
			line := l.usage.Lines[i]
			line.Used += amountAt(taken, i)
			if !line.Allows(n) {
				return nil
			}
		}
		has[r.slot], taken = addAmount(has[r.slot], more), addAmount(taken, more)
		return more
	}

	slices.SortFunc(all, compareReservations)
	for _, r := range all {
		l.grants = append(l.grants, quotaGrant{r, extend(r, r.next), extend(r, r.fallback)})
	}
}

// lacks returns what a version, which may be nil, needs in addition to has and to a reservation's allocations.
func (l *quotaLedger) lacks(snap *state.Snapshot, r *slotReservation, spec *groupSpec,
	has state.QuotaAmount) state.QuotaAmount {
	n := snap.Node(r.nodeID)
	if spec == nil || n == nil {
		return nil
	}

	has = slices.Clone(has)
	for _, h := range r.holders {
		has = addAmount(has, l.usage.AmountOf(&h.alloc.Resources))
	}

	oversubscribed := snap.MemoryOversubscription(state.PoolOf(spec.job.NodePool))
	more := l.usage.AmountOn(spec.group, &n.Resources, oversubscribed)
	for i := range more {
		more[i] = max(0, more[i]-amountAt(has, i))
	}
	return more
}

// withheld returns the sum of the grants that an index of a group may not use, or nil.
func (q *jobQuota) withheld(spec *groupSpec, index int) (amount state.QuotaAmount) {
	isEmpty := func(r *slotReservation) bool { return r.next != nil }
	for _, g := range q.ledger.grants {
		if g.isFor(spec, index) {
			continue
		}

		// Once the pass has filled the slot, its allocation counts as usage.
		if slices.ContainsFunc(q.pass.capacity.reserved.bySlot[g.slot], isEmpty) {
			amount = addAmount(amount, g.forNext)
		}
		if g.keepsFallbackFrom(spec) {
			amount = addAmount(amount, g.forFallback)
		}
	}
	return amount
}
