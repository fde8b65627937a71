package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// mark says when to look at the job again; changed says that the plan is not all it needs.
func (o *outcome) mark(changed bool) mark {
	m := mark{
		due: o.diff.due, unplaced: o.waiting(), awaited: o.awaited(),
		every: !o.diff.job.Stop && state.OnEveryNode(o.diff.job.Type),
	}
	if len(m.unplaced) > 0 {
		m.awaited = append(m.awaited, o.presence.writerJobs()...)
	}
	if q := o.presence.quota; q != nil && o.blocked() {
		m.awaited = append(m.awaited, quotaKey(q.quota))
	}
	m.rolling, m.serving = o.rolls()
	// A job on every node has arrived, too, when others take the room that it waits for.
	m.pending = !o.whole || o.waits() || o.diff.lingers || changed || m.every && m.rolling
	return m
}

// outcome is what a pass did for one job.
type outcome struct {
	diff     *jobDiff
	presence *presence
	groups   []groupOutcome
	whole    bool // everything that can be done now is in the plan
}

// groupOutcome is what a pass did for one group.
type groupOutcome struct {
	*groupDiff
	search   *search
	back     *search // for the version that serves while the wanted one is unproven
	placed   []placement
	first    []request // their allocations stop now, and the new ones are placed after that
	waits    []request // take the place of an allocation that has not ended yet
	unplaced []request // fit nowhere
	updated  int       // allocations that change to another version in place
}

// waiting lists the groups that wait for capacity, with one entry for each version.
func (o *outcome) waiting() []waiting {
	var out []waiting
	for i := range o.groups {
		g := &o.groups[i]
		for _, a := range []*ask{g.ask, g.stable} {
			of := func(r request) bool { return r.ask == a }
			if slices.ContainsFunc(g.unplaced, of) && !g.waitsForQuota(a) || slices.ContainsFunc(g.waits, of) {
				out = append(out, waiting{ask: a, homes: o.homes(g, a)})
			}
		}
	}
	return out
}

// blocked reports whether some allocations cannot be placed.
func (o *outcome) blocked() bool {
	return slices.ContainsFunc(o.groups, func(g groupOutcome) bool { return len(g.unplaced) > 0 })
}

// homes are the nodes on which what fits nowhere may take the place of an old allocation.
func (o *outcome) homes(g *groupOutcome, a *ask) (out []string) {
	for _, r := range g.unplaced {
		switch {
		case r.ask != a:
		case g.every != nil:
			out = append(out, o.presence.fleet.nodes[g.every.at[r.index]].node.ID)
		case r.beside != nil:
			out = append(out, r.beside.NodeID)
		case r.kind != missing:
			out = append(out, r.stop.NodeID)
		case r.leaving != nil:
			out = append(out, r.leaving.NodeID)
		}
	}
	return out
}

// waits reports whether an allocation waits for another one's place. Others may take it first, so every pass looks
// again.
func (o *outcome) waits() bool {
	return slices.ContainsFunc(o.groups, func(g groupOutcome) bool { return len(g.waits) > 0 })
}

// settles reports whether the job needs nothing more once the plan was applied.
func (o *outcome) settles() bool {
	if !o.whole || len(o.diff.stops) > 0 {
		return false
	}
	for i := range o.groups {
		g := &o.groups[i]
		if g.updated > 0 {
			return false
		}
		if len(g.later) > 0 || len(g.first) > 0 || len(g.waits) > 0 || len(g.unplaced) > 0 ||
			g.turns.free > 0 && g.turns.queued > 0 ||
			slices.ContainsFunc(g.placed, func(p placement) bool { return p.stop != nil || p.beside != nil }) {
			return false
		}
	}
	return true
}

// rolls reports whether the next step of an update waits until allocations serve, and how many of the job's have to
// before there is anything to do; 0 for not known.
func (o *outcome) rolls() (rolls bool, serving int) {
	ro := o.diff.job.Rollout
	watched := ro != nil && !ro.Ended() || o.diff.mayRecover()
	busy := !o.whole || o.diff.rollout != nil
	for i := range o.groups {
		g := &o.groups[i]
		busy = busy || len(g.later)+g.extra+len(g.movers) > 0 || g.changes() || g.ro.Canarying() ||
			g.watched && g.ask.group.Update.ProgressDeadline == 0
		if g.watched {
			serving += len(g.slots)
		}
	}
	if busy || !watched {
		return busy, 0
	}
	if len(o.diff.away) > 0 { // they may not serve before their nodes answer
		return true, 0
	}
	return true, serving
}
