package sched

import (
	"cmp"
	"slices"
	"sync"

	"github.com/drover-io/drover/state"
)

// Reconcile compares the jobs that may need changes with their allocations. It returns at most one ApplyPlan of limited
// size that moves them one step towards the desired state, and leaves the rest to the next pass. If it returns no
// command, nothing needs to be done until wake.
//
// next is valid whether or not the commands are applied. wake is the cluster time at which to call Reconcile again even
// if nothing changes, or 0 for never.
//
// It gives each slot, which is one index of a task group, an allocation of the right version. The rules for that are in
// docs/reference/stop-rules.md and docs/reference/deployment-rules.md.
//
// docs/internals/deployments.md explains its parts, and how to add a reason to wait:
//
//	Cursor       selects the jobs to evaluate             reconcile_cursor.go, reconcile_requeue.go
//	jobDiff      compares a job with its allocations      reconcile_diff.go, reconcile_slots.go
//	readiness    says how well an allocation works        reconcile_readiness.go
//	versions     choose the version that a slot runs      reconcile_versions.go, reconcile_pod.go, reconcile_wake.go
//	gates        delay steps, each for one reason         gate.go, gate_*.go, wait.go
//	rollouts     track progress, promotion and failure    reconcile_rollout.go, reconcile_fail_fast.go
//	replace      replaces allocations within the budget   reconcile_replace.go, reconcile_budget.go
//	succession   keeps renamed groups until replaced      reconcile_predecessors.go, reconcile_displace.go
//	fleet        caches the free resources of all nodes   fleet.go, fleet_capacity.go
//	reservation  keeps a slot's capacity for it           reserve*.go
//	search       finds the best node for an allocation    search.go, filter*.go, score*.go
//	preemptor    evicts allocations of lower priority     preempt*.go
//	jobQuota     enforces the namespace's quota           quota.go
//	planBuilder  builds the plan within its size limits   reconcile_plan.go
//	outcome      says when to evaluate the job again      reconcile_outcome.go
func Reconcile(snap *state.Snapshot, cur Cursor, now int64) (cmds []state.Command, next Cursor, wake int64) {
	next, jobs := cur.advance(snap, now)
	if len(jobs) == 0 {
		return nil, next, next.requeue.wake()
	}
	opts := next.opts.orDefault()
	seed := next.seed()
	p := &pass{
		snap: snap, now: now, salt: salt(seed), evacuations: next.fleet.evacuations(), algorithm: opts.Algorithm,
		capacity: newCapacity(next.fleet, now), builder: &planBuilder{maxAllocs: opts.PlanCopies},
	}
	p.capacity.ingress = sync.OnceValue(snap.IngressPorts)
	truncated := p.run(jobs, next.requeue)
	wake = next.requeue.wake()
	if p.builder.empty() {
		return nil, next, wake
	}
	if truncated {
		wake = now
	}
	plan := p.builder.plan
	plan.Term = snap.LeadTerm()
	plan.Seed = seed
	plan.Time = now
	next.plan = &expectedState{seed: seed, free: p.capacity.free, converged: p.converged, jobs: p.planned}
	return []state.Command{plan}, next, wake
}

// pass is one scheduling pass over a list of jobs. Resources assigned to a job are unavailable to later jobs.
type pass struct {
	snap        *state.Snapshot
	now         int64
	salt        uint64
	evacuations evacuations
	capacity    *capacity
	builder     *planBuilder
	converged   []state.JobKey // jobs that need nothing more once the whole plan is applied
	planned     []state.JobKey // jobs that the plan changes
	algorithm   Algorithm      // used if neither the pool nor the cluster sets one
	preemptor   *preemptor     // nil until a job preempts
	brief       bool           // omit the expensive parts of explanations

	quotas map[string]*quotaLedger // by name, created on demand
	pools  poolLedger

	keepsPruned map[state.JobKey]bool // cache of isUnprepared

	visible func(namespace string) bool // the other namespaces whose jobs an explanation names; may be nil
}

