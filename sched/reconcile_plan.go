package sched

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// planBytes bounds the encoded size of a plan: half of what one Raft entry may hold. Only an all_at_once group may be
// larger.
const (
	planBytes  = state.MaxCommandBytes / 2
	wholeBytes = state.MaxCommandBytes * 9 / 10
)

// Upper bounds of what an allocation takes in an encoded plan, names not counted.
const (
	placeBytes    = 24
	portBytes     = 6
	coreBytes     = 5
	deviceBytes   = 3 + 6*128 // with the name of the instance, whatever characters it has
	nodeBytes     = 64
	nodeIDBytes   = 36
	emptyBytes    = 130 // of one that replaces nothing, in a record of others that do
	stopBytes     = 120
	eventBytes    = 180
	recordBytes   = 240
	blockBytes    = 240
	rolloutBytes  = 400
	besideBytes   = 4
	maxNamedBytes = planBytes / 4 // an allocation whose cores and devices take more is not placed
)

// draft is a plan in the making: what one pass changes, in columns, within the bounds of one plan.
type draft struct {
	plan      state.ApplyPlan
	nodes     map[int]int // position in the plan's nodes by the node's place in the fleet
	allocs    int         // placed or stopped
	bytes     int
	maxAllocs int
	unbounded bool // nobody will carry it out

	losers map[state.JobKey]bool // jobs of which allocations end for others
}

func (d *draft) empty() bool {
	return len(d.plan.Records) == 0 && len(d.plan.Blocked) == 0 && len(d.plan.Rollouts) == 0 && len(d.plan.Updates) == 0
}

// young reports whether the plan changes no allocation yet, and says little else.
func (d *draft) young() bool { return d.allocs == 0 && d.bytes < planBytes/4 }

// full reports whether there is no room for more in the plan.
func (d *draft) full() bool { return !d.holds(d.allocs, d.bytes) }

// holds reports whether a plan of so many allocations and bytes may grow.
func (d *draft) holds(allocs, bytes int) bool {
	return d.unbounded || allocs < d.maxAllocs && bytes <= planBytes
}

// admitStops is how many of some stops there is room for.
func (d *draft) admitStops(stops []stop) int {
	bytes := d.bytes + 2*recordBytes
	for i, s := range stops {
		bytes += placeBytes + stopCost(s.alloc, s.description)
		if !d.holds(d.allocs+i, bytes) {
			return i
		}
	}
	return len(stops)
}

// admit is how many of some requests there is room for.
func (d *draft) admit(a *ask, reqs []request) int {
	bytes := d.bytes + 3*recordBytes
	for i := range reqs {
		bytes += requestCost(a, &reqs[i]) + nodeBytes + nodeIDBytes // each may be on a node of its own
		if !d.holds(d.allocs+i, bytes) {
			return i
		}
	}
	return len(reqs)
}

// holdsWhole reports whether all of some requests fit into one record. Columns that only some of them need are counted
// for all.
func (d *draft) holdsWhole(f *fleet, a *ask, reqs []request) bool {
	nodes := min(len(reqs), len(f.nodes))
	bytes := d.bytes + recordBytes + 3*f.longestID + nodes*(nodeBytes+f.longestID) + len(reqs)*emptyBytes
	for i := range reqs {
		bytes += requestCost(a, &reqs[i])
	}
	return d.unbounded || bytes <= wholeBytes
}

func requestCost(a *ask, r *request) int {
	n := placeBytes + portBytes*a.dynamic + a.namedBytes
	if r.stop != nil {
		n += stopCost(r.stop, r.description)
	}
	if r.reschedules() {
		n += eventBytes
	}
	if r.beside != nil {
		n += besideBytes + len(r.beside.ID)
	}
	return n
}

func stopCost(a *state.Alloc, description string) int {
	return stopBytes + len(a.ID) + 2*len(description)
}

// node is the position in the plan of the node at a place.
func (d *draft) node(f *fleet, at int) int {
	pos, there := d.nodes[at]
	if !there {
		if d.nodes == nil {
			d.nodes = map[int]int{}
		}
		pos = len(d.plan.Nodes)
		d.nodes[at], d.plan.Nodes = pos, append(d.plan.Nodes, f.nodes[at].ref)
		d.bytes += nodeBytes + f.longestID
	}
	return pos
}

