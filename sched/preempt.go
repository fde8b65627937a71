package sched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// If a job may preempt and no node has capacity, each of its allocations evicts allocations of lower priority on one
// node. Among all sufficient sets of victims, the scheduler picks the one with the lowest maximum priority, then the
// fewest allocations, then the lowest sum of priorities, then the least excess resources. Resources of allocations that
// are already stopping are used first. The new allocation is placed immediately, and starts once all stopping
// allocations on its node have stopped. It may also use the reservations of slots whose allocations it could evict.

// victims is a set of allocations on one node that must be evicted to place an allocation.
type victims struct {
	pos         int
	allocs      []*state.Alloc
	maxPriority int     // highest priority, or noPriority if the set is empty
	prioritySum int     // sum of the priorities
	excess      float64 // resources freed beyond the need, as fractions of the node
}

// better reports whether evicting v is less costly than evicting o, which may be nil.
func (v *victims) better(o *victims) bool {
	return o == nil || cmp.Or(
		cmp.Compare(v.maxPriority, o.maxPriority),
		cmp.Compare(len(v.allocs), len(o.allocs)),
		cmp.Compare(v.prioritySum, o.prioritySum),
		cmp.Compare(v.excess, o.excess),
		cmp.Compare(v.pos, o.pos),
	) < 0
}

// mayPreempt reports whether the scheduler configuration lets jobs of this type preempt.
func (p *pass) mayPreempt(job *state.Job) bool {
	return job.IdleTask() == "" && p.snap.Preemption().Allows(job.Type)
}

// preempt places a group's unplaced requests by evicting other allocations. It reports whether they fit into the plan.
func (p *pass) preempt(out *outcome, g *groupOutcome) (complete bool) {
	d, unplaced := out.diff, g.unplaced()
	if len(unplaced) == 0 || !p.mayPreempt(d.job) || g.victimsOf(d, &unplaced[0].request) != nil {
		return true
	}
	reqs := g.waits.take(waitForCapacity)
	for len(reqs) > 0 {
		first := reqs[0]
		n := slices.IndexFunc(reqs, func(r request) bool { return r.spec != first.spec || r.canary != first.canary })
		if n < 0 {
			n = len(reqs)
		}
		if first.kind != requestMissing || out.diff.job.AllAtOnce && g.batchOf(&first) == 0 { // already tried
			g.waits.delay(waitForCapacity, "", reqs[:n]...)
		} else if tried := p.preemptBatch(out, g, reqs[:n]); tried < n {
			g.waits.delay(waitForCapacity, "", reqs[tried:]...)
			return false
		}
		reqs = reqs[n:]
	}
	return true
}

// preemptBatch is like preempt for requests of one version of a group. It returns the number of requests that it tried.
func (p *pass) preemptBatch(out *outcome, g *groupOutcome, reqs []request) (tried int) {
	s, pr := g.searchFor(reqs[0].spec), p.syncPreemptor()
	allocs := p.builder.allocs
	bytes := p.builder.bytes + 3*recordBytes
	var placed []placement
	for ; tried < len(reqs); tried++ {
		if g.batchLimit.admit(len(placed)+1) == len(placed) { // max_parallel is reached
			g.waits.delay(waitForCapacity, "", reqs[tried:]...)
			tried = len(reqs)
			break
		}
		r := &reqs[tried]
		if tried > 0 && r.shape() != reqs[tried-1].shape() {
			bytes += recordBytes
		}
		if bytes += requestCost(s.spec, r) + nodeBytes + nodeIDBytes; !p.builder.withinLimits(allocs, bytes) {
			break
		}
		got := pr.find(s, r)
		if got == nil {
			g.waits.delay(waitForCapacity, "", *r)
			if !s.perSlot() { // the remaining requests would fail too
				g.waits.delay(waitForCapacity, "", reqs[tried+1:]...)
				tried = len(reqs)
				break
			}
			continue
		}
		placed = append(placed, pr.allocate(s, r, got, p.salt))
		allocs += 1 + len(got.allocs)
		for _, a := range got.allocs {
			bytes += stopCost(a, "")
		}
	}
	p.builder.place(p.capacity.fleet, out.diff.job, s.spec, placed, false)
	g.placed = append(g.placed, placed...)
	g.batchLimit.free -= len(placed)
	g.queueUnplaced()
	return tried
}

