package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// A quota is never exceeded, not even during a deployment. The scheduler treats a full quota like a full cluster: a
// replacement that cannot start alongside its predecessor starts after the predecessor has stopped. Until then the
// slot's reservation keeps the freed amount from blocked jobs in the same namespace (reserve_quota.go).

// quotaLedger tracks the usage of a quota, including the placements of the current pass.
type quotaLedger struct {
	usage  *state.QuotaUsage
	grants []quotaGrant
}

// jobGroup identifies a group of a job.
type jobGroup struct {
	job  state.JobKey
	name string
}

func newQuotaLedger(snap *state.Snapshot, q *state.Quota, onNodes fleetReservations) *quotaLedger {
	l := &quotaLedger{usage: snap.QuotaUsage(q)}
	var slots []*slotReservation
	canaries := map[slotKey]state.QuotaAmount{} // each may have taken the quota of its slot
	for key := range snap.QuotaJobs(q) {
		own := onNodes.byJob[key].all
		if len(own) == 0 {
			continue
		}

		slots = append(slots, own...)
		for a := range snap.AllocsByJob(key.Namespace, key.ID) {
			if a.Canary && snap.Live(a) {
				canaries[slotKey{jobGroup{key, a.TaskGroup}, a.Index}] = l.usage.AmountOf(&a.Resources)
			}
		}
	}

	l.grant(snap, slots, canaries)
	return l
}

// addAmount adds b to a, which may be nil, and returns the result.
func addAmount(a, b state.QuotaAmount) state.QuotaAmount {
	if a == nil {
		return slices.Clone(b)
	}
	for i, n := range b {
		a[i] += n
	}
	return a
}

// jobQuota applies a quota to one job. A nil jobQuota allows everything.
type jobQuota struct {
	pass           *pass
	job            *state.Job
	quota          *state.Quota
	oversubscribed bool
	ledger         *quotaLedger      // nil until needed, because most jobs place nothing
	extra          state.QuotaAmount // by how much replacements will exceed their predecessors
}

// quotaOf returns the quota of a job, or nil.
func (p *pass) quotaOf(job *state.Job) *jobQuota {
	q := p.snap.QuotaOf(job.Namespace)
	if q == nil {
		return nil
	}
	return &jobQuota{
		pass: p, job: job, quota: q, oversubscribed: p.snap.MemoryOversubscription(state.PoolOf(job.NodePool)),
	}
}

func (q *jobQuota) usage() *state.QuotaUsage {
	if q.ledger != nil {
		return q.ledger.usage
	}
	p := q.pass
	if q.ledger = p.quotas[q.quota.Name]; q.ledger == nil {
		if p.quotas == nil {
			p.quotas = map[string]*quotaLedger{}
		}

		var onNodes fleetReservations
		if p.capacity != nil { // warnings need only the limits
			onNodes = p.capacity.fleet.reserved
		}
		q.ledger = newQuotaLedger(p.snap, q.quota, onNodes)
		p.quotas[q.quota.Name] = q.ledger
	}
	return q.ledger.usage
}

// amount returns the quota usage of an allocation on a node. For a nil node it returns the minimum over all nodes.
func (q *jobQuota) amount(spec *groupSpec, n *state.Node) state.QuotaAmount {
	has := &state.NodeResources{}
	if n != nil {
		has = &n.Resources
	}
	return q.usage().AmountOn(spec.group, has, q.oversubscribed)
}

// shortage returns the first limit that the allocation of an index on a node would exceed after replaced has stopped.
// Both n and replaced may be nil.
func (q *jobQuota) shortage(spec *groupSpec, index int, n *state.Node,
	replaced *state.Alloc) (short quotaShortage, found bool) {
	if q == nil {
		return short, false
	}
	u := q.usage()
	var freed state.QuotaAmount
	if replaced != nil && q.pass.snap.Holds(replaced) {
		freed = u.AmountOf(&replaced.Resources)
	}
	reserved := q.withheld(spec, index)

	for i, needs := range q.amount(spec, n) {
		line := u.Lines[i]
		line.Used += amountAt(q.extra, i) + amountAt(reserved, i) - amountAt(freed, i)
		if !line.Allows(needs) {
			line.Used = u.Lines[i].Used
			return quotaShortage{quota: q.quota.Name, line: line, needs: needs, reserved: amountAt(reserved, i)}, true
		}
	}
	return short, false
}

