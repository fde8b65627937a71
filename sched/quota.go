package sched

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// A quota is never exceeded, not even during a deployment. To the planner a full quota is like a full cluster: an
// allocation that cannot start beside the one that it replaces starts after that one has stopped. Until then the freed
// amount is reserved, so that a blocked job of the same namespace cannot take it.

// quotaLedger is the usage of a quota, including what the pass has placed.
type quotaLedger struct {
	usage    *state.QuotaUsage
	reserved map[quotaGroup]state.QuotaAmount // for allocations that have stopped to be replaced
	total    state.QuotaAmount                // the sum of reserved
}

// quotaGroup names a group of a job.
type quotaGroup struct {
	job  state.JobKey
	name string
}

func newQuotaLedger(snap *state.Snapshot, q *state.Quota) *quotaLedger {
	l := &quotaLedger{usage: snap.QuotaUsage(q), reserved: map[quotaGroup]state.QuotaAmount{}}
	for key := range snap.QuotaJobs(q) {
		for _, a := range awaitingReplacement(snap, key) {
			group := quotaGroup{key, a.TaskGroup}
			amount := l.usage.AmountOf(&a.Resources)
			l.reserved[group] = sumOf(l.reserved[group], amount)
			l.total = sumOf(l.total, amount)
		}
	}
	return l
}

// sumOf adds b to a, which may be nil.
func sumOf(a, b state.QuotaAmount) state.QuotaAmount {
	if a == nil {
		return slices.Clone(b)
	}
	for i, n := range b {
		a[i] += n
	}
	return a
}

// awaitingReplacement returns the allocations of a job that the scheduler has stopped, that have ended, and whose
// slots are still empty.
func awaitingReplacement(snap *state.Snapshot, key state.JobKey) []*state.Alloc {
	job := snap.Job(key.Namespace, key.ID)
	if job == nil || job.Stop || state.RunsToEnd(job.Type) || snap.AllocsOver(key) == 0 {
		return nil
	}
	type slotKey struct {
		group string
		index int
	}
	last := map[slotKey]*state.Alloc{}
	taken := map[slotKey]bool{}
	for a := range snap.AllocsByJob(key.Namespace, key.ID) {
		k := slotKey{a.TaskGroup, a.Index}
		last[k], taken[k] = a, taken[k] || snap.Holds(a)
	}
	var out []*state.Alloc
	for k, a := range last {
		unwanted := a.DesiredDescription == jobWasStopped || a.DesiredDescription == countWasLowered(a.TaskGroup)
		if !taken[k] && a.DesiredStatus == state.DesiredStop && !unwanted && snap.WantsSlot(job, a) {
			out = append(out, a)
		}
	}
	return out
}

// jobQuota is a quota as one job sees it. A nil jobQuota allows everything.
type jobQuota struct {
	pass           *pass
	job            *state.Job
	quota          *state.Quota
	oversubscribed bool
	ledger         *quotaLedger      // nil until it is needed: most jobs place nothing
	kept           state.QuotaAmount // by which replacements will exceed the allocations that stop for them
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
		q.ledger = newQuotaLedger(p.snap, q.quota)
		p.quotas[q.quota.Name] = q.ledger
	}
	return q.ledger.usage
}

// amount is what an allocation counts on a node; with a nil node, the least that it counts on any.
func (q *jobQuota) amount(a *ask, n *state.Node) state.QuotaAmount {
	has := &state.NodeResources{}
	if n != nil {
		has = &n.Resources
	}
	return q.usage().AmountOn(a.group, has, q.oversubscribed)
}

