package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// A user renames a group whose allocations cannot run twice, for example because they write to a volume. The slot with
// the same index under the other name then conflicts with the new one, and must stop first. reconcile_displace.go
// decides when it does.

// gateRenamedGroup delays the requests and replacements that conflict with an allocation under another group name.
func gateRenamedGroup(p *pass, out *outcome, g *groupOutcome) {
	d := out.diff
	if !d.hasRemovedGroup && len(d.job.Predecessors()) == 0 {
		return
	}

	delay := func(r request) bool {
		others := g.conflicts(d, &r)
		switch {
		case g.retained && (len(others) > 0 || out.placesConflict(g, &r)):
			// The new name has taken the slot, so the old one is not healed.
			if r.stop != nil && !r.stop.TerminalClient() { // it would run again if its node returned
				p.stopNow(d, r.stop, r.description)
			}
		case len(others) == 0:
			return false
		case !r.canary && d.runsOnReachableNode(others[0]) && len(g.predecessors) > 0:
			g.waits.delay(waitForDisplacement, "", r)
		default:
			p.awaitConflict(d, g, r, others[0])
		}
		return true
	}
	g.requests = slices.DeleteFunc(g.requests, delay)
	g.replacements = slices.DeleteFunc(g.replacements, func(m replacement) bool {
		return !m.resizes && !m.to.exclusive && delay(m.request)
	})
}

// awaitConflict delays a request until an allocation under another name has stopped.
func (p *pass) awaitConflict(d *jobDiff, g *groupOutcome, r request, a *state.Alloc) {
	switch {
	case p.fitsNowhereWithout(g, &r, a):
		g.waits.delay(waitForRename, "", r)
	case d.snap.Excludes(a, r.spec.group):
		g.waits.add(waitForAlloc, d.singletonWait(r, a))
	default:
		g.waits.delay(waitForAlloc, waitsForStopOf(a), r)
	}
}

// mustNotOverlap reports whether an allocation of one group may start only after that of the other has stopped, given
// that one replaces the other.
func mustNotOverlap(a, b *state.TaskGroup) bool {
	plugins := len(a.CSIPlugins()) > 0 && len(b.CSIPlugins()) > 0
	return a.Singleton || b.Singleton || plugins || (a.Alone() && b.Alone())
}

// conflicts returns the allocations of a request's slot under other group names that must stop before it is placed.
func (g *groupDiff) conflicts(d *jobDiff, r *request) (out []*state.Alloc) {
	own := state.JobGroup{Job: r.spec.job, Group: r.spec.group}
	for _, a := range d.allocsAt(g.position(r)) {
		other := d.snap.JobGroupOf(a)
		if !d.snap.Interchanged(d.job, own, other) {
			continue
		}
		overlaps := d.snap.Holds(a) && !a.Fenced && !a.Canary && !r.canary && mustNotOverlap(own.Group, other.Group)
		if overlaps || d.snap.Excludes(a, own.Group) {
			out = append(out, a)
		}
	}
	return out
}

// placesConflict reports whether this pass has placed an allocation that a request of g must not overlap with.
func (o *outcome) placesConflict(g *groupOutcome, r *request) bool {
	own := state.JobGroup{Job: r.spec.job, Group: r.spec.group}
	for i := range o.groups {
		for _, placed := range o.groups[i].placed {
			other := state.JobGroup{Job: placed.spec.job, Group: placed.spec.group}
			if o.groups[i].position(placed.request) == g.position(r) && mustNotOverlap(own.Group, other.Group) &&
				o.diff.snap.Interchanged(o.diff.job, own, other) {
				return true
			}
		}
	}
	return false
}

func waitsForStopOf(a *state.Alloc) string {
	return fmt.Sprintf("waits for %s on node %s to stop, because they cannot run at the same time", a.Name, a.NodeName)
}
