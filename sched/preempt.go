package sched

import (
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// A job that may preempt and finds no node with room takes the room of allocations of lower priority, on one node for
// each of its own. Of all that would do, those end whose highest priority is lowest; of these the fewest, then those
// of the lowest priorities, then those that free the least beyond what is needed. What is ending anyway frees its room
// first. The new allocation is placed at once, and starts when all that is ending on its node has ended.

// prey is what has to end on a node for one more allocation.
type prey struct {
	pos    int
	ends   []*state.Alloc
	top    int     // the highest of their priorities, less than any for nothing
	sum    int     // of their priorities
	excess float64 // what they free beyond what is needed, in shares of the node
}

// better orders prey: the less that is lost, the better.
func (p *prey) better(o *prey) bool {
	switch {
	case o == nil || p.top != o.top:
		return o == nil || p.top < o.top
	case len(p.ends) != len(o.ends):
		return len(p.ends) < len(o.ends)
	case p.sum != o.sum:
		return p.sum < o.sum
	case p.excess != o.excess:
		return p.excess < o.excess
	}
	return p.pos < o.pos
}

// mayPreempt reports whether the scheduler configuration lets jobs of this type preempt.
func (p *pass) mayPreempt(job *state.Job) bool { return p.snap.Preemption().Allows(job.Type) }

// preempt places what found no room on nodes where others make way. It reports whether the plan had room for that.
func (p *pass) preempt(out *outcome, g *groupOutcome) (whole bool) {
	if len(g.unplaced) == 0 || !p.mayPreempt(out.diff.job) {
		return true
	}
	reqs := g.unplaced
	g.unplaced = nil
	for len(reqs) > 0 {
		first := reqs[0]
		n := slices.IndexFunc(reqs, func(r request) bool { return r.ask != first.ask || r.canary != first.canary })
		if n < 0 {
			n = len(reqs)
		}
		if first.kind != missing || out.diff.job.AllAtOnce && g.turn(&first) == 0 { // these were tried before
			g.unplaced = append(g.unplaced, reqs[:n]...)
		} else if tried := p.preemptAlike(out, g, reqs[:n]); tried < n {
			g.unplaced = append(g.unplaced, reqs[tried:]...)
			return false
		}
		reqs = reqs[n:]
	}
	return true
}

// preemptAlike is preempt for requests of one version of a group. It returns how many it has tried.
func (p *pass) preemptAlike(out *outcome, g *groupOutcome, reqs []request) (tried int) {
	s, h := g.searchFor(reqs[0].ask), p.hunter()
	allocs := p.draft.allocs
	bytes := p.draft.bytes + 3*recordBytes
	var placed []placement
	for ; tried < len(reqs); tried++ {
		if g.turns.admit(len(placed)+1) == len(placed) { // these took all turns
			g.unplaced = append(g.unplaced, reqs[tried:]...)
			tried = len(reqs)
			break
		}
		r := &reqs[tried]
		if tried > 0 && r.shape() != reqs[tried-1].shape() {
			bytes += recordBytes
		}
		if bytes += requestCost(s.ask, r) + nodeBytes + nodeIDBytes; !p.draft.holds(allocs, bytes) {
			break
		}
		got := h.find(s, r)
		if got == nil {
			g.unplaced = append(g.unplaced, *r)
			if !s.perSlot() { // the others would find no more
				g.unplaced = append(g.unplaced, reqs[tried+1:]...)
				tried = len(reqs)
				break
			}
			continue
		}
		placed = append(placed, h.take(s, r, got, p.salt))
		allocs += 1 + len(got.ends)
		for _, a := range got.ends {
			bytes += stopCost(a, "")
		}
	}
	p.draft.place(p.capacity.fleet, out.diff.job, s.ask, placed, false)
	g.placed = append(g.placed, placed...)
	g.turns.free -= len(placed)
	g.giveTurns()
	return tried
}

// preemptWhole finds room for all of some requests by preemption, or reports false and changes nothing.
func (p *pass) preemptWhole(out *outcome, g *groupOutcome, reqs []request) (placed []placement, all bool) {
	if len(reqs) == 0 || !p.mayPreempt(out.diff.job) {
		return nil, false
	}
	s, h := g.search, p.hunter()
	before, bytes := slices.Clone(s.free), p.draft.bytes
	for i := range reqs {
		got := h.find(s, &reqs[i])
		if got == nil {
			break
		}
		placed = append(placed, h.take(s, &reqs[i], got, p.salt))
		for _, a := range got.ends {
			bytes += stopCost(a, "")
		}
	}
	if len(placed) == len(reqs) && (p.draft.unbounded || bytes <= planBytes/2) {
		return placed, true
	}
	for _, r := range placed {
		s.presence.add(s.ask.group.Name, r.pos, -1)
		s.presence.quota.add(s.ask, s.fleet.nodes[r.pos].node, -1)
		if r.names != nil {
			s.given[r.pos] = slices.DeleteFunc(s.given[r.pos], func(g given) bool { return g.names == r.names })
		}
	}
	copy(s.free, before)
	p.hunt = nil // it took them for ended
	return nil, false
}

// couldPreempt reports whether there would be a node for the next allocation of a slot once the old one has stopped and
// others have made way.
func (p *pass) couldPreempt(s *search, m *mover) bool {
	if !p.mayPreempt(m.to.job) {
		return false
	}
	h, r := p.hunter(), &request{index: m.old.Index, ask: m.to}
	home := s.fleet.position(m.old.NodeID)
	s.slot, s.replaces = r.index+1, m.old
	defer func() { s.replaces = nil }()
	if home >= 0 && s.open(home) && s.fleet.nodes[home].node.Level >= 3 {
		ends := allocsOf(h.below(m.to, home))
		if s.ask.fits(h.cleared(s, home, append(ends, m.old))) {
			return true
		}
	}
	return h.find(s, r) != nil
}

// take gives an allocation the room of its prey.
func (h *hunt) take(s *search, r *request, got *prey, salt uint64) placement {
	s.slot = r.index + 1
	there := h.cleared(s, got.pos, got.ends)
	names := s.grant(s.ask, got.pos, there.ports, there.claims, salt+uint64(got.pos))
	s.presence.add(s.ask.group.Name, got.pos, 1)
	s.presence.quota.add(s.ask, s.fleet.nodes[got.pos].node, 1)
	for _, a := range got.ends {
		h.end(a)
	}
	return placement{request: r, pos: got.pos, names: names, clears: true, evicts: got.ends}
}

// hunt knows what runs on the nodes. It is begun when the first job that may preempt finds no room, and reads a node
// when it is first asked about.
type hunt struct {
	snap     *state.Snapshot
	fleet    *fleet
	draft    *draft
	seen     int             // records of the draft that are taken into account
	ended    map[string]bool // allocations that the plan ends
	nodes    []*tenants      // by place
	surveyed bool            // all of them were read
	stakes   map[*state.AllocGroup]*stake
	reach    map[*state.Job]int // the highest priority that a version of a job may preempt
}

// tenants are the allocations on a node that hold something.
type tenants struct {
	live   []tenant // lowest priority first
	ending []*state.Alloc
	leaves room // what is ending holds
}

type tenant struct {
	alloc *state.Alloc
	*stake
}

// stake is what is the same for all allocations that share an AllocGroup.
type stake struct {
	room     room
	priority int
}

func newHunt(snap *state.Snapshot, f *fleet, d *draft) *hunt {
	return &hunt{
		snap: snap, fleet: f, draft: d, ended: map[string]bool{}, nodes: make([]*tenants, len(f.nodes)),
		stakes: map[*state.AllocGroup]*stake{}, reach: map[*state.Job]int{},
	}
}

// hunter is the hunt of the pass, as the plan stands now.
func (p *pass) hunter() *hunt {
	if p.hunt == nil {
		p.hunt = newHunt(p.snap, p.capacity.fleet, p.draft)
	}
	h := p.hunt
	for ; h.seen < len(h.draft.plan.Records); h.seen++ {
		rec := &h.draft.plan.Records[h.seen]
		for _, ref := range slices.Concat(rec.Stop, slices.Concat(rec.Evict...)) {
			if a := h.snap.Alloc(ref.AllocID); a != nil {
				h.end(a)
			}
		}
	}
	return h
}

// end notes that the plan ends an allocation.
func (h *hunt) end(a *state.Alloc) {
	if a.TerminalDesired() || !h.snap.Holds(a) || h.ended[a.ID] {
		return
	}
	h.ended[a.ID] = true
	pos := h.fleet.position(a.NodeID)
	if pos < 0 || h.nodes[pos] == nil {
		return
	}
	t := h.nodes[pos]
	t.live = slices.DeleteFunc(t.live, func(o tenant) bool { return o.alloc == a })
	t.ending = append(t.ending, a)
	t.leaves = plus(t.leaves, heldBy(&a.Resources))
}

// on reads a node.
func (h *hunt) on(pos int) *tenants {
	if t := h.nodes[pos]; t != nil {
		return t
	}
	t := &tenants{}
	h.nodes[pos] = t
	for a := range h.snap.AllocsByNode(h.fleet.nodes[pos].node.ID) {
		if !a.TerminalClient() {
			t.add(tenant{a, h.stakeOf(a)}, h.ended)
		}
	}
	slices.SortStableFunc(t.live, func(a, b tenant) int { return a.priority - b.priority })
	return t
}

// survey reads all nodes at once, job by job: rows of one job stand together, which makes that several times faster.
func (h *hunt) survey() {
	if h.surveyed {
		return
	}
	h.surveyed = true
	type job struct {
		key      state.JobKey
		priority int
	}
	var jobs []job
	for k := range h.snap.JobsOfAllocs() {
		jobs = append(jobs, job{k, h.snap.PriorityOf(k)})
	}
	slices.SortStableFunc(jobs, func(a, b job) int { return a.priority - b.priority })
	all := make([]tenant, 0, h.snap.AllocCount())
	places := make([]int32, 0, h.snap.AllocCount())
	count := make([]int, len(h.nodes))
	at := map[*state.AllocNode]int32{}
	for _, j := range jobs {
		var group *state.AllocGroup
		var of *stake
		for a := range h.snap.AllocsByJob(j.key.Namespace, j.key.ID) {
			if a.TerminalClient() {
				continue
			}
			if a.AllocGroup != group {
				group, of = a.AllocGroup, h.stakeOf(a)
			}
			pos, known := at[a.AllocNode]
			if !known {
				pos = int32(h.fleet.position(a.NodeID))
				at[a.AllocNode] = pos
			}
			if pos >= 0 {
				all = append(all, tenant{a, of})
				places = append(places, pos)
				count[pos]++
			}
		}
	}
	nodes := make([]tenants, len(h.nodes))
	live := make([]tenant, len(all))
	from := 0
	for pos, n := range count {
		nodes[pos].live, from = live[from:from:from+n], from+n
		h.nodes[pos] = &nodes[pos]
	}
	for i, pos := range places {
		h.nodes[pos].add(all[i], h.ended)
	}
}

// add adds an allocation.
func (t *tenants) add(o tenant, ended map[string]bool) {
	if o.alloc.TerminalDesired() || len(ended) > 0 && ended[o.alloc.ID] {
		t.ending = append(t.ending, o.alloc)
		t.leaves = plus(t.leaves, o.room)
	} else {
		t.live = append(t.live, o)
	}
}

func jobOf(a *state.Alloc) state.JobKey { return state.JobKey{Namespace: a.Namespace, ID: a.JobID} }

func (h *hunt) stakeOf(a *state.Alloc) *stake {
	s, known := h.stakes[a.AllocGroup]
	if !known {
		s = &stake{heldBy(&a.Resources), h.snap.PriorityOf(jobOf(a))}
		h.stakes[a.AllocGroup] = s
	}
	return s
}

// below are the allocations on a node that may end for one of a group.
func (h *hunt) below(a *ask, pos int) []tenant {
	most, known := h.reach[a.job]
	if !known { // the version may be an older one, the priority is the job's
		most = a.job.Priority - state.PreemptionLead
		if j := h.snap.Job(a.job.Namespace, a.job.ID); j != nil {
			most = j.Priority - state.PreemptionLead
		}
		h.reach[a.job] = most
	}
	live := h.on(pos).live
	for i, o := range live {
		if o.priority > most {
			return live[:i]
		}
	}
	return live
}

// cleared is a node once what is ending there has ended, and some more.
func (h *hunt) cleared(s *search, pos int, ends []*state.Alloc) *site {
	return h.clear(*s.site(pos), s.ask, ends, s.promised(pos))
}

// clear is cleared for a node as it is, given the ports, cores and devices that the pass has promised there.
func (h *hunt) clear(after site, a *ask, ends []*state.Alloc, held names) *site {
	t := h.on(after.pos)
	after.room = plus(after.room, t.leaves)
	for _, o := range ends {
		after.room = plus(after.room, heldBy(&o.Resources))
	}
	after.ends = slices.Concat(t.ending, ends)
	if named := len(a.static) + a.dynamic + a.cores + len(a.devices); named == 0 || len(after.ends) == 0 {
		return &after
	}
	// A port, core or device may be promised to one allocation while another still has it.
	of := &after.node.Resources
	held.ports = append(held.ports, of.ReservedPorts...)
	for _, o := range t.live {
		if !slices.Contains(ends, o.alloc) {
			held.add(names{portsOf(o.alloc), piecesOf(&o.alloc.Resources)})
		}
	}
	after.ports, after.claims = (*state.PortSet)(nil).With(held.ports...), (*claims)(nil).with(of, held.pieces)
	return &after
}

// preempted says which allocations of a group ended for others and are not back.
func (d *jobDiff) preempted(group string) (out []string) {
	last := map[int]*state.Alloc{}
	for a := range d.snap.AllocsByJob(d.job.Namespace, d.job.ID) {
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

// preemptFlags are the flags that let a type of jobs preempt.
var preemptFlags = map[string]string{
	state.JobTypeSystem: "--preempt-system-scheduler", state.JobTypeSysBatch: "--preempt-sysbatch-scheduler",
	state.JobTypeBatch: "--preempt-batch-scheduler", state.JobTypeService: "--preempt-service-scheduler",
}

// wouldPreempt suggests to let jobs of this type preempt, where that is off and would help.
func (p *pass) wouldPreempt(g *groupOutcome) []state.Suggestion {
	job := g.ask.job
	if p.mayPreempt(job) || p.snap.Level() < 3 || len(g.unplaced) == 0 {
		return nil
	}
	s := g.searchFor(g.unplaced[0].ask)
	h := p.hunter()
	nodes := map[int]bool{}
	for i := range g.unplaced {
		for _, l := range h.leads(s, &g.unplaced[i]) {
			if !nodes[l.pos] && h.suffices(s, l.pos, h.below(s.ask, l.pos)) {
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
	change := fmt.Sprintf("let %s jobs preempt work of lower priority: drover operator scheduler set-config %s",
		job.Type, preemptFlags[job.Type])
	return []state.Suggestion{{Change: change, Nodes: len(nodes)}}
}
