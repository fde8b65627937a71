package sched

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/drover-io/drover/state"
)

// Reconcile compares the jobs that may need something with their allocations and returns the plan that brings them one
// step closer to what is wanted: at most one ApplyPlan of bounded size. What does not fit is left to the next pass.
// When no command is returned there is nothing to do until wake.
//
// next is valid whether or not the commands are applied. wake is the cluster time at which to look again although
// nothing changed, 0 for never.
func Reconcile(snap *state.Snapshot, cur Cursor, now int64) (cmds []state.Command, next Cursor, wake int64) {
	next, jobs := cur.advance(snap, now)
	if len(jobs) == 0 {
		return nil, next, next.agenda.wake()
	}
	opts := next.opts.orDefault()
	seed := next.seed()
	p := &pass{
		snap: snap, now: now, salt: salt(seed), leaving: next.fleet.leaving(), algorithm: opts.Algorithm,
		capacity: newCapacity(next.fleet, now), draft: &draft{maxAllocs: opts.PlanCopies},
	}
	p.capacity.ingress = sync.OnceValue(snap.IngressPorts)
	cut := p.run(jobs, next.agenda)
	wake = next.agenda.wake()
	if p.draft.empty() {
		return nil, next, wake
	}
	if cut {
		wake = now
	}
	plan := p.draft.plan
	plan.Term = snap.LeadTerm()
	plan.Seed = seed
	plan.Time = now
	next.plan = &expected{seed: seed, free: p.capacity.free, settled: p.settled}
	return []state.Command{plan}, next, wake
}

// pass is one look at the jobs that may need something. What one takes is no longer free for those that come after.
type pass struct {
	snap      *state.Snapshot
	now       int64
	salt      uint64
	leaving   leaving
	capacity  *capacity
	draft     *draft
	settled   []state.JobKey // jobs that need nothing more once the plan was applied whole
	algorithm Algorithm      // where neither the pool nor the cluster says
	hunt      *hunt          // nil until a job preempts
	brief     bool           // explanations leave out what is costly to find

	quotas map[string]*quotaLedger // by name, once they are needed
}

// run decides the jobs in order until the plan is full, notes which to look at again, and reports whether some were
// left out.
func (p *pass) run(jobs []*state.Job, again agenda) (cut bool) {
	var unplaced []state.JobKey
	for i, job := range jobs {
		if cut || p.draft.full() {
			for _, left := range jobs[i:] {
				again.setPending(keyOf(left))
			}
			cut = true
			break
		}
		if p.draft.losers[keyOf(job)] { // it is decided once that has happened
			again.setPending(keyOf(job))
			continue
		}
		before := p.draft.bytes
		out := p.decide(job)
		key, changed := keyOf(job), p.draft.bytes != before
		if changed && out.settles() {
			p.settled, changed = append(p.settled, key), false
		}
		cut = !out.whole
		p.capacity.release()
		m := out.mark(changed)
		m.preempts = p.mayPreempt(job)
		if len(m.unplaced) > 0 {
			unplaced = append(unplaced, key)
		}
		again.set(key, m)
	}
	if !p.draft.empty() {
		for _, key := range unplaced { // this plan took room that they needed, and it may be dropped
			again.setPending(key)
		}
	}
	return cut
}

// decide plans one job.
func (p *pass) decide(job *state.Job) outcome {
	out := p.prepare(diffJob(p.snap, job, p.leaving, p.now))
	d := out.diff
	if d.rollout != nil {
		p.draft.steer(d.rollout)
	}
	if n := p.draft.admitStops(d.stops); n < len(d.stops) {
		d.stops, out.whole = d.stops[:n], false
	}
	p.draft.stop(job, d.stops)
	for i := range out.groups {
		if !out.whole {
			break
		}
		out.whole = p.decideGroup(&out, &out.groups[i])
	}
	if out.whole && !d.waits {
		p.explainBlocked(&out)
	}
	return out
}