func amountAt(amount state.QuotaAmount, line int) int {
	if amount == nil {
		return 0
	}
	return amount[line]
}

// exhausted reports whether the quota allows no further allocation for an index of a group on any node.
func (q *jobQuota) exhausted(spec *groupSpec, index int, replaced *state.Alloc) bool {
	_, short := q.shortage(spec, index, nil, replaced)
	return short
}

// blocks reports whether the quota prevents another allocation of a group on the node of an existing allocation.
func (q *jobQuota) blocks(spec *groupSpec, existing *state.Alloc) bool {
	if q == nil {
		return false
	}
	_, short := q.shortage(spec, existing.Index, q.pass.snap.Node(existing.NodeID), nil)
	return short
}

// add counts allocations that the pass places on a node. A negative delta undoes placements.
func (q *jobQuota) add(spec *groupSpec, n *state.Node, delta int) {
	if q != nil {
		q.usage().Add(q.amount(spec, n), delta)
	}
}

// allowsResize reports whether the quota allows the growth of an allocation to a version.
func (q *jobQuota) allowsResize(a *state.Alloc, to *groupSpec, r *state.Resize) bool {
	if q == nil {
		return true
	}
	u := q.usage()
	reserved := q.withheld(to, a.Index)
	for i, more := range u.Growth(a, r) {
		line := u.Lines[i]
		line.Used += amountAt(q.extra, i) + amountAt(reserved, i)
		if !line.Allows(more) {
			return false
		}
	}
	return true
}

// addResize counts the growth of an allocation.
func (q *jobQuota) addResize(a *state.Alloc, r *state.Resize) {
	if q != nil {
		q.usage().Add(q.usage().Growth(a, r), 1)
	}
}

// reserve sets aside the quota that a replacement needs in addition to that of its predecessor.
func (q *jobQuota) reserve(spec *groupSpec, n *state.Node, replaced *state.Alloc) {
	if q == nil {
		return
	}
	more := q.amount(spec, n)
	for i, freed := range q.usage().AmountOf(&replaced.Resources) {
		more[i] = max(0, more[i]-freed)
	}
	q.extra = addAmount(q.extra, more)
}

// quotaKey returns a pseudo job key under which jobs wait for a quota. No real job has an empty namespace.
func quotaKey(q *state.Quota) state.JobKey { return state.JobKey{ID: q.Name} }

// eachWaitingForQuota calls yield with the waiting jobs whose quota limit or usage may have changed since an index.
func (q requeueSet) eachWaitingForQuota(snap *state.Snapshot, since uint64, yield func(state.JobKey)) {
	if first, ok := q.jobWaits.Min(); !ok || first.on.Namespace != "" {
		return
	}
	if snap.QuotaRulesIndex() > since {
		q.jobWaits.Scan(func(w jobWait) bool {
			if w.on.Namespace == "" {
				yield(w.key)
			}
			return w.on.Namespace == ""
		})
		return
	}
	seen := map[*state.Quota]bool{nil: true}
	for k := range snap.JobsDirtySince(since) {
		if quota := snap.QuotaOf(k.Namespace); !seen[quota] {
			seen[quota] = true
			q.eachWaitingFor(quotaKey(quota), yield)
		}
	}
}