// run plans the jobs in order until the plan is full, and records in requeue which jobs to evaluate again. It reports
// whether any work was left out.
func (p *pass) run(jobs []*state.Job, requeue requeueSet) (truncated bool) {
	var unplaced []state.JobKey
	for i, job := range jobs {
		if truncated || p.builder.full() {
			for _, left := range jobs[i:] {
				requeue.setPending(keyOf(left))
			}
			truncated = true
			break
		}
		if p.builder.preemptedJobs[keyOf(job)] { // evaluate the job after the eviction is applied
			requeue.setPending(keyOf(job))
			continue
		}
		before, from := p.builder.bytes, p.builder.mark()
		out := p.planJob(job)
		key, changed := keyOf(job), p.builder.bytes != before
		if changed {
			p.planned = append(p.planned, key)
		}
		if changed && out.converges() {
			p.converged, changed = append(p.converged, key), false
		}
		truncated = !out.complete
		p.settleReservations(&out, from)
		entry := out.requeueEntry(changed)
		entry.preempts = p.mayPreempt(job)
		if len(entry.unplaced) > 0 {
			unplaced = append(unplaced, key)
		}
		requeue.set(key, entry)
	}
	if !p.builder.empty() {
		for _, key := range unplaced { // the plan may be rejected, which frees resources that they need
			requeue.setPending(key)
		}
	}
	return truncated
}

// planJob plans one job.
func (p *pass) planJob(job *state.Job) outcome {
	out := p.prepare(diffJob(p.snap, job, p.evacuations, p.now))
	d := out.diff
	if d.rollout != nil {
		p.builder.setRollout(d.rollout)
	}
	for _, gate := range gates() {
		if gate.stops != nil {
			gate.stops(p, &out)
		}
	}

	if n := p.builder.admitStops(d.stops); n < len(d.stops) {
		d.stops, out.complete = d.stops[:n], false
	}
	p.builder.stop(job, d.stops)
	out.complete = out.complete && p.placeGroups(&out)
	if out.complete && !d.deferred {
		p.updateBlocked(&out)
		p.prunePreparations(&out)
	}
	return out
}

// prepare records where the job's allocations are and sets up a search for each group.
func (p *pass) prepare(d *jobDiff) outcome {
	specs := make([]*groupSpec, 0, len(d.groups))
	for _, gd := range d.groups {
		specs = append(specs, gd.spec)
		if older := gd.olderSpec(); older != nil {
			specs = append(specs, older)
		}
	}
	out := outcome{diff: d, layout: newJobLayout(p.capacity.fleet, specs), complete: true}
	out.layout.pinToData(p.snap, p.snap.WithRetainedGroups(d.job))
	out.layout.quota, out.layout.pools = p.quotaOf(d.job), &p.pools
	algorithm := p.algorithmFor(d.job)
	for _, gd := range d.groups {
		out.layout.addSystemSlots(gd)
		s := p.capacity.newSearch(gd.spec, out.layout, algorithm)
		s.prepared = gd.stored
		out.groups = append(out.groups, groupOutcome{groupDiff: gd, search: s})
	}
	for _, a := range d.live {
		out.layout.add(a.TaskGroup, p.capacity.fleet.position(a.NodeID), 1)
	}
	return out
}

// algorithmFor returns the algorithm of the job's node pool, of the cluster, or else of this agent.
func (p *pass) algorithmFor(job *state.Job) Algorithm {
	return Algorithm(p.snap.SchedulerAlgorithm(state.PoolOf(job.NodePool), string(p.algorithm)))
}

// placeGroup places a group's requests, and reports whether all of them fit into the plan.
func (p *pass) placeGroup(out *outcome, g *groupOutcome) bool {
	if !p.resolveReplacements(out, g) {
		return false
	}
	p.startFallback(out.diff, g)
	for _, gate := range gates() {
		if gate.requests != nil {
			gate.requests(p, out, g)
		}
	}

	if g.spec.group.Ordered {
		return p.placeInOrder(out, g) && p.placeRest(out, g)
	}
	byBatch := func(a, b request) int { return cmp.Compare(g.batchOf(&a), g.batchOf(&b)) }
	if !slices.IsSortedFunc(g.requests, byBatch) { // usually all requests are in one batch
		slices.SortStableFunc(g.requests, byBatch)
	}
	reqs := g.requests
	if out.diff.job.AllAtOnce {
		together := g.leadingBatch(reqs, 0)
		if !p.placeAtomic(out, g, together) {
			return false
		}
		reqs = reqs[len(together):]
	}
	for len(reqs) > 0 {
		batch := g.leadingBatch(reqs, g.batchOf(&reqs[0]))
		if !p.placeBatch(out, g, batch) {
			return false
		}
		reqs = reqs[len(batch):]
	}
	g.queueUnplaced()
	return p.placeRest(out, g)
}

