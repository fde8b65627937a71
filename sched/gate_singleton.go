package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// A user runs a database that must never have two writers, and marks its group as a singleton. A replacement is placed
// only once every other allocation of its slot has stopped or has lost its lease. See state.Snapshot.Excludes.

// gateSingleton delays the requests whose slot has an allocation that they must not overlap with.
func gateSingleton(p *pass, out *outcome, g *groupOutcome) {
	g.requests = slices.DeleteFunc(g.requests, func(r request) bool {
		a := g.excludedBy(out.diff, &r)
		replacesNow := a == r.stop && r.kind == requestOutdated
		switch {
		case a == nil:
			return false
		case a == r.stopping:
			g.fitsInPlaceOf(r.spec, a) // sets its resources aside
			g.waits.delay(waitForStop, "", r)
		case replacesNow && p.stopHelps(g, r.replacement(), true):
			p.stopFor(out, g, r, alreadyPrepared)
		case replacesNow:
			// The replacement would fit nowhere, so the old allocation keeps running.
			g.waits.delay(waitForCapacity, "", r)
		default:
			g.waits.add(waitForAlloc, out.diff.singletonWait(r, a))
		}
		return true
	})
}

// noteExclusive records an allocation that may keep a singleton out of its slot, or that is a singleton itself.
func (g *groupDiff) noteExclusive(d *jobDiff, s *slot, a *state.Alloc) {
	if d.snap.Excludes(a, g.spec.group) || (g.fallback != nil && d.snap.Excludes(a, g.fallback.group)) {
		s.exclusive = append(s.exclusive, a)
	}
}

// excludedBy returns an allocation that must stop or be fenced before a request is placed, or nil.
func (g *groupDiff) excludedBy(d *jobDiff, r *request) *state.Alloc {
	if g.system != nil {
		return nil
	}
	for _, a := range g.slots[r.index].exclusive {
		if d.snap.Excludes(a, r.spec.group) {
			return a
		}
	}
	return nil
}

// singletonWait returns the wait of a request for an allocation that it must not overlap with.
func (d *jobDiff) singletonWait(r request, a *state.Alloc) wait {
	w := wait{request: r}
	switch status := d.snap.ClientStatus(a); {
	case status != state.ClientLost && status != state.ClientUnknown:
		w.reason = fmt.Sprintf("waits for %s on node %s to stop, because a singleton never runs twice", a.Name,
			a.NodeName)
		// A canary is meant to run alongside the old allocation, so nothing will stop that.
		if w.blocked = r.canary || a.Canary; w.blocked {
			w.reason += "; remove canary from the update block for this update"
		}
	case a.Singleton:
		w.reason = fmt.Sprintf("waits for the lease of %s on node %s to expire", a.Name, a.NodeName)
	default:
		// The allocation was placed before the group became a singleton, and its node is unreachable.
		w.blocked = true
		w.reason = fmt.Sprintf("waits for %s, which has no lease and may still be running on node %s; bring the node "+
			"back or, once it is powered off, run: %s", a.Name, a.NodeName,
			wording.Command("node lost", "", a.NodeName))
	}
	return w
}