// freeQuotaForCanary stops a slot's old allocation if the quota does not allow a canary alongside it. It never stops
// the last available allocation. It reports whether the canary will fit.
func (p *pass) freeQuotaForCanary(out *outcome, g *groupOutcome, r request) bool {
	q := out.layout.quota
	if q == nil || g.system != nil || r.kind != requestMissing {
		return false
	}
	s := &g.slots[r.index]
	if s.stopping != nil && q.blocks(r.spec, s.stopping) {
		fits := g.fitsAfterStop(r.spec, s.stopping, p.salt)
		if fits {
			g.waits.delay(waitForStop, "", r)
		}
		return fits
	}
	limit := min(g.rollout.Canaries, len(g.slots)-1)
	if len(s.live) != 1 || g.rollout.Canaries > limit || out.diff.unreachable[s.live[0]] ||
		!q.blocks(r.spec, s.live[0]) {
		return false
	}
	old := s.live[0]
	node := p.nodeToPrepare(out.diff, g, &r, old)
	if g.isReplacing(old) || !g.mayStop(out.diff, s, old, limit) || !g.fitsAfterStop(r.spec, old, p.salt) {
		return false
	}
	g.disrupt(out.diff, s, old)
	r.alongside = old
	r.description = because("stopped to fit a canary into quota %q", q.quota.Name)
	p.stopFor(out, g, r, node)
	return true
}

// isReplacing reports whether the pass may stop an allocation for a reason other than a canary.
func (g *groupDiff) isReplacing(a *state.Alloc) bool {
	return slices.ContainsFunc(g.replacements, func(rep replacement) bool { return rep.old == a }) ||
		slices.ContainsFunc(g.requests, func(r request) bool { return r.stop == a })
}

// fitsAfterStop reports whether an allocation fits on some node once old has stopped, and if so reserves the quota for
// it.
func (g *groupOutcome) fitsAfterStop(spec *groupSpec, old *state.Alloc, salt uint64) bool {
	s := g.searchFor(spec)
	s.stopped, s.replaces = []*state.Alloc{old}, old
	pos := g.findNode(spec, old.Index, salt)
	s.stopped, s.replaces = nil, nil
	if pos >= 0 {
		s.layout.quota.reserve(spec, s.fleet.nodes[pos].node, old)
	}
	return pos >= 0
}

// waitsForQuota reports whether only a change of the quota or its usage can help the unplaced requests of a version.
func (g *groupOutcome) waitsForQuota(spec *groupSpec) bool {
	replaces := func(r wait) bool {
		return r.kind != requestMissing || r.canary || cmp.Or(r.stopping, r.alongside) != nil
	}
	hasReservation := func(r wait) bool { return g.search.hasReservation(r.index) }
	return !g.waits.has(waitForStop) && g.search.layout.quota.exhausted(spec, -1, nil) &&
		!slices.ContainsFunc(g.unplaced(), replaces) && !slices.ContainsFunc(g.unplaced(), hasReservation)
}

// surplus returns the allocations of a job that count against its quota, are stopping, and will not be replaced.
func (p *pass) surplus(d *jobDiff) (out []*state.Alloc) {
	if d.surplus != nil {
		return *d.surplus
	}
	stops := map[*state.Alloc]bool{}
	for _, s := range d.stops {
		stops[s.alloc] = true
	}
	for a := range d.allocs() {
		if p.snap.Holds(a) && (a.DesiredStatus == state.DesiredStop || stops[a]) && !p.snap.WantsSlot(d.job, a) {
			out = append(out, a)
		}
	}
	d.surplus = &out
	return out
}

// awaitsSurplus reports whether an allocation that is blocked by its quota fits once the job's surplus allocations have
// stopped, and if so reserves the quota for it. old is the allocation that it replaces, or nil.
func (p *pass) awaitsSurplus(out *outcome, g *groupOutcome, r request, old *state.Alloc) bool {
	q := out.layout.quota
	if q == nil || g.system != nil || len(p.surplus(out.diff)) == 0 {
		return false
	}
	if _, short := q.shortage(r.spec, r.index, nil, old); !short {
		return false
	}
	u := q.usage()
	var freed state.QuotaAmount
	for _, a := range p.surplus(out.diff) {
		freed = addAmount(freed, u.AmountOf(&a.Resources))
	}
	u.Add(freed, -1)
	defer u.Add(freed, 1)
	if old != nil {
		return g.fitsAfterStop(r.spec, old, p.salt)
	}
	pos := g.findNode(r.spec, r.index, p.salt)
	if pos >= 0 {
		q.extra = addAmount(q.extra, q.amount(r.spec, p.capacity.fleet.nodes[pos].node))
	}
	return pos >= 0
}
