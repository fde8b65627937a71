package sched

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/order"
	"github.com/drover-io/drover/volumes/locality"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// notPromised is the slotReservation.since of a slot that the scheduler has not emptied itself.
const notPromised = math.MaxInt64

// plannedStops is the part of a plan that creates reservations for a job.
type plannedStops struct {
	allocs       map[string]bool // by ID
	preparations []state.Preparation
	now          int64
}

// reserver derives the reservations of one job.
type reserver struct {
	*jobDiff
	planned *plannedStops // nil for the snapshot as it is
	rows    map[order.Slot]*state.Preparation
	out     jobReservations
	covered map[*state.AllocGroup]bool // cache of covers
	nodeUp  map[string]bool            // cache of isLive, by node ID
}

// reservedGroup holds the versions that a group reserves capacity for.
type reservedGroup struct {
	next     *groupSpec // the version that an empty slot gets
	fallback *groupSpec // nil unless a deployment may be rolled back
	retained bool
}

// slotAllocs holds the allocations of a slot, except for canaries.
type slotAllocs struct {
	live  []*state.Alloc
	ended []*state.Alloc // stopping, terminal or lost
}

// reservationsOf returns the reservations of a job, which may be nil. A slot has one:
//
//   - on the node that has prepared its next allocation, once the allocation that this replaces is stopping;
//   - on the node of its data, while it is empty;
//   - on the node of its last allocation, if the scheduler has stopped that without preparing another node;
//   - for the fallback, if it cannot run two allocations and a deployment may be rolled back.
func reservationsOf(snap *state.Snapshot, job *state.Job, planned *plannedStops) jobReservations {
	if job == nil || job.Stop || job.StartsRuns() || job.Type == state.JobTypeSysBatch {
		return jobReservations{}
	}

	// Most jobs are spared the scan of their allocations.
	rows := snap.Preparations(job)
	hasEnded := snap.AllocsOver(keyOf(job)) > 0 && (!state.RunsToEnd(job.Type) || batchMayReserve(job))
	if !hasEnded && !mayLoseQuota(job) && !mayRollBack(job) && len(rows) == 0 && planned == nil {
		return jobReservations{}
	}

	rs := &reserver{
		jobDiff: &jobDiff{snap: snap, job: job, comparisons: map[comparison]bool{}}, planned: planned,
		covered: map[*state.AllocGroup]bool{}, nodeUp: map[string]bool{},
	}
	rs.loadRows(rows)
	groups := snap.WithRetainedGroups(job).TaskGroups
	for i := range groups {
		// The slots of such a group take turns, so together they have never had the capacity.
		if takesTurns := groups[i].MaxParallel > 0; !takesTurns && !job.IsBatchPod(groups[i].Name) {
			rs.addGroup(&groups[i])
		}
	}
	return rs.out
}

// batchMayReserve reports whether a batch job has been updated or has data.
func batchMayReserve(job *state.Job) bool { return job.Version > 0 || keepsData(job) }

// mayLoseQuota reports whether a service has data. An allocation on a down node does not count as ended, but frees its
// quota. The namespace may get one later, which does not update the cached reservations.
func mayLoseQuota(job *state.Job) bool { return job.Type == state.JobTypeService && keepsData(job) }

func keepsData(job *state.Job) bool {
	return slices.ContainsFunc(job.TaskGroups, func(g state.TaskGroup) bool { return g.KeepsData() })
}

func mayRollBack(job *state.Job) bool {
	return job.Version > 0 && job.Rollout != nil && job.Rollout.Status != state.RolloutSuccessful
}

// loadRows indexes the preparations whose predecessor is no longer live.
func (rs *reserver) loadRows(stored []*state.Preparation) {
	if rs.planned != nil {
		for i := range rs.planned.preparations {
			stored = append(stored, &rs.planned.preparations[i])
		}
	}

	rs.rows = map[order.Slot]*state.Preparation{}
	for _, row := range stored {
		slot, old := order.Slot{Group: row.TaskGroup, Index: row.Index}, rs.snap.Alloc(row.Replaces)
		rs.out.readsOtherJob = rs.out.readsOtherJob || (old != nil && jobOf(old) != keyOf(rs.job))

		rs.rows[slot] = row
		if row.NodeID == "" || (old != nil && rs.isLive(old)) {
			delete(rs.rows, slot)
		}
	}
}

