package sched

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// Cursor holds the state that Reconcile keeps between passes: the last snapshot's position, its fleet, and the jobs to
// evaluate again even if they do not change. It is a cache: with the zero Cursor, Reconcile evaluates everything and
// reaches the same result. A Cursor may be copied, and reused if the commands of a pass were lost, but only by one
// goroutine at a time.
type Cursor struct {
	opts       Options
	cluster    string
	generation uint64
	term       uint64
	level      int
	index      uint64
	passes     uint64 // gives passes over the same snapshot different seeds
	now        int64
	fleet      *fleet
	requeue    requeueSet
	plan       *expectedState // predicted result of the last plan; nil if there was none
	preemption state.PreemptionConfig
}

// expectedState is the state after a plan has been applied completely. In that case the next pass starts from it and
// examines only the other changes.
type expectedState struct {
	seed      [16]byte
	free      []freeResources
	converged []state.JobKey // jobs that then need nothing more
	jobs      []state.JobKey // all jobs that the plan changes
}

// NewCursor returns a cursor with the given options for which every job is dirty.
func NewCursor(opts Options) Cursor { return Cursor{opts: opts} }

// validFor reports whether the cursor describes an earlier point in the history of snap.
func (c Cursor) validFor(snap *state.Snapshot) bool {
	return c.fleet != nil && c.cluster == snap.ClusterID() && c.generation == snap.Generation() &&
		c.term == snap.LeadTerm() && c.preemption == snap.Preemption() && c.level == snap.Level() &&
		c.index <= snap.Index() && c.index >= snap.DirtyFloor()
}

// planApplied reports whether the last pass's plan, and no other, has been applied completely since that pass.
func (c Cursor) planApplied(snap *state.Snapshot) bool {
	plans, all := snap.PlansSince(c.index)
	switch {
	case !all:
		return false
	case c.plan == nil:
		return len(plans) == 0
	}
	return len(plans) == 1 && plans[0].Whole && plans[0].Seed == c.plan.seed
}

// advance returns the cursor for snap and the jobs to evaluate.
func (c Cursor) advance(snap *state.Snapshot, now int64) (next Cursor, jobs []*state.Job) {
	next = Cursor{
		opts: c.opts, cluster: snap.ClusterID(), generation: snap.Generation(), term: snap.LeadTerm(),
		index: snap.Index(), passes: c.passes + 1, now: now, preemption: snap.Preemption(), level: snap.Level(),
	}
	dirty := map[state.JobKey]bool{}
	markDirty := func(k state.JobKey) { dirty[k] = true }
	if !c.validFor(snap) {
		next.fleet, next.requeue = newFleet(snap), newRequeueSet()
		for j := range snap.Jobs() {
			dirty[keyOf(j)] = true
		}
		for a := range snap.Allocs() { // includes deleted jobs
			dirty[state.JobKey{Namespace: a.Namespace, ID: a.JobID}] = true
		}
		return next, sortedJobs(snap, dirty)
	}
	applied := c.planApplied(snap)
	fleet, gained := c.advanceFleet(snap, applied)
	fleet, released := c.advanceReservations(snap, applied, fleet)
	for _, pos := range released {
		gained = append(gained, fleet.nodeAt(pos))
	}
	next.fleet, next.requeue = fleet, c.requeue.clone()
	c.requeue.pending.Scan(func(k state.JobKey) bool { dirty[k] = true; return true })
	c.eachDirtyJob(snap, applied, markDirty)
	if c.requeue.jobWaits.Len() > 0 {
		for on := range snap.JobsDirtySince(c.index) {
			c.requeue.eachWaitingFor(on, markDirty)
		}
	}
	c.requeue.eachWaitingForQuota(snap, c.index, markDirty)
	if snap.VolumesIndex() > c.index {
		c.requeue.eachWaitingFor(volumesKey(), markDirty)
		eachMovingJob(snap, markDirty)
	}
	if snap.VariablesIndex() > c.index {
		c.requeue.eachWaitingFor(variablesKey(), markDirty)
	}
	for _, n := range gained { // allocations that had to leave may fit again
		c.fleet.eachOverflowJob(snap, n.node.ID, markDirty)
	}
	nodesChanged := next.requeue.system.Len() > 0 && !fleet.sameNodes(c.fleet)
	next.requeue.eachReady(gained, nodesChanged, now, markDirty)
	if next.requeue.preempting.Len() > 0 {
		touched := c.changedNodes(snap, applied, fleet)
		for _, pos := range released {
			touched[pos] = true
		}
		next.requeue.eachPreempting(newPreemptor(snap, fleet, &planBuilder{}), touched, markDirty)
	}
	return next, sortedJobs(snap, dirty)
}