// preemptAtomic places all requests by preemption, or reports false and changes nothing.
func (p *pass) preemptAtomic(out *outcome, g *groupOutcome, reqs []request) (placed []placement, all bool) {
	if len(reqs) == 0 || !p.mayPreempt(out.diff.job) {
		return nil, false
	}
	s, pr := g.search, p.syncPreemptor()
	before, bytes := slices.Clone(s.free), p.builder.bytes
	for i := range reqs {
		got := pr.find(s, &reqs[i])
		if got == nil {
			break
		}
		placed = append(placed, pr.allocate(s, &reqs[i], got, p.salt))
		for _, a := range got.allocs {
			bytes += stopCost(a, "")
		}
	}
	if len(placed) == len(reqs) && (p.builder.unlimited || bytes <= planBytes/2) {
		return placed, true
	}
	for _, r := range placed {
		s.restoreReservations(r)
		s.layout.add(s.spec.group.Name, r.pos, -1)
		s.layout.quota.add(s.spec, s.fleet.nodes[r.pos].node, -1)
		if r.reserved != nil {
			s.assigned[r.pos] = slices.DeleteFunc(s.assigned[r.pos], func(g assignment) bool {
				return g.reservations == r.reserved
			})
		}
	}
	copy(s.free, before)
	p.preemptor = nil // its record of evictions is now wrong
	return nil, false
}

// couldPreempt reports whether preemption could place a replacement once its predecessor has stopped.
func (p *pass) couldPreempt(s *search, rep *replacement) bool {
	if !p.mayPreempt(rep.to.job) {
		return false
	}
	pr, r := p.syncPreemptor(), &request{index: rep.old.Index, spec: rep.to}
	home := s.fleet.position(rep.old.NodeID)
	s.slot, s.replaces = r.index+1, rep.old
	defer func() { s.replaces = nil }()
	if home >= 0 && s.eligible(home) {
		node := pr.afterEviction(s, home, append(allocsOf(pr.preemptible(rep.to, home)), rep.old))
		if s.spec.fits(node) {
			if !slices.ContainsFunc(node.withheld(s.spec), func(g grant) bool { return !g.footprint.empty() }) {
				return s.claimVictims(home, rep.old)
			}

			// Beside another slot's reservation, only find knows whether the store would accept the victims.
			pr.markStopped(rep.old)
			p.preemptor = nil // its record of stops is now wrong
		}
	}
	got := pr.find(s, r)
	return got != nil && s.claimVictims(got.pos, rep.old)
}

// claimVictims reserves a node for the replacement of old. It reports false if another slot of the group waits for the
// node, because both would count on the same victims.
func (s *search) claimVictims(pos int, old *state.Alloc) bool {
	waits := func(r *slotReservation) bool {
		return r.next != nil && r.slot.index != old.Index && r.slot == s.spec.slotKey(r.slot.index)
	}
	if slices.ContainsFunc(s.candidateAt(pos).reserved, waits) {
		return false
	}

	s.reserve(old.Index, pos, old)
	return true
}

// allocate places a request using the resources of its victims.
func (pr *preemptor) allocate(s *search, r *request, got *victims, salt uint64) placement {
	s.slot = r.index + 1
	node := pr.afterEviction(s, got.pos, got.allocs).unreserved(s.spec)
	names := s.allocateAvoiding(s.spec, got.pos, node.ports, node.claims, salt+uint64(got.pos))
	s.layout.add(s.spec.group.Name, got.pos, 1)
	s.layout.quota.add(s.spec, s.fleet.nodes[got.pos].node, 1)
	for _, a := range got.allocs {
		pr.markStopped(a)
	}
	return s.fill(placement{request: r, pos: got.pos, reserved: names, preempts: true, evicts: got.allocs})
}

// preemptor indexes the allocations on each node for preemption. It is created when the first job that may preempt
// cannot be placed, and loads nodes on demand.
type preemptor struct {
	snap        *state.Snapshot
	fleet       *fleet
	builder     *planBuilder
	seen        int             // number of plan records already processed
	stopped     map[string]bool // allocations that the plan stops or evicts
	nodes       []*nodeAllocs   // by node position
	loadedAll   bool            // all nodes have been loaded
	costs       map[*state.AllocGroup]*allocCost
	maxPriority map[*state.Job]int // highest priority that each job version may preempt
}

// nodeAllocs holds the allocations that use resources on a node.
type nodeAllocs struct {
	live     []nodeAlloc // lowest priority first
	stopping []*state.Alloc
	freeing  resources // total resources of the stopping allocations
}

type nodeAlloc struct {
	alloc *state.Alloc
	*allocCost
}

// allocCost holds the resources and priority shared by all allocations of an AllocGroup.
type allocCost struct {
	resources resources
	priority  int
}

func newPreemptor(snap *state.Snapshot, f *fleet, builder *planBuilder) *preemptor {
	return &preemptor{
		snap: snap, fleet: f, builder: builder, stopped: map[string]bool{}, nodes: make([]*nodeAllocs, len(f.nodes)),
		costs: map[*state.AllocGroup]*allocCost{}, maxPriority: map[*state.Job]int{},
	}
}