// prepare counts where the job's allocations are, and readies the search for nodes.
func (p *pass) prepare(d *jobDiff) outcome {
	asks := make([]*ask, 0, len(d.groups))
	for _, gd := range d.groups {
		asks = append(asks, gd.ask)
		if gd.stable != nil {
			asks = append(asks, gd.stable)
		}
	}
	out := outcome{diff: d, presence: newPresence(p.capacity.fleet, asks), whole: true}
	out.presence.bind(p.snap, d.job)
	out.presence.quota = p.quotaOf(d.job)
	algorithm := p.algorithmFor(d.job)
	for _, gd := range d.groups {
		out.presence.everywhere(gd)
		s := p.capacity.newSearch(gd.ask, out.presence, algorithm)
		out.groups = append(out.groups, groupOutcome{groupDiff: gd, search: s})
	}
	for _, a := range d.live {
		out.presence.add(a.TaskGroup, p.capacity.fleet.position(a.NodeID), 1)
	}
	return out
}

// algorithmFor is the algorithm of the job's node pool, of the cluster, or else of this agent.
func (p *pass) algorithmFor(job *state.Job) Algorithm {
	return Algorithm(p.snap.SchedulerAlgorithm(state.PoolOf(job.NodePool), string(p.algorithm)))
}

// decideGroup places what a group needs, and reports whether the plan had room for all of it.
func (p *pass) decideGroup(out *outcome, g *groupOutcome) bool {
	byTurn := func(a, b request) int { return cmp.Compare(g.turn(&a), g.turn(&b)) }
	if !slices.IsSortedFunc(g.requests, byTurn) { // mostly they are all alike
		slices.SortStableFunc(g.requests, byTurn)
	}
	reqs := g.requests
	if out.diff.job.AllAtOnce {
		together := g.ofTurn(reqs, 0)
		if !p.placeWhole(out, g, together) {
			return false
		}
		reqs = reqs[len(together):]
	}
	for len(reqs) > 0 {
		alike := g.ofTurn(reqs, g.turn(&reqs[0]))
		if !p.placeAlike(out, g, alike) {
			return false
		}
		reqs = reqs[len(alike):]
	}
	g.giveTurns()
	return p.preempt(out, g) && p.replace(out, g)
}

// ofTurn are the first of some ordered requests, those of one turn.
func (g *groupDiff) ofTurn(reqs []request, turn int) []request {
	if n := slices.IndexFunc(reqs, func(r request) bool { return g.turn(&r) != turn }); n >= 0 {
		return reqs[:n]
	}
	return reqs
}

// turn orders a group's requests; those of one turn are placed together.
func (g *groupDiff) turn(r *request) int {
	switch {
	case r.canary:
		return 1
	case r.ask != g.ask:
		return 2
	case r.kind == outdated:
		return 3
	}
	return 0
}

// placeAlike places requests of one turn, and reports whether the plan had room for all of them.
func (p *pass) placeAlike(out *outcome, g *groupOutcome, reqs []request) bool {
	s, a := g.searchFor(reqs[0].ask), reqs[0].ask
	if a.alone {
		reqs = slices.DeleteFunc(slices.Clone(reqs), func(r request) bool {
			switch {
			case r.leaving != nil:
				g.yields(a, r.leaving)
				g.waits = append(g.waits, r)
			case r.kind == outdated:
				p.makeRoom(out, g, []request{r})
			default:
				return false
			}
			return true
		})
	}
	for len(reqs) > 0 {
		may := g.turns.admit(len(reqs))
		if may == 0 {
			g.turns.queued += len(reqs)
			return true
		}
		n := p.draft.admit(a, reqs[:may])
		if n == 0 {
			return false
		}
		placed, left := s.place(reqs[:n], p.salt)
		p.draft.place(p.capacity.fleet, out.diff.job, a, placed, false)
		g.placed = append(g.placed, placed...)
		g.turns.free -= len(placed)
		p.makeRoom(out, g, left)
		reqs = reqs[n:]
		if g.turns.most > 0 && len(left) > 0 && !s.perSlot() { // the others would find no more
			g.turns.queued += len(reqs)
			return true
		}
		if len(placed) == 0 && !g.search.perSlot() &&
			!slices.ContainsFunc(reqs, func(r request) bool { return r.kind != missing }) {
			p.makeRoom(out, g, reqs) // they would find no more than the ones before
			return true
		}
	}
	return true
}