// advanceFleet updates the fleet with all changes or, if the plan was applied, with the changes other than the plan.
func (c Cursor) advanceFleet(snap *state.Snapshot, applied bool) (*fleet, []freeNode) {
	if !applied {
		return c.fleet.advance(snap, snap.NodesDirtySince(c.index))
	}
	f := c.fleet
	if c.plan != nil {
		clone := *f
		f, clone.free = &clone, c.plan.free
	}
	return f.advance(snap, snap.NodesNewsSince(c.index))
}

// advanceReservations updates the reservations of a fleet, and returns the positions of the nodes on which less may be
// reserved now.
func (c Cursor) advanceReservations(snap *state.Snapshot, applied bool, f *fleet) (next *fleet, released []int) {
	jobs, changed := snap.JobsDirtySince(c.index), map[state.JobKey]bool{}
	if applied {
		jobs = snap.JobsNewsSince(c.index)
	}
	for k := range jobs {
		changed[k] = true
	}
	if c.plan != nil {
		for _, k := range c.plan.jobs {
			changed[k] = true
		}
	}

	reserved, nodes := c.fleet.reserved.advance(snap, c.index, changed)
	for id := range nodes {
		if pos := f.position(id); pos >= 0 {
			released = append(released, pos)
		}
	}

	next = new(*f)
	next.reserved = reserved
	return next, released
}

// eachDirtyJob calls yield with each changed job. If the plan was applied completely, it yields only jobs with other
// changes and jobs whose rollout is waiting for allocations to become healthy.
func (c Cursor) eachDirtyJob(snap *state.Snapshot, applied bool, yield func(state.JobKey)) {
	if !applied {
		for k := range snap.JobsDirtySince(c.index) {
			yield(k)
		}
		if c.plan != nil {
			for _, k := range c.plan.converged {
				yield(k)
			}
		}
		return
	}
	for k := range snap.JobsNewsSince(c.index) {
		yield(k)
	}
	if c.requeue.rolling.Len() == 0 {
		return
	}
	for k := range snap.JobsDirtySince(c.index) {
		if _, rolls := c.requeue.rolling.Get(k); rolls && snap.AllocsServing(k) >= c.requeue.get(k).minHealthy {
			yield(k)
		}
	}
}

// sortedJobs returns the jobs with the given keys, ordered by descending priority and then by age.
func sortedJobs(snap *state.Snapshot, keys map[state.JobKey]bool) []*state.Job {
	jobs := make([]*state.Job, 0, len(keys))
	for k := range keys {
		j := snap.Job(k.Namespace, k.ID)
		if j == nil { // a deleted job needs no allocations
			j = &state.Job{Namespace: k.Namespace, ID: k.ID, Stop: true}
		} else if j.StartsRuns() { // only its child jobs have allocations
			parent := *j
			parent.TaskGroups = nil
			j = &parent
		}
		jobs = append(jobs, j)
	}
	slices.SortFunc(jobs, func(a, b *state.Job) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.CreateIndex, b.CreateIndex),
			compareKeys(keyOf(a), keyOf(b)))
	})
	return jobs
}

// seed returns the seed for the allocation IDs of a pass. It is unique among the passes of a cluster.
func (c Cursor) seed() [16]byte {
	h := sha256.New()
	fmt.Fprintf(h, "%q %d %d %d %d %d", c.cluster, c.generation, c.term, c.index, c.passes, c.now)
	return [16]byte(h.Sum(nil)[:16])
}

// salt derives a value that varies the choice of dynamic ports between passes.
func salt(seed [16]byte) uint64 { return binary.BigEndian.Uint64(seed[:8]) }