// syncPreemptor returns the pass's preemptor, updated to the current plan.
func (p *pass) syncPreemptor() *preemptor {
	if p.preemptor == nil {
		p.preemptor = newPreemptor(p.snap, p.capacity.fleet, p.builder)
	}
	h := p.preemptor
	for ; h.seen < len(h.builder.plan.Records); h.seen++ {
		rec := &h.builder.plan.Records[h.seen]
		for _, ref := range slices.Concat(rec.Stop, slices.Concat(rec.Evict...)) {
			if a := h.snap.Alloc(ref.AllocID); a != nil {
				h.markStopped(a)
			}
		}
	}
	return h
}

// markStopped records that the plan stops an allocation.
func (pr *preemptor) markStopped(a *state.Alloc) {
	if a.TerminalDesired() || !pr.snap.Holds(a) || pr.stopped[a.ID] {
		return
	}
	pr.stopped[a.ID] = true
	pos := pr.fleet.position(a.NodeID)
	if pos < 0 || pr.nodes[pos] == nil {
		return
	}
	allocs := pr.nodes[pos]
	allocs.live = slices.DeleteFunc(allocs.live, func(o nodeAlloc) bool { return o.alloc == a })
	allocs.stopping = append(allocs.stopping, a)
	allocs.freeing = plus(allocs.freeing, allocResources(&a.Resources))
}

// allocsOn returns the allocations on a node, and loads them if necessary.
func (pr *preemptor) allocsOn(pos int) *nodeAllocs {
	if allocs := pr.nodes[pos]; allocs != nil {
		return allocs
	}
	allocs := &nodeAllocs{}
	pr.nodes[pos] = allocs
	for a := range pr.snap.AllocsByNode(pr.fleet.nodes[pos].node.ID) {
		if !a.TerminalClient() {
			allocs.add(nodeAlloc{a, pr.costOf(a)}, pr.stopped)
		}
	}
	slices.SortStableFunc(allocs.live, func(a, b nodeAlloc) int { return a.priority - b.priority })
	return allocs
}

// loadAll loads all nodes job by job. This is several times faster than node by node, because a job's rows are
// adjacent.
func (pr *preemptor) loadAll() {
	if pr.loadedAll {
		return
	}
	pr.loadedAll = true
	type job struct {
		key      state.JobKey
		priority int
	}
	var jobs []job
	for k := range pr.snap.JobsOfAllocs() {
		jobs = append(jobs, job{k, pr.snap.PriorityOf(k)})
	}
	slices.SortStableFunc(jobs, func(a, b job) int { return a.priority - b.priority })
	all := make([]nodeAlloc, 0, pr.snap.AllocCount())
	places := make([]int32, 0, pr.snap.AllocCount())
	count := make([]int, len(pr.nodes))
	at := map[*state.AllocNode]int32{}
	for _, j := range jobs {
		var group *state.AllocGroup
		var cost *allocCost
		for a := range pr.snap.AllocsByJob(j.key.Namespace, j.key.ID) {
			if a.TerminalClient() {
				continue
			}
			if a.AllocGroup != group {
				group, cost = a.AllocGroup, pr.costOf(a)
			}
			pos, known := at[a.AllocNode]
			if !known {
				pos = int32(pr.fleet.position(a.NodeID))
				at[a.AllocNode] = pos
			}
			if pos >= 0 {
				all = append(all, nodeAlloc{a, cost})
				places = append(places, pos)
				count[pos]++
			}
		}
	}
	nodes := make([]nodeAllocs, len(pr.nodes))
	live := make([]nodeAlloc, len(all))
	from := 0
	for pos, n := range count {
		nodes[pos].live, from = live[from:from:from+n], from+n
		pr.nodes[pos] = &nodes[pos]
	}
	for i, pos := range places {
		pr.nodes[pos].add(all[i], pr.stopped)
	}
}

func (na *nodeAllocs) add(o nodeAlloc, ended map[string]bool) {
	if o.alloc.TerminalDesired() || len(ended) > 0 && ended[o.alloc.ID] {
		na.stopping = append(na.stopping, o.alloc)
		na.freeing = plus(na.freeing, o.resources)
	} else {
		na.live = append(na.live, o)
	}
}

func (pr *preemptor) costOf(a *state.Alloc) *allocCost {
	s, known := pr.costs[a.AllocGroup]
	if !known {
		s = &allocCost{allocResources(&a.Resources), pr.snap.PriorityOf(jobOf(a))}
		pr.costs[a.AllocGroup] = s
	}
	return s
}

// preemptible returns the allocations on a node that the group may evict.
func (pr *preemptor) preemptible(spec *groupSpec, pos int) []nodeAlloc {
	if pr.lacksDiskSpace(spec, pos) {
		return nil
	}

	limit, live := pr.priorityLimit(spec), pr.allocsOn(pos).live
	for i, o := range live {
		if o.priority > limit {
			return live[:i]
		}
	}
	return live
}

