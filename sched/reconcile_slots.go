package sched

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// decide decides what each slot of a group needs.
func (g *groupDiff) decide(d *jobDiff) {
	if len(g.holds) > 0 {
		return
	}
	g.requests = make([]request, 0, g.empty)
	if g.every != nil {
		g.chooseTrials(d)
		g.askAnyway(d)
	} else {
		g.canaries(d)
	}
	for i := range g.slots {
		s := &g.slots[i]
		to := g.want(d, s)
		right, other := g.settle(d, s, to)
		d.live = append(d.live, s.live...)
		switch {
		case len(s.live) == 0:
			g.decideEmpty(d, s, to)
		case right != nil || d.away[other]: // where nobody answers nothing is decided until the node is back, or down
			g.keep++
		case g.awaitsPromotion(d, s, other, to):
			g.keep++
		default:
			g.move(d, s, other, to)
		}
	}
	g.orderMovers(d)
	g.atOnce(d)
}

// move adds the allocation of a slot that is outdated, or has to leave its node, to the movers.
func (g *groupDiff) move(d *jobDiff, s *slot, old *state.Alloc, to *ask) {
	m := mover{slot: s, old: old, to: to, why: d.leaves(old, to), outdated: !d.is(old, to.job)}
	if m.leaves = m.why != ""; !m.leaves {
		m.why = replacedBy(to.job)
	}
	m.inPlace = m.outdated && !m.leaves && d.sameTasks(old, to.job)
	m.takes = g.rollsIn(s) && m.outdated && !g.isFlying(d, s)
	m.request = request{index: s.index, ask: to, kind: follower, beside: old, description: m.why}
	if m.inPlace || !d.failed(s, to.job) || g.retry(d, &m.request, s.ended) {
		g.movers = append(g.movers, m)
	}
}

