package sched

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// planBytes limits the encoded size of a plan to half of a Raft entry. Only an all_at_once group may exceed it, up to
// atomicPlanBytes.
const (
	planBytes       = state.MaxCommandBytes / 2
	atomicPlanBytes = state.MaxCommandBytes * 9 / 10
)

// Upper bounds on the encoded size of the parts of a plan, excluding names.
const (
	placeBytes    = 24
	portBytes     = 6
	coreBytes     = 5
	deviceBytes   = 3 + 6*128 // includes the instance name with worst-case escaping
	nodeBytes     = 64
	nodeIDBytes   = 36
	emptyBytes    = 130 // padding for a placement in columns that only others use
	stopBytes     = 120
	eventBytes    = 180
	recordBytes   = 240
	blockBytes    = 240
	rolloutBytes  = 400
	surgeBytes    = 4
	maxNamedBytes = planBytes / 4 // an allocation whose cores and devices need more is not placed
)

// planBuilder accumulates the changes of one pass in a columnar plan and enforces the plan's size limits.
type planBuilder struct {
	plan      state.ApplyPlan
	nodes     map[int]int // index in plan.Nodes, by fleet position
	allocs    int         // number placed or stopped
	bytes     int
	maxAllocs int
	unlimited bool // a dry run has no size limits

	preemptedJobs map[state.JobKey]bool // jobs with allocations that the plan preempts
}

func (b *planBuilder) empty() bool {
	p := &b.plan
	return len(p.Records)+len(p.Blocked)+len(p.Rollouts)+len(p.Updates)+len(p.Preparations) == 0
}

// nearlyEmpty reports whether the plan changes no allocation yet and is small.
func (b *planBuilder) nearlyEmpty() bool { return b.allocs == 0 && b.bytes < planBytes/4 }

// full reports whether the plan has reached a size limit.
func (b *planBuilder) full() bool { return !b.withinLimits(b.allocs, b.bytes) }

// withinLimits reports whether a plan of the given size may still grow.
func (b *planBuilder) withinLimits(allocs, bytes int) bool {
	return b.unlimited || allocs < b.maxAllocs && bytes <= planBytes
}

// admitStops returns how many of the stops fit into the plan.
func (b *planBuilder) admitStops(stops []stop) int {
	bytes := b.bytes + 2*recordBytes
	for i, s := range stops {
		bytes += placeBytes + stopCost(s.alloc, s.description.text)
		if !b.withinLimits(b.allocs+i, bytes) {
			return i
		}
	}
	return len(stops)
}

// admit returns how many of the requests fit into the plan.
func (b *planBuilder) admit(spec *groupSpec, reqs []request) int {
	bytes := b.bytes + 3*recordBytes
	for i := range reqs {
		bytes += requestCost(spec, &reqs[i]) + nodeBytes + nodeIDBytes // each may be on a different node
		if !b.withinLimits(b.allocs+i, bytes) {
			return i
		}
	}
	return len(reqs)
}

// fitsAtomically reports whether all requests fit into one record. Optional columns are counted for every request.
func (b *planBuilder) fitsAtomically(f *fleet, spec *groupSpec, reqs []request) bool {
	nodes := min(len(reqs), len(f.nodes))
	bytes := b.bytes + recordBytes + 3*f.longestID + nodes*(nodeBytes+f.longestID) + len(reqs)*emptyBytes
	for i := range reqs {
		bytes += requestCost(spec, &reqs[i])
	}
	return b.unlimited || bytes <= atomicPlanBytes
}

func requestCost(spec *groupSpec, r *request) int {
	n := placeBytes + portBytes*spec.dynamicPorts + spec.hardwareBytes
	if r.stop != nil {
		n += stopCost(r.stop, r.description.text)
	}
	if r.reschedules() {
		n += eventBytes
	}
	if r.alongside != nil {
		n += surgeBytes + len(r.alongside.ID)
	}
	return n
}

func stopCost(a *state.Alloc, description string) int {
	return stopBytes + len(a.ID) + 2*len(description)
}

// nodeIndex returns the index in the plan of the node at a fleet position, and adds the node if necessary.
func (b *planBuilder) nodeIndex(f *fleet, at int) int {
	pos, ok := b.nodes[at]
	if !ok {
		if b.nodes == nil {
			b.nodes = map[int]int{}
		}
		pos = len(b.plan.Nodes)
		b.nodes[at], b.plan.Nodes = pos, append(b.plan.Nodes, f.nodes[at].ref)
		b.bytes += nodeBytes + f.longestID
	}
	return pos
}