// placeRest follows the placement of a group's requests, and reports whether its changes fit into the plan.
func (p *pass) placeRest(out *outcome, g *groupOutcome) bool {
	return p.preempt(out, g) && p.placeFallbacks(out, g) && p.replace(out, g)
}

// leadingBatch returns the prefix of the sorted requests that belongs to a batch, and has one version.
func (g *groupDiff) leadingBatch(reqs []request, batch int) []request {
	differs := func(r request) bool { return g.batchOf(&r) != batch || r.spec.job.Version != reqs[0].spec.job.Version }
	if n := slices.IndexFunc(reqs, differs); n >= 0 {
		return reqs[:n]
	}
	return reqs
}

// batchOf returns the batch of a request. Batches are placed in ascending order.
func (g *groupDiff) batchOf(r *request) int {
	switch {
	case r.canary:
		return 1
	case r.stranded && r.spec == g.spec: // it must not take the node that another slot has vacated for its update
		return 4
	case r.stranded:
		return 5
	case r.spec != g.spec:
		return 2
	case r.kind == requestOutdated:
		return 3
	}
	return 0
}

// placeBatch places the requests of one batch, and reports whether all of them fit into the plan.
func (p *pass) placeBatch(out *outcome, g *groupOutcome, reqs []request) bool {
	s, spec := g.searchFor(reqs[0].spec), reqs[0].spec

	// A group with data never runs twice in a slot, so no node is tried until the old allocation has stopped.
	if spec.exclusive || spec.orderByImage {
		reqs = slices.DeleteFunc(slices.Clone(reqs), func(r request) bool {
			switch {
			case !spec.exclusive && !spec.takesOverFrom(r.stopping):
				return false
			case r.stopping != nil:
				g.fitsInPlaceOf(spec, r.stopping)
				g.waits.delay(waitForStop, "", r)
			case r.kind == requestOutdated:
				p.handleUnplaced(out, g, []request{r})
			default:
				return false
			}
			return true
		})
	}
	for len(reqs) > 0 {
		allowed := g.batchLimit.admit(len(reqs))
		if allowed == 0 {
			g.batchLimit.queued += len(reqs)
			return true
		}
		n := p.builder.admit(spec, reqs[:allowed])
		if n == 0 {
			return false
		}
		placed, left := s.place(reqs[:n], p.salt)
		p.builder.place(p.capacity.fleet, out.diff.job, spec, placed, false)
		g.placed = append(g.placed, placed...)
		g.batchLimit.free -= len(placed)
		p.handleUnplaced(out, g, left)
		reqs = reqs[n:]
		if g.batchLimit.limit > 0 && len(left) > 0 && !s.perSlot() { // the remaining requests would fail too
			g.batchLimit.queued += len(reqs)
			return true
		}
		if len(placed) == 0 && !g.search.perSlot() &&
			!slices.ContainsFunc(reqs, func(r request) bool { return r.kind != requestMissing }) {
			p.handleUnplaced(out, g, reqs) // the remaining requests would fail too
			return true
		}
	}
	return true
}

// placeAtomic places all requests or none, and reports whether it is finished with them. The requests may exceed the
// normal plan size, but only in a plan that holds nothing else. If they exceed even that size, they are placed over
// several plans, provided that all of them fit into the cluster.
func (p *pass) placeAtomic(out *outcome, g *groupOutcome, reqs []request) bool {
	if p.builder.admit(g.spec, reqs) < len(reqs) && !p.builder.nearlyEmpty() {
		return false
	}
	placed, left := g.search.place(reqs, p.salt)
	if more, all := p.preemptAtomic(out, g, left); all {
		placed, left = append(placed, more...), nil
	}
	if len(left) > 0 {
		for _, r := range placed {
			g.undo(r)
		}
		p.handleUnplaced(out, g, reqs)
		return true
	}
	finished := true
	atomic := p.builder.fitsAtomically(p.capacity.fleet, g.spec, reqs)
	if n := p.builder.admit(g.spec, reqs); !atomic && n < len(reqs) {
		for _, r := range placed[n:] {
			g.undo(r)
		}
		placed, finished = placed[:n], false
	}
	if len(placed) > 0 {
		p.builder.place(p.capacity.fleet, out.diff.job, g.spec, placed, atomic)
		g.placed = append(g.placed, placed...)
	}
	return finished
}