func (d *draft) record(job *state.Job, group string) *state.PlanRecord {
	d.bytes += recordBytes + len(job.Namespace) + len(job.ID) + len(group)
	d.plan.Records = append(d.plan.Records, state.PlanRecord{
		Namespace: job.Namespace, JobID: job.ID, JobModifyIndex: job.JobModifyIndex, TaskGroup: group,
	})
	return &d.plan.Records[len(d.plan.Records)-1]
}

// stop adds stops that nothing replaces, a record for each run of one group.
func (d *draft) stop(job *state.Job, stops []stop) {
	var rec *state.PlanRecord
	for _, s := range stops {
		if rec == nil || rec.TaskGroup != s.alloc.TaskGroup {
			rec = d.record(job, s.alloc.TaskGroup)
		}
		rec.Index = append(rec.Index, -1)
		rec.Node = append(rec.Node, -1)
		rec.Stop = append(rec.Stop, stopRef(s.alloc, s.description))
		d.allocs++
		d.bytes += placeBytes + stopCost(s.alloc, s.description)
	}
}

func stopRef(a *state.Alloc, why string) state.StopRef {
	return state.StopRef{AllocID: a.ID, ModifyIndex: a.ModifyIndex, Desired: state.DesiredStop, Description: why}
}

// placement is a request with a node.
type placement struct {
	*request
	pos   int
	names *names // nil for an allocation that asks for nothing that has a name

	clears bool           // it starts once what is ending on its node has ended
	evicts []*state.Alloc // that end for it
}

// names are what an allocation has to itself of a node.
type names struct {
	ports  []int // dynamic ones
	pieces pieces
}

func (n *names) add(o names) {
	n.ports = append(n.ports, o.ports...)
	n.pieces.cores = append(n.pieces.cores, o.pieces.cores...)
	n.pieces.devices = append(n.pieces.devices, o.pieces.devices...)
}

// shape says which columns a placement needs. Placements of one shape share a record, so that plain ones take a few
// bytes each.
type shape struct{ stops, reschedules, beside, clears bool }

func (r *request) shape() shape {
	return shape{stops: r.stop != nil, reschedules: r.reschedules(), beside: r.beside != nil}
}

// byShape orders placements by the columns that they need.
func byShape(a, b placement) int {
	rank := func(s shape) (n int) {
		for i, has := range []bool{s.stops, s.reschedules, s.beside} {
			if has {
				n += 1 << i
			}
		}
		return n
	}
	return rank(a.shape()) - rank(b.shape())
}

// place adds placements of one version of a job's group, either all or none of them canaries: one record per shape, or
// a single one that is applied whole. Those that preempt are added apart from others, unless they are applied whole,
// and in their order: what has to end for one depends on the room that those before it took.
func (d *draft) place(f *fleet, job *state.Job, a *ask, placed []placement, atomic bool) {
	clears := slices.ContainsFunc(placed, func(r placement) bool { return r.clears })
	if !atomic && !clears && !slices.IsSortedFunc(placed, byShape) {
		placed = slices.SortedStableFunc(slices.Values(placed), byShape)
	}
	for len(placed) > 0 {
		n, want := len(placed), placed[0].shape()
		if atomic {
			want.stops = slices.ContainsFunc(placed, func(r placement) bool { return r.stop != nil })
			want.reschedules = slices.ContainsFunc(placed, func(r placement) bool { return r.reschedules() })
			want.beside = false
		} else if i := slices.IndexFunc(placed, func(r placement) bool { return r.shape() != want }); i > 0 {
			n = i
		}
		want.clears = clears
		d.placeAlike(f, job, a, placed[:n], want, atomic)
		placed = placed[n:]
	}
}

// placeAlike adds placements that share a record.
func (d *draft) placeAlike(f *fleet, job *state.Job, a *ask, placed []placement, s shape, atomic bool) {
	rec := d.record(job, a.group.Name)
	rec.Canary = placed[0].canary
	if a.job.Version != job.Version {
		rec.JobVersion = &a.job.Version
	}
	rec.Index = make([]int, 0, len(placed))
	rec.Node = make([]int, 0, len(placed))
	rec.Atomic = atomic
	for i := range placed {
		d.add(rec, f, &placed[i], s)
		d.bytes += requestCost(a, placed[i].request)
	}
}