// orderMovers puts the most urgent movers first, and completes the budget for them.
func (g *groupDiff) orderMovers(d *jobDiff) {
	if len(g.movers) == 0 {
		return
	}
	g.countUnready(d)
	urgency := func(m *mover) int {
		switch {
		case !m.counts(d, m.old):
			return 0
		case m.leaves:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(g.movers, func(a, b mover) int { return cmp.Compare(urgency(&a), urgency(&b)) })
}

// atOnce turns movers into requests that stop the old allocation in the same step: of batch jobs, and where a group is
// replaced all at once.
func (g *groupDiff) atOnce(d *jobDiff) {
	g.movers = slices.DeleteFunc(g.movers, func(m mover) bool {
		if m.inPlace {
			return false
		}
		once := state.RunsToEnd(d.job.Type) || m.outdated && g.ask.group.Update.MaxParallel == 0 && !m.to.alone
		if once {
			g.requests = append(g.requests, request{
				index: m.index, ask: m.to, kind: outdated, stop: m.old, description: m.why,
			})
		}
		return once
	})
}

// evict stops what is still on a node whose drain has reached its deadline.
func (g *groupDiff) evict(d *jobDiff) {
	if len(d.leaving.drains) == 0 {
		return
	}
	over := func(a *state.Alloc) bool {
		drain := d.leaving.drains[a.NodeID]
		if drain == nil || drain.Deadline == 0 {
			return false
		}
		if drain.Deadline > d.now {
			d.due = earlier(d.due, drain.Deadline)
			return false
		}
		d.stops = append(d.stops, stop{a, "the deadline of its node's drain has passed"})
		return true
	}
	for i := range g.slots {
		s := &g.slots[i]
		s.live = slices.DeleteFunc(s.live, over)
		if s.canary != nil && over(s.canary) {
			s.canary = nil
		}
	}
}

// canaries keeps as many as are wanted. Nobody counts on them: they come and go without a budget.
func (g *groupDiff) canaries(d *jobDiff) {
	wanted := 0
	if g.ro.Canarying() && (g.status == state.RolloutRunning || g.status == state.RolloutPaused) {
		wanted = g.ro.Canaries
	}
	for i := range g.slots {
		s := &g.slots[i]
		if c := s.canary; c != nil {
			why := ""
			switch {
			case i >= wanted || !d.is(c, d.job):
				why = "no longer a canary"
			case !d.away[c]:
				why = d.leaves(c, g.ask)
			}
			if why == "" {
				d.live = append(d.live, c)
				continue
			}
			d.stops = append(d.stops, stop{c, why})
			s.canary = nil
		}
		switch {
		case i < wanted && g.status == state.RolloutRunning:
			g.request(d, request{index: i, ask: g.ask, canary: true}, s.endedCanary)
		case i >= wanted && s.endedCanary != nil:
			d.stops = append(d.stops, stop{s.endedCanary, "no longer a canary"})
		}
	}
}

// settle leaves at most two allocations in a slot, and one when the right one serves. It returns the best that may
// stay, and the best of the others.
func (g *groupDiff) settle(d *jobDiff, s *slot, to *ask) (right, other *state.Alloc) {
	for _, a := range s.live {
		if d.is(a, to.job) && d.leaves(a, to) == "" {
			right = g.prefer(d, a, right)
		} else {
			other = d.better(a, other)
		}
	}
	if len(s.live) < 2 {
		return right, other
	}
	stays := func(a *state.Alloc) bool {
		if right == nil || a == right {
			return a == cmp.Or(right, other)
		}
		return a == other && !d.serves(right) && (s.needsBudget(d, a) || g.rolls()) // it is ready, or may be again
	}
	s.live = slices.DeleteFunc(s.live, func(a *state.Alloc) bool {
		if stays(a) {
			return false
		}
		d.stops = append(d.stops, stop{a, d.whyGone(a, cmp.Or(right, other), to)})
		g.extra--
		g.ending = g.ending || !d.away[a]
		return true
	})
	return right, other
}

// whyGone says why an allocation stops beside one that stays.
func (d *jobDiff) whyGone(a, stays *state.Alloc, to *ask) string {
	if why := d.leaves(a, to); why != "" {
		return why
	}
	if !d.is(a, to.job) {
		return replacedBy(to.job)
	}
	return fmt.Sprintf("duplicate of %s", stays.ID)
}

// better is the allocation that is rather kept; b may be nil.
func (d *jobDiff) better(a, b *state.Alloc) *state.Alloc {
	if b == nil {
		return a
	}
	if by := cmp.Compare(d.worth(a), d.worth(b)); by > 0 || by == 0 && newer(b, a) { // the older ran longer
		return a
	}
	return b
}

// worth says how much an allocation is worth keeping.
func (d *jobDiff) worth(a *state.Alloc) int {
	switch {
	case d.away[a]:
		return 0
	case d.serves(a):
		return 4
	case d.snap.Ready(a):
		return 3
	case a.ClientStatus == state.ClientRunning:
		return 2
	}
	return 1
}

// decideEmpty decides a slot without a live allocation.
func (g *groupDiff) decideEmpty(d *jobDiff, s *slot, to *ask) {
	if s.awaited != nil && to.group.ReschedulePolicy.Never() { // nobody stands in for it
		g.keep++
		return
	}
	if g.rollsIn(s) && g.changes() && s.only == nil && !g.isFlying(d, s) { // the roll-out takes another slot
		if g.mayTake(false) && !g.spares(s) {
			g.flying++
		} else {
			to = g.stable
		}
	}
	first := !s.past && s.awaited == nil
	g.request(d, request{index: s.index, ask: to, first: first, leaving: s.leaving, beside: s.awaited}, s.ended)
}

// request asks for a node where the last allocation of a slot, if any, ended by itself or with its node.
func (g *groupDiff) request(d *jobDiff, r request, last *state.Alloc) {
	if last == nil {
		g.requests = append(g.requests, r)
		return
	}
	r.stop, r.first = last, false
	same := d.is(last, r.ask.job)
	switch {
	case last.ClientStatus == state.ClientComplete && state.RunsToEnd(d.job.Type):
		if same {
			g.ended++
			return
		}
		r.description = fmt.Sprintf("run again with job version %d", d.job.Version)
	case !last.TerminalClient():
		r.description = "its node was lost"
	case !same:
		r.description = replacedBy(r.ask.job)
	case !g.retry(d, &r, last):
		return
	}
	g.requests = append(g.requests, r)
}

// retry has a request follow an allocation that failed, and reports whether the policy lets it do so now.
func (g *groupDiff) retry(d *jobDiff, r *request, failed *state.Alloc) bool {
	delay, again := rescheduleDelay(r.ask.group.ReschedulePolicy, failed)
	if !again {
		g.ended++
		g.givenUp++
		return false
	}
	if due := failed.ClientModifyTime + int64(delay); due > d.now {
		d.due, g.due = earlier(d.due, due), earlier(g.due, due)
		g.waiting++
		return false
	}
	r.stop = failed
	r.description = "failed, rescheduled"
	r.avoid = []string{failed.NodeID}
	r.event = state.RescheduleEvent{
		Time: d.now, PrevAllocID: r.stop.ID, PrevNodeID: r.stop.NodeID, Delay: int64(delay),
	}
	for _, e := range r.stop.RescheduleEvents {
		r.avoid = append(r.avoid, e.PrevNodeID)
	}
	return true
}

// name is what the allocation of a slot is called.
func (d *jobDiff) name(group string, index int) string {
	return fmt.Sprintf("%s.%s[%d]", d.job.ID, group, index)
}