func (rs *reserver) stopsNow(a *state.Alloc) bool {
	return rs.planned != nil && rs.planned.allocs[a.ID]
}

// isLive is like Snapshot.Live once the plan is applied.
func (rs *reserver) isLive(a *state.Alloc) bool {
	if a.TerminalDesired() || a.TerminalClient() || rs.stopsNow(a) {
		return false
	}

	up, known := rs.nodeUp[a.NodeID]
	if !known {
		up = rs.snap.Holds(a)
		rs.nodeUp[a.NodeID] = up
	}
	return up
}

// endTime returns when an allocation that is not live was stopped or exited, whichever came first.
func (rs *reserver) endTime(a *state.Alloc) int64 {
	at := int64(math.MaxInt64) // it is lost
	if a.TerminalClient() {
		at = a.ClientModifyTime
	}

	switch {
	case a.TerminalDesired():
		return min(at, cmp.Or(a.DesiredTime, a.ClientModifyTime))
	case rs.stopsNow(a):
		return min(at, rs.planned.now)
	}
	return at
}

// openSlots returns the slots of a group that may need a reservation, by index. fallback may be nil. Even in a
// deployment these are few, and the others cost little.
func (rs *reserver) openSlots(group *state.TaskGroup, fallback *groupSpec) map[int]*slotAllocs {
	count, slots := rs.countOf(group), map[int]*slotAllocs{}
	for slot := range rs.rows {
		if slot.Group == group.Name && slot.Index < count {
			slots[slot.Index] = &slotAllocs{}
		}
	}

	var settled []bool // by index
	var rest []*state.Alloc
	for a := range rs.allocs() {
		switch {
		case a.TaskGroup != group.Name || a.Canary || a.Index >= count:
		case rs.isLive(a) && rs.covers(a, fallback) && slots[a.Index] == nil:
			settled = append(settled, make([]bool, max(0, a.Index+1-len(settled)))...)
			settled[a.Index] = true
		default:
			rest = append(rest, a)
		}
	}

	for _, a := range rest {
		if a.Index < len(settled) && settled[a.Index] {
			continue
		}

		s := cmp.Or(slots[a.Index], &slotAllocs{})
		slots[a.Index] = s
		if rs.isLive(a) {
			s.live = append(s.live, a)
		} else if a.CreateIndex >= rs.job.CreateIndex { // not of a purged job with the same name
			s.ended = append(s.ended, a)
		}
	}
	return slots
}

// covers reports whether an allocation has all that a version, which may be nil, needs on its node.
func (rs *reserver) covers(a *state.Alloc, spec *groupSpec) bool {
	if spec == nil {
		return true
	}

	covers, known := rs.covered[a.AllocGroup]
	if !known || spec.cpuPerNode {
		more, _ := footprintOf(a).lacks(spec, rs.snap.Node(a.NodeID), nil)
		covers = more.empty()
		rs.covered[a.AllocGroup] = covers
	}
	return covers
}

// countOf returns the number of a group's slots, or an upper bound.
func (rs *reserver) countOf(group *state.TaskGroup) int {
	switch {
	case state.OnEveryNode(rs.job.Type) && group.Count > 0:
		return math.MaxInt
	case rs.job.Group(group.Name) == nil: // it is retained
		return group.Count
	}
	return rs.job.CountInForce(group)
}

// versionsOf returns the versions that a group reserves capacity for.
func (rs *reserver) versionsOf(group *state.TaskGroup) *reservedGroup {
	job := rs.job
	g := &reservedGroup{next: newGroupSpec(job, group).withVolumes(rs.snap), retained: job.Group(group.Name) == nil}
	if g.retained || !mayRollBack(job) {
		return g
	}

	rollout, inRollout := job.Rollout.Groups[group.Name]
	older := rs.snap.FallbackVersion(job, group.Name)
	if !inRollout || older == nil || snaprestore.StaysUpdated(group) {
		return g
	}

	g.fallback = versionSpec(rs.snap, job, older, group.Name)
	isHalted := effectiveStatus(job.Rollout) != state.RolloutRunning || rollout.Canarying()
	if isHalted && len(snaprestore.Conflicts(rs.snap, job, older, group.Name)) == 0 {
		g.next = g.fallback
	}
	return g
}