// shortage returns the first limit that keeps an allocation off a node, once the allocation it replaces has ended. Both
// the node and the replaced allocation may be nil.
func (q *jobQuota) shortage(a *ask, n *state.Node, replaced *state.Alloc) (short quotaShortage, found bool) {
	if q == nil {
		return short, false
	}
	u := q.usage()
	var freed, reserved state.QuotaAmount
	if replaced != nil && q.pass.snap.Holds(replaced) {
		freed = u.AmountOf(&replaced.Resources)
	}
	// Groups with reservations ignore those of others, so that they cannot wait for each other.
	if freed == nil && q.ledger.reserved[quotaGroup{keyOf(q.job), a.group.Name}] == nil {
		reserved = q.ledger.total
	}
	for i, needs := range q.amount(a, n) {
		line := u.Lines[i]
		line.Used += part(q.kept, i) + part(reserved, i) - part(freed, i)
		if !line.Allows(needs) {
			line.Used = u.Lines[i].Used
			return quotaShortage{quota: q.quota.Name, line: line, needs: needs, reserved: part(reserved, i)}, true
		}
	}
	return short, false
}

func part(amount state.QuotaAmount, i int) int {
	if amount == nil {
		return 0
	}
	return amount[i]
}

// exhausted reports whether the quota allows no further allocation of a group on any node.
func (q *jobQuota) exhausted(a *ask, replaced *state.Alloc) bool {
	_, short := q.shortage(a, nil, replaced)
	return short
}

// blocks reports whether the quota keeps a further allocation of a group off a node of the size of an allocation's.
func (q *jobQuota) blocks(a *ask, beside *state.Alloc) bool {
	if q == nil {
		return false
	}
	_, short := q.shortage(a, q.pass.snap.Node(beside.NodeID), nil)
	return short
}

// add counts allocations that the pass places on a node or, with a negative number, takes back.
func (q *jobQuota) add(a *ask, n *state.Node, by int) {
	if q != nil {
		q.usage().Add(q.amount(a, n), by)
	}
}

// keep sets aside what a replacement needs beyond the allocation that stops for it.
func (q *jobQuota) keep(a *ask, n *state.Node, replaced *state.Alloc) {
	if q == nil {
		return
	}
	more := q.amount(a, n)
	for i, freed := range q.usage().AmountOf(&replaced.Resources) {
		more[i] = max(0, more[i]-freed)
	}
	q.kept = sumOf(q.kept, more)
}

// quotaKey stands for a quota among the jobs that others wait for. No job has an empty namespace.
func quotaKey(q *state.Quota) state.JobKey { return state.JobKey{ID: q.Name} }

// eachWaitingForQuota calls yield with the jobs whose quota may have changed, in limit or in usage, since an index.
func (a agenda) eachWaitingForQuota(snap *state.Snapshot, since uint64, yield func(state.JobKey)) {
	if first, some := a.waits.Min(); !some || first.on.Namespace != "" {
		return
	}
	if snap.QuotaRulesIndex() > since {
		a.waits.Scan(func(w waits) bool {
			if w.on.Namespace == "" {
				yield(w.key)
			}
			return w.on.Namespace == ""
		})
		return
	}
	seen := map[*state.Quota]bool{nil: true}
	for k := range snap.JobsDirtySince(since) {
		if q := snap.QuotaOf(k.Namespace); !seen[q] {
			seen[q] = true
			a.eachWaitingFor(quotaKey(q), yield)
		}
	}
}

// makeQuotaRoom stops the old allocation of a slot whose canary does not fit into the quota beside it. The last
// allocation that serves never stops for a canary. It reports whether the canary will fit.
func (p *pass) makeQuotaRoom(out *outcome, g *groupOutcome, r request) bool {
	q := out.presence.quota
	if q == nil || g.every != nil {
		return false
	}
	s := &g.slots[r.index]
	if s.leaving != nil && q.blocks(r.ask, s.leaving) {
		fits := g.fitsInstead(r.ask, s.leaving, p.salt)
		if fits {
			g.waits = append(g.waits, r)
		}
		return fits
	}
	limit := min(g.ro.Canaries, len(g.slots)-1)
	if len(s.live) != 1 || g.ro.Canaries > limit || out.diff.away[s.live[0]] || !q.blocks(r.ask, s.live[0]) {
		return false
	}
	old := s.live[0]
	if g.isReplacing(old) || !g.mayStop(out.diff, s, old, limit) || !g.fitsInstead(r.ask, old, p.salt) {
		return false
	}
	g.disrupt(out.diff, s, old)
	r.beside = old
	r.description = fmt.Sprintf("stopped to fit a canary into quota %q", q.quota.Name)
	g.first = append(g.first, r)
	p.draft.stop(out.diff.job, []stop{{old, r.description}})
	return true
}