func (b *planBuilder) record(job *state.Job, group string) *state.PlanRecord {
	b.bytes += recordBytes + len(job.Namespace) + len(job.ID) + len(group)
	b.plan.Records = append(b.plan.Records, state.PlanRecord{
		Namespace: job.Namespace, JobID: job.ID, JobModifyIndex: job.JobModifyIndex, TaskGroup: group,
	})
	return &b.plan.Records[len(b.plan.Records)-1]
}

// stop adds stops without replacements. Consecutive stops of one group share a record.
func (b *planBuilder) stop(job *state.Job, stops []stop) {
	var rec *state.PlanRecord
	for _, s := range stops {
		if rec == nil || rec.TaskGroup != s.alloc.TaskGroup {
			rec = b.record(job, s.alloc.TaskGroup)
		}
		rec.Index = append(rec.Index, -1)
		rec.Node = append(rec.Node, -1)
		rec.Stop = append(rec.Stop, stopRef(s.alloc, s.description))
		b.allocs++
		b.bytes += placeBytes + stopCost(s.alloc, s.description.text)
	}
}

func stopRef(a *state.Alloc, why stopReason) state.StopRef {
	return state.StopRef{
		AllocID: a.ID, ModifyIndex: a.ModifyIndex, Desired: state.DesiredStop, Description: why.text, Cause: why.cause,
	}
}

// placement is a request that has been assigned a node.
type placement struct {
	*request
	pos      int
	reserved *reservations // nil if the allocation needs no ports, cores or devices

	used []*slotReservation // the reservations of its slot that it has ended

	preempts bool           // it starts after the stopping allocations on its node have stopped
	evicts   []*state.Alloc // allocations that it preempts
}

// reservations holds the ports, cores and devices that an allocation uses exclusively.
type reservations struct {
	ports    []int // dynamic ports
	hardware coresAndDevices
}

func (r *reservations) add(o reservations) {
	r.ports = append(r.ports, o.ports...)
	r.hardware.cores = append(r.hardware.cores, o.hardware.cores...)
	r.hardware.devices = append(r.hardware.devices, o.hardware.devices...)
}

// shape lists the columns that a placement needs. Placements of the same shape share a record, so that simple
// placements take only a few bytes each.
type shape struct{ stops, reschedules, alongside, preempts bool }

func (r *request) shape() shape {
	return shape{stops: r.stop != nil, reschedules: r.reschedules(), alongside: r.alongside != nil}
}

// byShape orders placements by the columns that they need, the simplest first.
func byShape(a, b placement) int {
	x, y := a.shape(), b.shape()
	return cmp.Or(order.Prefer(y.alongside, x.alongside), order.Prefer(y.reschedules, x.reschedules),
		order.Prefer(y.stops, x.stops))
}

// place adds placements of one version of a group, which must be all canaries or none. It adds one record per shape, or
// a single record if atomic is set. Preempting placements are added separately from others, unless atomic is set, and
// keep their order, because the victims of each depend on the resources that the previous ones took.
func (b *planBuilder) place(f *fleet, job *state.Job, spec *groupSpec, placed []placement, atomic bool) {
	preempts := slices.ContainsFunc(placed, func(r placement) bool { return r.preempts })
	if !atomic && !preempts && !slices.IsSortedFunc(placed, byShape) {
		placed = slices.SortedStableFunc(slices.Values(placed), byShape)
	}
	for len(placed) > 0 {
		n, want := len(placed), placed[0].shape()
		if atomic {
			want.stops = slices.ContainsFunc(placed, func(r placement) bool { return r.stop != nil })
			want.reschedules = slices.ContainsFunc(placed, func(r placement) bool { return r.reschedules() })
			want.alongside = false
		} else if i := slices.IndexFunc(placed, func(r placement) bool { return r.shape() != want }); i > 0 {
			n = i
		}
		want.preempts = preempts
		b.placeRecord(f, job, spec, placed[:n], want, atomic)
		placed = placed[n:]
	}
}

// placeRecord adds placements that share a record.
func (b *planBuilder) placeRecord(f *fleet, job *state.Job, spec *groupSpec, placed []placement, s shape, atomic bool) {
	rec := b.record(job, spec.group.Name)
	rec.Canary = placed[0].canary
	if spec.job.Version != job.Version {
		rec.JobVersion = &spec.job.Version
	}
	rec.Index = make([]int, 0, len(placed))
	rec.Node = make([]int, 0, len(placed))
	rec.Atomic = atomic
	for i := range placed {
		b.add(rec, f, &placed[i], s)
		b.bytes += requestCost(spec, placed[i].request)
	}
}