// placeWhole places all of some requests or none, and reports whether that is settled. They may make a plan larger than
// it is otherwise, but then have it for themselves. What is too large even so is placed in parts, once all of it fits.
func (p *pass) placeWhole(out *outcome, g *groupOutcome, reqs []request) bool {
	if p.draft.admit(g.ask, reqs) < len(reqs) && !p.draft.young() {
		return false
	}
	placed, left := g.search.place(reqs, p.salt)
	if more, all := p.preemptWhole(out, g, left); all {
		placed, left = append(placed, more...), nil
	}
	if len(left) > 0 {
		for _, r := range placed {
			g.giveBack(r)
		}
		p.makeRoom(out, g, reqs)
		return true
	}
	settled := true
	atomic := p.draft.holdsWhole(p.capacity.fleet, g.ask, reqs)
	if n := p.draft.admit(g.ask, reqs); !atomic && n < len(reqs) {
		for _, r := range placed[n:] {
			g.giveBack(r)
		}
		placed, settled = placed[:n], false
	}
	if len(placed) > 0 {
		p.draft.place(p.capacity.fleet, out.diff.job, g.ask, placed, atomic)
		g.placed = append(g.placed, placed...)
	}
	return settled
}

// giveBack undoes a placement.
func (g *groupOutcome) giveBack(r placement) {
	s, name := g.searchFor(r.ask), g.ask.group.Name
	s.giveBack(r.ask, r.pos, r.names)
	s.presence.add(name, r.pos, -1)
	s.presence.quota.add(r.ask, s.fleet.nodes[r.pos].node, -1)
	if r.stop != nil && r.kind != missing {
		s.presence.add(name, s.fleet.position(r.stop.NodeID), 1)
	}
}

// makeRoom deals with requests that found no node. One whose predecessor is still ending waits for its place. What is
// replaced in one step stops when the new one would fit in its place: on a full node both cannot run side by side.
// Otherwise it runs on.
func (p *pass) makeRoom(out *outcome, g *groupOutcome, left []request) {
	for _, r := range left {
		switch {
		case r.kind == missing && r.leaving != nil && g.awaits(r.ask, r.leaving, p.salt):
			g.waits = append(g.waits, r)
		case r.canary && p.makeQuotaRoom(out, g, r):
		case r.kind == outdated && p.makesWay(g, &mover{slot: &slot{index: r.index}, old: r.stop, to: r.ask},
			r.ask.alone):
			g.first = append(g.first, r)
			p.draft.stop(out.diff.job, []stop{{r.stop, r.description}})
		case r.kind == outdated && p.awaitsSurplus(out, g, r, r.stop):
			g.later = append(g.later, r)
		case r.kind == missing && p.awaitsSurplus(out, g, r, r.leaving):
			g.waits = append(g.waits, r)
		default:
			g.unplaced = append(g.unplaced, r)
		}
	}
}

// awaits reports whether a new allocation fits once one that is stopping has ended: in its place, or into its quota.
func (g *groupOutcome) awaits(a *ask, gone *state.Alloc, salt uint64) bool {
	return g.yields(a, gone) || g.search.presence.quota.blocks(a, gone) && g.fitsInstead(a, gone, salt)
}

// yields reports whether a new allocation would fit in the place of one that ends, and keeps that place for it.
func (g *groupOutcome) yields(a *ask, gone *state.Alloc) bool {
	s := g.searchFor(a)
	pos := s.fleet.position(gone.NodeID)
	if pos < 0 || !s.open(pos) || !a.fits(s.site(pos).without(gone)) {
		return false
	}
	s.exchange(pos, gone)
	s.presence.add(a.group.Name, pos, 1)
	return true
}

// explainBlocked notes on the job since when and why allocations cannot be placed, when their number changed. The first
// reason stands until then. Allocations that only wait for others to end are not blocked.
func (p *pass) explainBlocked(out *outcome) {
	var first *groupOutcome
	counts := map[string]int{}
	for i := range out.groups {
		g := &out.groups[i]
		if n := len(g.unplaced); n > 0 || len(g.holds) > 0 {
			counts[g.ask.group.Name] = n // 0 where it is not for want of room
			if first == nil {
				first = g
			}
		}
	}
	old := out.diff.job.Blocked
	switch {
	case first == nil && old == nil, first != nil && old != nil && maps.Equal(counts, old.Groups) &&
		(len(first.holds) == 0 || old.Reason == first.firstReason()):
		return
	case first == nil:
		p.draft.block(out.diff.job, nil)
		return
	}
	now := &state.Blocked{Since: p.now, Groups: counts, Reason: first.firstReason()}
	if old != nil {
		now.Since = old.Since
	}
	p.draft.block(out.diff.job, now)
}