// isReplacing reports whether the pass may stop an allocation for another reason than a canary.
func (g *groupDiff) isReplacing(a *state.Alloc) bool {
	return slices.ContainsFunc(g.movers, func(m mover) bool { return m.old == a }) ||
		slices.ContainsFunc(g.requests, func(r request) bool { return r.stop == a })
}

// fitsInstead reports whether some node takes an allocation once another has ended, and keeps the quota for it.
func (g *groupOutcome) fitsInstead(a *ask, old *state.Alloc, salt uint64) bool {
	s := g.searchFor(a)
	s.ends, s.replaces = []*state.Alloc{old}, old
	placed, _ := s.place([]request{{index: old.Index, ask: a}}, salt)
	s.ends, s.replaces = nil, nil
	for _, there := range placed {
		g.giveBack(there)
		s.presence.quota.keep(a, s.fleet.nodes[there.pos].node, old)
	}
	return len(placed) > 0
}

// waitsForQuota reports whether only a change of the quota or its usage can help the unplaced requests of a version.
func (g *groupOutcome) waitsForQuota(a *ask) bool {
	replaces := func(r request) bool { return r.kind != missing || r.canary || cmp.Or(r.leaving, r.beside) != nil }
	return len(g.waits) == 0 && g.search.presence.quota.exhausted(a, nil) && !slices.ContainsFunc(g.unplaced, replaces)
}

// surplus returns the allocations of a job that count against its quota, are stopping, and will not be replaced.
func (p *pass) surplus(d *jobDiff) (out []*state.Alloc) {
	if d.endingKnown {
		return d.ending
	}
	stops := map[*state.Alloc]bool{}
	for _, s := range d.stops {
		stops[s.alloc] = true
	}
	for a := range p.snap.AllocsByJob(d.job.Namespace, d.job.ID) {
		if p.snap.Holds(a) && (a.DesiredStatus == state.DesiredStop || stops[a]) && !p.snap.WantsSlot(d.job, a) {
			out = append(out, a)
		}
	}
	d.ending, d.endingKnown = out, true
	return out
}

// awaitsSurplus reports whether an allocation that its quota blocks fits once the job's surplus allocations have ended,
// and keeps the quota for it. old is the allocation that it replaces, or nil.
func (p *pass) awaitsSurplus(out *outcome, g *groupOutcome, r request, old *state.Alloc) bool {
	q := out.presence.quota
	if q == nil || g.every != nil || len(p.surplus(out.diff)) == 0 {
		return false
	}
	if _, short := q.shortage(r.ask, nil, old); !short {
		return false
	}
	u := q.usage()
	var freed state.QuotaAmount
	for _, a := range p.surplus(out.diff) {
		freed = sumOf(freed, u.AmountOf(&a.Resources))
	}
	u.Add(freed, -1)
	defer u.Add(freed, 1)
	if old != nil {
		return g.fitsInstead(r.ask, old, p.salt)
	}
	s := g.searchFor(r.ask)
	placed, _ := s.place([]request{{index: r.index, ask: r.ask}}, p.salt)
	for _, there := range placed {
		g.giveBack(there)
		q.kept = sumOf(q.kept, q.amount(r.ask, s.fleet.nodes[there.pos].node))
	}
	return len(placed) > 0
}