func (b *planBuilder) add(rec *state.PlanRecord, f *fleet, r *placement, s shape) {
	rec.Index = append(rec.Index, r.index)
	rec.Node = append(rec.Node, b.nodeIndex(f, r.pos))
	if r.reserved != nil {
		rec.Ports = append(rec.Ports, r.reserved.ports...)
		rec.Cores = append(rec.Cores, r.reserved.hardware.cores...)
		rec.Devices = append(rec.Devices, r.reserved.hardware.devices...)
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
	if s.alongside {
		rec.Beside = append(rec.Beside, r.alongside.ID)
	}
	if s.preempts {
		b.evict(rec, r.evicts)
	}
	b.allocs++
}

// evict adds the victims of the most recent placement.
func (b *planBuilder) evict(rec *state.PlanRecord, allocs []*state.Alloc) {
	refs := make([]state.StopRef, 0, len(allocs))
	for _, a := range allocs {
		refs = append(refs, state.StopRef{AllocID: a.ID, ModifyIndex: a.ModifyIndex, Desired: state.DesiredEvict})
		b.bytes += stopCost(a, "")
		if b.preemptedJobs == nil {
			b.preemptedJobs = map[state.JobKey]bool{}
		}
		b.preemptedJobs[state.JobKey{Namespace: a.Namespace, ID: a.JobID}] = true
	}
	rec.Evict = append(rec.Evict, refs)
	b.allocs += len(allocs)
}

// update changes an allocation to another version of its job in place, and resizes it if resize is set.
func (b *planBuilder) update(a *state.Alloc, to *state.Job, resize bool) {
	change := state.AllocUpdate{AllocID: a.ID, ModifyIndex: a.ModifyIndex, JobVersion: to.Version, Resize: resize}
	b.plan.Updates = append(b.plan.Updates, change)
	b.allocs++
	b.bytes += stopCost(a, "")
}

// setRollout adds a change of a rollout's state.
func (b *planBuilder) setRollout(c *state.RolloutChange) {
	b.plan.Rollouts = append(b.plan.Rollouts, *c)
	b.bytes += rolloutBytes + len(c.Namespace) + len(c.JobID) + 2*len(c.Rollout.Description)
	for name := range c.Rollout.Groups {
		b.bytes += rolloutBytes + len(name)
	}
}

// setBlocked adds a change of the reason why a job's allocations cannot be placed.
func (b *planBuilder) setBlocked(job *state.Job, blocked *state.Blocked) {
	b.plan.Blocked = append(b.plan.Blocked, state.BlockedChange{
		Namespace: job.Namespace, JobID: job.ID, JobModifyIndex: job.JobModifyIndex, Blocked: blocked,
	})
	b.bytes += blockBytes + len(job.Namespace) + len(job.ID)
	if blocked != nil {
		b.bytes += 2 * len(blocked.Reason)
		for g := range blocked.Groups {
			b.bytes += len(g) + 16
		}
	}
}

// batchLimit limits how many allocations of a batch group run concurrently. Lower indexes start first, but an index
// that cannot be placed does not block the others.
type batchLimit struct {
	limit  int // 0 for no limit
	free   int // how many more may start
	queued int // number waiting for others to finish
}

// newBatchLimit counts a group's allocations that may be running, including those that are still stopping.
func newBatchLimit(d *jobDiff, g *state.TaskGroup) batchLimit {
	t := batchLimit{limit: g.MaxParallel, free: g.MaxParallel}
	if t.limit == 0 {
		return t
	}
	for a := range d.allocs() {
		if a.TaskGroup == g.Name && d.snap.Holds(a) {
			t.free--
		}
	}
	t.free = max(t.free, 0) // if the limit was lowered, running allocations may finish
	return t
}

// admit returns how many of n allocations may start.
func (b *batchLimit) admit(n int) int {
	if b.limit == 0 {
		return n
	}
	return min(n, b.free)
}

// queueUnplaced counts unplaced requests as queued if the group has reached its concurrency limit.
func (g *groupOutcome) queueUnplaced() {
	if g.batchLimit.limit == 0 || g.batchLimit.free > 0 {
		return
	}
	found := len(g.unplaced())
	g.waits[waitForCapacity] = slices.DeleteFunc(g.unplaced(), func(w wait) bool { return w.kind == requestMissing })
	g.batchLimit.queued += found - len(g.unplaced())
}

// queueReason describes what the queued allocations are waiting for.
func (g *groupDiff) queueReason() string {
	return fmt.Sprintf("waits for other allocations to finish: %d of %d run at a time", g.batchLimit.limit,
		g.desiredCount())
}

// stopOne is like stop for a single allocation.
func (b *planBuilder) stopOne(job *state.Job, a *state.Alloc, why stopReason) {
	b.stop(job, []stop{{alloc: a, description: why}})
}