// addGroup adds the reservations of a group's slots.
func (rs *reserver) addGroup(group *state.TaskGroup) {
	g := rs.versionsOf(group)
	slots := rs.openSlots(group, g.fallback)
	for _, index := range slices.Sorted(maps.Keys(slots)) {
		s, row := slots[index], rs.rows[order.Slot{Group: group.Name, Index: index}]
		first := len(rs.out.all)
		prepared := row != nil && rs.addPrepared(g, s, row)
		if len(s.live) > 0 {
			rs.addFallback(g, s)
		} else if len(s.ended) > 0 {
			rs.addEmpty(g, s, prepared)
		}

		// The first reservation on a node covers the others.
		own := slices.CompactFunc(rs.out.all[first:], func(a, b *slotReservation) bool { return a.nodeID == b.nodeID })
		rs.out.all = rs.out.all[:first+len(own)]
	}
}

// add adds a reservation that the slot's allocations on its node count towards. last may be nil.
func (rs *reserver) add(r *slotReservation, s *slotAllocs, last *state.Alloc) {
	r.priority, r.jobWide = rs.job.Priority, len(rs.job.Predecessors()) > 0
	if last != nil && last.NodeID == r.nodeID {
		r.previous = footprintOf(last)
	}

	allocs := slices.Concat(s.live, s.ended)
	if last != nil && !slices.Contains(allocs, last) {
		allocs = append(allocs, last)
	}
	for _, a := range allocs {
		if a.NodeID == r.nodeID && rs.snap.Holds(a) {
			r.holders = append(r.holders, holderOf(a))
		}
	}
	rs.out.all = append(rs.out.all, r)
}

// addPrepared reserves the capacity of a prepared allocation that is still to be placed, and reports whether it did.
func (rs *reserver) addPrepared(g *reservedGroup, s *slotAllocs, row *state.Preparation) bool {
	job, next := rs.job, g.next
	if row.JobVersion != next.job.Version {
		isCanary := row.JobVersion == job.Version && job.Rollout != nil && job.Rollout.Status == state.RolloutRunning
		switch {
		case g.fallback != nil && row.JobVersion == g.fallback.job.Version:
			next = g.fallback
		case isCanary && !g.retained:
			next = versionSpec(rs.snap, job, job, row.TaskGroup)
		case len(s.live) > 0 || !row.Status.Ready:
			return false
		default: // the version has changed since the stop, as by scaling, and the slot keeps the node
		}
	}

	old := rs.snap.Alloc(row.Replaces)
	succeeds := func(a *state.Alloc) bool {
		return a.JobVersion == row.JobVersion || (row.CreateIndex > 0 && a.CreateIndex >= row.CreateIndex)
	}
	if slices.ContainsFunc(s.live, succeeds) || (old != nil && rs.isFinal(old, next)) {
		return false
	}

	r := &slotReservation{
		slot: next.slotKey(row.Index), nodeID: row.NodeID, since: notPromised, next: next, fallback: g.fallback,
	}
	if old != nil {
		r.since = rs.endTime(old)
		r.tied = len(s.live) == 0 && rs.dataNode(next, row.Index, old) == row.NodeID
	}
	rs.add(r, s, old)
	return true
}

// addEmpty adds the reservation of a slot without a live allocation.
func (rs *reserver) addEmpty(g *reservedGroup, s *slotAllocs, prepared bool) {
	last := slices.MaxFunc(s.ended, func(a, b *state.Alloc) int {
		return cmp.Or(cmp.Compare(rs.endTime(a), rs.endTime(b)), sign(newer(b, a), newer(a, b)))
	})
	if rs.wasReleased(last) || (g.retained && rs.hasSuccessor(last)) {
		return
	}

	r := &slotReservation{slot: g.next.slotKey(last.Index), nodeID: last.NodeID, since: notPromised}
	stopped := !last.TerminalClient() || rs.endTime(last) == last.DesiredTime
	if stopped = stopped && (last.TerminalDesired() || rs.stopsNow(last)); stopped {
		r.since = rs.endTime(last)
	}

	// An all_at_once job that is blocked would keep capacity that it cannot use, and could block another such job.
	waitsForOthers := rs.job.AllAtOnce && rs.job.Blocked != nil
	switch node := rs.dataNode(g.next, last.Index, last); {
	case node != "":
		r.nodeID, r.tied = node, true
	case prepared, waitsForOthers:
		return
	case !stopped && !g.keepsFallback(s, last):
		return
	}

	r.next, r.fallback = rs.mayRun(g.next, r.nodeID, last), rs.mayRun(g.fallback, r.nodeID, last)
	if r.next != nil || r.fallback != nil {
		rs.add(r, s, last)
	}
}