// priorityLimit returns the highest priority that a group may preempt.
func (pr *preemptor) priorityLimit(spec *groupSpec) int {
	limit, known := pr.maxPriority[spec.job]
	if !known { // use the job's current priority, even for an older version
		limit = cmp.Or(pr.snap.Job(spec.job.Namespace, spec.job.ID), spec.job).Priority - state.PreemptionLead
		pr.maxPriority[spec.job] = limit
	}
	return limit
}

// afterEviction returns a node as it will be once its stopping allocations and the evicted ones have stopped.
func (pr *preemptor) afterEviction(s *search, pos int, evicted []*state.Alloc) *candidateNode {
	return pr.simulateEviction(*s.candidateAt(pos), s.spec, evicted, s.reservedOn(pos))
}

// simulateEviction implements afterEviction for a given node state. held lists the ports, cores and devices that the
// pass has reserved on the node.
func (pr *preemptor) simulateEviction(after candidateNode, spec *groupSpec, evicted []*state.Alloc,
	held reservations) *candidateNode {
	allocs := pr.allocsOn(after.pos)
	after.available = plus(after.available, allocs.freeing)
	for _, o := range evicted {
		after.available = plus(after.available, allocResources(&o.Resources))
	}
	after.stopped = slices.Concat(allocs.stopping, evicted)
	after.vacated = after.stopped
	after.reserved = slices.DeleteFunc(slices.Clone(after.reserved), func(r *slotReservation) bool {
		return r.priority <= pr.priorityLimit(spec)
	})
	if named := len(spec.staticPorts) + spec.dynamicPorts + spec.cores + len(spec.devices); named == 0 ||
		len(after.stopped) == 0 {
		return &after
	}
	// A port, core or device may be reserved for one allocation while another still holds it.
	total := &after.node.Resources
	held.ports = append(held.ports, total.ReservedPorts...)
	for _, o := range allocs.live {
		if !slices.Contains(evicted, o.alloc) {
			held.add(reservations{portsOf(o.alloc), coresAndDevicesOf(&o.alloc.Resources)})
		}
	}
	after.ports, after.claims = (*state.PortSet)(nil).With(held.ports...), (*claims)(nil).with(total, held.hardware)
	return &after
}

// preempted describes the allocations of a group that were preempted and have not been replaced.
func (d *jobDiff) preempted(group string) (out []string) {
	last := map[int]*state.Alloc{}
	for a := range d.allocs() {
		if b := last[a.Index]; a.TaskGroup == group && !a.Canary && (b == nil || newer(a, b)) {
			last[a.Index] = a
		}
	}
	for _, index := range slices.Sorted(maps.Keys(last)) {
		if a := last[index]; a.DesiredStatus == state.DesiredEvict && d.snap.WantsSlot(d.job, a) {
			out = append(out, a.Name+" was "+a.DesiredDescription)
		}
	}
	return out
}

// preemptFlags maps each job type to the flag that enables preemption for it.
var preemptFlags = map[string]string{
	state.JobTypeSystem: "--preempt-system-scheduler", state.JobTypeSysBatch: "--preempt-sysbatch-scheduler",
	state.JobTypeBatch: "--preempt-batch-scheduler", state.JobTypeService: "--preempt-service-scheduler",
}

// suggestPreemption suggests enabling preemption for the job's type if it is disabled and would help.
func (p *pass) suggestPreemption(g *groupOutcome) []state.Suggestion {
	job := g.spec.job
	if p.mayPreempt(job) || len(g.unplaced()) == 0 {
		return nil
	}
	s := g.searchFor(g.unplaced()[0].spec)
	pr := p.syncPreemptor()
	nodes := map[int]bool{}
	for i := range g.unplaced() {
		for _, l := range pr.lowerBounds(s, &g.unplaced()[i].request) {
			if nodes[l.pos] {
				continue
			}
			if got := pr.chooseVictims(s, l); got != nil && !pr.evictsForReservation(s, got) {
				nodes[l.pos] = true
			}
		}
		if !s.perSlot() {
			break
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	change := fmt.Sprintf("allow %s jobs to preempt lower-priority allocations: drover operator scheduler "+
		"set-config %s",
		job.Type, preemptFlags[job.Type])
	return []state.Suggestion{{Change: change, Nodes: len(nodes)}}
}

// lacksDiskSpace reports whether a group does not fit on a node because data has filled its disk. Evictions would only
// free reservations.
func (pr *preemptor) lacksDiskSpace(spec *groupSpec, pos int) bool {
	n := pr.fleet.nodeAt(pos)
	free := n.available.DiskMB + pr.allocsOn(pos).freeing.DiskMB
	filled := free < 0 || n.node.HasCondition(state.ConditionDiskSpaceLow)
	return filled && spec.res.DiskMB > free
}