func (d *draft) add(rec *state.PlanRecord, f *fleet, r *placement, s shape) {
	rec.Index = append(rec.Index, r.index)
	rec.Node = append(rec.Node, d.node(f, r.pos))
	if r.names != nil {
		rec.Ports = append(rec.Ports, r.names.ports...)
		rec.Cores = append(rec.Cores, r.names.pieces.cores...)
		rec.Devices = append(rec.Devices, r.names.pieces.devices...)
	}
	if s.stops {
		var ref state.StopRef
		if r.stop != nil {
			ref = stopRef(r.stop, r.description)
		}
		rec.Stop = append(rec.Stop, ref)
	}
	if s.reschedules {
		rec.Reschedule = append(rec.Reschedule, r.event)
	}
	if s.beside {
		rec.Beside = append(rec.Beside, r.beside.ID)
	}
	if s.clears {
		d.evict(rec, r.evicts)
	}
	d.allocs++
}

// evict adds what ends for the allocation placed last.
func (d *draft) evict(rec *state.PlanRecord, some []*state.Alloc) {
	refs := make([]state.StopRef, 0, len(some))
	for _, a := range some {
		refs = append(refs, state.StopRef{AllocID: a.ID, ModifyIndex: a.ModifyIndex, Desired: state.DesiredEvict})
		d.bytes += stopCost(a, "")
		if d.losers == nil {
			d.losers = map[state.JobKey]bool{}
		}
		d.losers[state.JobKey{Namespace: a.Namespace, ID: a.JobID}] = true
	}
	rec.Evict = append(rec.Evict, refs)
	d.allocs += len(some)
}

// update changes an allocation to another version of its job in place.
func (d *draft) update(a *state.Alloc, to *state.Job) {
	change := state.AllocUpdate{AllocID: a.ID, ModifyIndex: a.ModifyIndex, JobVersion: to.Version}
	d.plan.Updates = append(d.plan.Updates, change)
	d.allocs++
	d.bytes += stopCost(a, "")
}

// steer adds how a roll-out stands.
func (d *draft) steer(c *state.RolloutChange) {
	d.plan.Rollouts = append(d.plan.Rollouts, *c)
	d.bytes += rolloutBytes + len(c.Namespace) + len(c.JobID) + 2*len(c.Rollout.Description)
	for name := range c.Rollout.Groups {
		d.bytes += rolloutBytes + len(name)
	}
}

// block adds a change of why allocations of a job cannot be placed.
func (d *draft) block(job *state.Job, b *state.Blocked) {
	d.plan.Blocked = append(d.plan.Blocked, state.BlockedChange{
		Namespace: job.Namespace, JobID: job.ID, JobModifyIndex: job.JobModifyIndex, Blocked: b,
	})
	d.bytes += blockBytes + len(job.Namespace) + len(job.ID)
	if b != nil {
		d.bytes += 2 * len(b.Reason)
		for g := range b.Groups {
			d.bytes += len(g) + 16
		}
	}
}

// turns bound how many allocations of a group run at once. Those with the lowest indexes go first; an index that fits
// nowhere holds up nobody.
type turns struct {
	most   int // 0 for no bound
	free   int // how many more may start
	queued int // wait for others to end
}

// turnsOf counts what may be running, also what was told to stop and has not ended.
func turnsOf(d *jobDiff, g *state.TaskGroup) turns {
	t := turns{most: g.MaxParallel, free: g.MaxParallel}
	if t.most == 0 {
		return t
	}
	for a := range d.snap.AllocsByJob(d.job.Namespace, d.job.ID) {
		if a.TaskGroup == g.Name && d.snap.Holds(a) {
			t.free--
		}
	}
	t.free = max(t.free, 0) // the bound was lowered, and what runs is left to end
	return t
}

// admit is how many of n allocations may start.
func (t *turns) admit(n int) int {
	if t.most == 0 {
		return n
	}
	return min(n, t.free)
}

// giveTurns has those wait that fit nowhere, where others took all turns.
func (g *groupOutcome) giveTurns() {
	if g.turns.most == 0 || g.turns.free > 0 {
		return
	}
	found := len(g.unplaced)
	g.unplaced = slices.DeleteFunc(g.unplaced, func(r request) bool { return r.kind == missing })
	g.turns.queued += found - len(g.unplaced)
}

// held says what those wait for that may not start yet.
func (g *groupDiff) held() string {
	return fmt.Sprintf("waits for others to end: %d of %d run at once", g.turns.most, g.wanted())
}