// findNode returns the position of the node that a slot would get for a version, or -1. It places nothing.
func (g *groupOutcome) findNode(spec *groupSpec, index int, salt uint64) int {
	placed, _ := g.searchFor(spec).place([]request{{index: index, spec: spec}}, salt)
	if len(placed) == 0 {
		return -1
	}

	g.undo(placed[0])
	return placed[0].pos
}

// undo reverts a placement.
func (g *groupOutcome) undo(r placement) {
	s, name := g.searchFor(r.spec), g.spec.group.Name
	s.deallocate(r.spec, r.pos, r.reserved)
	s.restoreReservations(r)
	s.layout.add(name, r.pos, -1)
	s.layout.quota.add(r.spec, s.fleet.nodes[r.pos].node, -1)
	s.layout.countVolumes(r.spec, r.index, s.fleet.nodes[r.pos].node.ID, -1)
	if r.stop != nil && r.kind != requestMissing {
		s.layout.add(name, s.fleet.position(r.stop.NodeID), 1)
	}
}

// handleUnplaced decides what the requests that found no node wait for.
func (p *pass) handleUnplaced(out *outcome, g *groupOutcome, left []request) {
	for _, r := range left {
		missing, outdated := r.kind == requestMissing, r.kind == requestOutdated
		switch {
		case missing && out.diff.awaitsMove(r.spec, r.index, true):
			g.waits.delay(waitForStop, "", r)
		case missing && r.stopping != nil && g.canWaitFor(r.spec, r.stopping, p.salt):
			g.waits.delay(waitForStop, "", r)
		case r.canary && p.freeQuotaForCanary(out, g, r):
		case missing && !r.canary && p.replaceSpare(out, g, r):
		case outdated && p.stopHelps(g, r.replacement(), r.spec.exclusive):
			// A full node cannot run both, but the replacement fits once the old allocation has stopped.
			p.stopFor(out, g, r, p.homeIfUnprepared(out.diff, g, &r))
		case outdated && p.awaitsSurplus(out, g, r, r.stop):
			g.waits.delay(waitForTurn, "", r)
		case missing && p.awaitsSurplus(out, g, r, r.stopping):
			g.waits.delay(waitForStop, "", r)
		default: // an outdated allocation keeps running
			g.waits.delay(waitForCapacity, "", r)
		}
	}
}

// replaced returns the allocation that a request takes the place of.
func (r *request) replaced() *state.Alloc { return cmp.Or(r.alongside, r.stop) }

// replacement returns the replacement that a request of kind requestOutdated performs.
func (r *request) replacement() *replacement {
	return &replacement{slot: &slot{index: r.index}, old: r.stop, to: r.spec}
}

// canWaitFor reports whether a new allocation fits once a stopping one has freed its resources or its quota.
func (g *groupOutcome) canWaitFor(spec *groupSpec, old *state.Alloc, salt uint64) bool {
	return g.fitsInPlaceOf(spec, old) || g.search.layout.quota.blocks(spec, old) && g.fitsAfterStop(spec, old, salt)
}

// fitsInPlaceOf reports whether a new allocation would fit on the node of a stopping one, and if so sets its resources
// aside.
func (g *groupOutcome) fitsInPlaceOf(spec *groupSpec, old *state.Alloc) bool {
	s := g.searchFor(spec)
	pos := s.fleet.position(old.NodeID)
	if pos < 0 || !s.eligible(pos) || !spec.fits(s.candidateAt(pos).without(old)) {
		return false
	}
	s.reserveForReplacement(pos, old)
	s.layout.add(spec.group.Name, pos, 1)
	return true
}