// wasReleased reports whether a slot gave up its capacity with its last allocation, although it exists again or still.
func (rs *reserver) wasReleased(last *state.Alloc) bool {
	why := last.StopCause().Code
	beforeStart := last.TerminalDesired() && last.ModifyIndex < rs.job.StartIndex && rs.startingRestore() == nil
	return beforeStart || why == cause.JobStopped || why == cause.CountLowered ||
		last.DesiredStatus == state.DesiredEvict
}

// hasSuccessor reports whether an allocation of a retained group has passed its capacity on to one of the job's groups.
func (rs *reserver) hasSuccessor(old *state.Alloc) bool {
	for _, row := range rs.rows {
		if row.Replaces == old.ID {
			return true
		}
	}

	for a := range rs.allocs() {
		sameSlot := a.NodeID == old.NodeID || (a.Index == old.Index && !state.OnEveryNode(rs.job.Type))
		if sameSlot && rs.job.Group(a.TaskGroup) != nil && newer(a, old) && rs.snap.Holds(a) {
			return true
		}
	}
	return false
}

// isFinal reports whether an allocation has ended in such a way that a version does not run in its slot again.
func (rs *reserver) isFinal(a *state.Alloc, spec *groupSpec) bool {
	if !a.TerminalClient() || a.TerminalDesired() || !rs.runsVersion(a, spec.job) {
		return false
	}
	return rs.snap.Completed(a) || rs.snap.Exited(a) || spec.group.ReschedulePolicy.Exhausted(a)
}

// mayRun returns a version if it may follow last on a node, and otherwise nil.
func (rs *reserver) mayRun(spec *groupSpec, nodeID string, last *state.Alloc) *groupSpec {
	if n := rs.snap.Node(nodeID); spec == nil || n == nil || !spec.admits(n) || rs.isFinal(last, spec) {
		return nil
	}
	return spec
}

// dataNode returns the ID of the node with the data of a slot whose last allocation is given, or "".
func (rs *reserver) dataNode(spec *groupSpec, index int, last *state.Alloc) string {
	snap, namespace := rs.snap, rs.job.Namespace
	rs.out.readsVolumes = rs.out.readsVolumes || len(spec.volumes) > 0
	for _, wanted := range spec.volumes {
		v := snap.Volume(snap.VolumeKey(namespace, wanted.SourceOf(index), wanted.Named()))
		if v != nil && v.NodeID != "" && !v.Remote() && !v.Deleted && wanted.At == "" {
			return v.NodeID
		}
	}

	n := snap.Node(last.NodeID)
	if n == nil {
		return ""
	}
	unmanaged := func(name string) bool { return snap.Volume(snap.VolumeKey(namespace, name, true)) == nil }
	inDirectory := spec.group.EphemeralDisk.Sticky || len(locality.NodePaths(spec.job, spec.group)) > 0
	if inDirectory || slices.ContainsFunc(spec.group.KeptOn(n, index), unmanaged) {
		return cmp.Or(snap.RestoredNode(last), n).ID
	}
	return ""
}

// keepsFallback reports whether a rollback would have to stop an allocation first: its group never runs two in a slot,
// or it was itself placed only once its predecessor had exited.
func (g *reservedGroup) keepsFallback(s *slotAllocs, a *state.Alloc) bool {
	if g.fallback == nil {
		return false
	}

	followed := func(old *state.Alloc) bool {
		exitedFirst := old.TerminalClient() && old.ClientModifyTime <= a.CreateTime
		return exitedFirst && old.NodeID == a.NodeID && old.StopCause().Code == cause.Replaced && newer(a, old) &&
			old.JobVersion == g.fallback.job.Version
	}
	return g.fallback.exclusive || slices.ContainsFunc(s.ended, followed)
}

// addFallback reserves what a rollback needs in addition to a slot's live allocation.
func (rs *reserver) addFallback(g *reservedGroup, s *slotAllocs) {
	a := s.live[0]
	needsMore := len(s.live) == 1 && !rs.covers(a, g.fallback)
	if !needsMore || !g.keepsFallback(s, a) || rs.mayRun(g.fallback, a.NodeID, a) == nil {
		return
	}

	r := &slotReservation{
		slot: g.fallback.slotKey(a.Index), nodeID: a.NodeID, since: a.CreateTime, fallback: g.fallback,
	}
	rs.add(r, s, a)
}
