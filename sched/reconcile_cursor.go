package sched

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// Cursor is what Reconcile remembers from one pass to the next: which snapshot it saw, the fleet of that snapshot, and
// the jobs to look at again although nothing of theirs may change. It is a cache: from the zero Cursor, Reconcile looks
// at everything and comes to the same end. It may be copied, and used again when the commands of a pass were lost, by
// one goroutine at a time.
type Cursor struct {
	opts       Options
	cluster    string
	generation uint64
	term       uint64
	index      uint64
	passes     uint64 // of this cursor: two passes over one snapshot must not use one seed
	now        int64
	fleet      *fleet
	agenda     agenda
	plan       *expected // what the last plan leads to; nil when there was none
	preemption state.PreemptionConfig
}

// expected is what will be once a plan has been applied whole. When it was, the next pass begins from it and looks only
// at what else is new.
type expected struct {
	seed    [16]byte
	free    []free
	settled []state.JobKey // jobs with nothing left to do then
}

// NewCursor returns a cursor for which everything is dirty, with settings of its own.
func NewCursor(opts Options) Cursor { return Cursor{opts: opts} }

// continues reports whether what the cursor remembers holds for an earlier part of snap's history.
func (c Cursor) continues(snap *state.Snapshot) bool {
	return c.fleet != nil && c.cluster == snap.ClusterID() && c.generation == snap.Generation() &&
		c.term == snap.LeadTerm() && c.preemption == snap.Preemption() &&
		c.index <= snap.Index() && c.index >= snap.DirtyFloor()
}

// met reports whether the plan of the last pass was applied whole since, and no other one.
func (c Cursor) met(snap *state.Snapshot) bool {
	plans, all := snap.PlansSince(c.index)
	switch {
	case !all:
		return false
	case c.plan == nil:
		return len(plans) == 0
	}
	return len(plans) == 1 && plans[0].Whole && plans[0].Seed == c.plan.seed
}

// advance returns the cursor of snap and the jobs to look at.
func (c Cursor) advance(snap *state.Snapshot, now int64) (next Cursor, jobs []*state.Job) {
	next = Cursor{
		opts: c.opts, cluster: snap.ClusterID(), generation: snap.Generation(), term: snap.LeadTerm(),
		index: snap.Index(), passes: c.passes + 1, now: now, preemption: snap.Preemption(),
	}
	dirty := map[state.JobKey]bool{}
	if !c.continues(snap) {
		next.fleet, next.agenda = newFleet(snap), newAgenda()
		for j := range snap.Jobs() {
			dirty[keyOf(j)] = true
		}
		for a := range snap.Allocs() { // jobs whose rows are gone
			dirty[state.JobKey{Namespace: a.Namespace, ID: a.JobID}] = true
		}
		return next, inOrder(snap, dirty)
	}
	met := c.met(snap)
	fleet, gained := c.advanceFleet(snap, met)
	next.fleet, next.agenda = fleet, c.agenda.clone()
	c.agenda.pending.Scan(func(k state.JobKey) bool { dirty[k] = true; return true })
	c.eachDirtyJob(snap, met, func(k state.JobKey) { dirty[k] = true })
	if c.agenda.waits.Len() > 0 {
		for on := range snap.JobsDirtySince(c.index) {
			c.agenda.eachWaitingFor(on, func(k state.JobKey) { dirty[k] = true })
		}
	}
	c.agenda.eachWaitingForQuota(snap, c.index, func(k state.JobKey) { dirty[k] = true })
	for _, n := range gained { // what had to leave may stay now
		c.fleet.eachShed(snap, n.node.ID, func(k state.JobKey) { dirty[k] = true })
	}
	others := next.agenda.every.Len() > 0 && !fleet.sameNodes(c.fleet)
	next.agenda.ready(gained, others, now, func(k state.JobKey) { dirty[k] = true })
	if next.agenda.hunters.Len() > 0 {
		touched := c.touched(snap, met, fleet)
		next.agenda.eachHunter(newHunt(snap, fleet, &draft{}), touched, now, func(k state.JobKey) { dirty[k] = true })
	}
	return next, inOrder(snap, dirty)
}

// advanceFleet moves the fleet forward by what has changed, or by what is new beside the plan.
func (c Cursor) advanceFleet(snap *state.Snapshot, met bool) (*fleet, []vacancy) {
	if !met {
		return c.fleet.advance(snap, snap.NodesDirtySince(c.index))
	}
	f := c.fleet
	if c.plan != nil {
		clone := *f
		f, clone.free = &clone, c.plan.free
	}
	return f.advance(snap, snap.NodesNewsSince(c.index))
}

// eachDirtyJob calls yield with the jobs that have changed. After a plan that was applied whole, those are enough that
// are new beside it, and those of which the next step of an update waits until allocations run.
func (c Cursor) eachDirtyJob(snap *state.Snapshot, met bool, yield func(state.JobKey)) {
	if !met {
		for k := range snap.JobsDirtySince(c.index) {
			yield(k)
		}
		if c.plan != nil {
			for _, k := range c.plan.settled {
				yield(k)
			}
		}
		return
	}
	for k := range snap.JobsNewsSince(c.index) {
		yield(k)
	}
	if c.agenda.rolling.Len() == 0 {
		return
	}
	for k := range snap.JobsDirtySince(c.index) {
		if _, rolls := c.agenda.rolling.Get(k); rolls && snap.AllocsServing(k) >= c.agenda.get(k).serving {
			yield(k)
		}
	}
}

// inOrder returns the rows of jobs, those of higher priority first, then the older ones.
func inOrder(snap *state.Snapshot, keys map[state.JobKey]bool) []*state.Job {
	jobs := make([]*state.Job, 0, len(keys))
	for k := range keys {
		j := snap.Job(k.Namespace, k.ID)
		if j == nil { // it wants nothing
			j = &state.Job{Namespace: k.Namespace, ID: k.ID, Stop: true}
		} else if j.StartsRuns() { // only those have allocations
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

func keyOf(j *state.Job) state.JobKey { return state.JobKey{Namespace: j.Namespace, ID: j.ID} }

// seed is that of the allocation IDs of a pass. No two passes of a cluster have the same.
func (c Cursor) seed() [16]byte {
	h := sha256.New()
	fmt.Fprintf(h, "%q %d %d %d %d %d", c.cluster, c.generation, c.term, c.index, c.passes, c.now)
	return [16]byte(h.Sum(nil)[:16])
}

// salt moves the choice of dynamic ports from pass to pass.
func salt(seed [16]byte) uint64 { return binary.BigEndian.Uint64(seed[:8]) }
