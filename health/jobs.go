package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/order"
)

// jobCounts compares a job's desired allocations with its actual ones.
type jobCounts struct {
	wanted   int
	unplaced int
	slots    [numConditions]int // existing desired allocations, by condition
	ready    int                // slots with a ready allocation, even if crash looping or being replaced
	absent   int                // overdue allocations that are neither placed nor counted as unplaced

	worst          *state.Alloc // newest allocation in the worst problem condition
	worstCondition allocCondition
	canaries       int   // canaries with a problem
	since          int64 // cluster time at which the problems began

	affected []*state.Alloc     // allocations with a problem
	slow     []*state.Alloc     // replacements that are past their grace period, but may still become ready
	busy     []*state.Alloc     // allocations that are not ready, but are the last endpoints of their services
	stuck    []*state.Alloc     // allocations that cannot stop
	down     []*state.TaskGroup // groups without a ready allocation, other than during their first start
}

// unhealthy returns the number of allocations with a problem.
func (counts *jobCounts) unhealthy() int {
	return counts.slots[condNotReady] + counts.slots[condFailed] + counts.slots[condCrashing] + counts.absent
}

// slotAllocs holds the allocations that determine the status of one slot.
type slotAllocs struct {
	newest *state.Alloc
	older  *state.Alloc // live allocation that newest is replacing
}

// groupAllocs holds the allocations of one group.
type groupAllocs struct {
	slots    []slotAllocs
	canaries []*state.Alloc
	stopping int   // allocations that are stopping and not overdue
	replaced bool  // an allocation was recently stopped while the job kept running
	changed  int64 // cluster time at which an allocation last stopped
	woken    int64 // see wokenAt
}

// checkJob counts the allocations of a job and reports its problems.
func (o *overview) checkJob(j *state.Job) {
	j = o.snap.WithRetainedGroups(j)
	counts := o.countAllocs(j)
	c := &o.out.Allocs
	if !o.isLatestRun(j) && o.snap.JobStatus(j) == state.JobStatusDead { // its failures are resolved
		counts.wanted -= counts.slots[condFailed]
		counts.slots[condFailed] = 0
	}
	c.Wanted += counts.wanted
	c.Running += counts.ready
	c.Pending += counts.slots[condStarting]
	c.Missing += counts.slots[condUnreachable]
	c.Failed += counts.unhealthy() - counts.absent
	if counts.unplaced > 0 {
		o.add(state.Problem{
			Kind: state.ProblemUnplaced, Subject: status.JobSubject(j), Since: j.Blocked.Since, Count: counts.unplaced,
			What: countPhrase(counts.unplaced, counts.wanted, "cannot be placed", "cannot be placed"),
			Why:  wording.Sentence(j.Blocked.Reason),
		})
	}
	if len(counts.stuck) > 0 {
		o.add(o.stopProblem(j, counts.stuck))
	}
	if counts.unhealthy()+counts.canaries > 0 && o.isLatestRun(j) {
		o.affected[status.JobSubject(j)] = counts.affected
		o.add(o.failingProblem(j, &counts))
	}
	o.warnOfSlowUpdate(j, counts.slow)
	o.warnOfLastEndpoints(j, &counts)
	if !state.RunsToEnd(j.Type) {
		o.checkServices(j, &counts)
	}
}

// rolloutCause returns the ID of the problem that explains a job's failed deployment, or "".
func (o *overview) rolloutCause(j *state.Job) string {
	unhealthy := func(a *state.Alloc) bool {
		return a.JobVersion == j.Version && a.Health == state.HealthUnhealthy && !o.lost[a.NodeID]
	}
	affected := o.affected[status.JobSubject(j)]
	onReadyNode := func(a *state.Alloc) bool { return !o.lost[a.NodeID] }

	if slices.ContainsFunc(slices.Collect(o.snap.AllocsByJob(j.Namespace, j.ID)), unhealthy) {
		if !slices.ContainsFunc(affected, onReadyNode) {
			return "" // the version is at fault, whatever else the job lacks
		}
	} else if j.Blocked != nil && len(j.Blocked.Groups) > 0 {
		return problemID(state.ProblemUnplaced, status.JobSubject(j))
	}
	return problemID(state.ProblemFailing, status.JobSubject(j))
}

// causeInGroup returns the ID of the problem that a job has if a group's allocations are missing or do not work.
func causeInGroup(j *state.Job, group string) string {
	if j.Blocked != nil && j.Blocked.Groups[group] > 0 {
		return problemID(state.ProblemUnplaced, status.JobSubject(j))
	}
	return problemID(state.ProblemFailing, status.JobSubject(j))
}

// nodesOf returns the nodes of allocations that have a problem. One that is still starting in place of a lost or failed
// allocation counts for the node of that one.
func (o *overview) nodesOf(allocs []*state.Alloc) (ids []string) {
	for _, a := range allocs {
		if !a.TerminalClient() && o.within(a.CreateTime, startGrace) && o.replacesFailure(a) {
			a = o.snap.Alloc(a.PreviousAllocation)
		}
		ids = append(ids, a.NodeID)
	}
	return ids
}

// allReady reports whether a job has exactly its desired allocations and all are ready, and returns their number. It
// reads only counters, so it may return a false negative.
func (o *overview) allReady(j *state.Job) (wanted int, ok bool) {
	key := order.KeyOf(j)
	if j.Blocked != nil || o.unreachable[key] || o.snap.AllocsUnsettled(key) > 0 || len(j.Predecessors()) > 0 {
		return 0, false
	}
	serving := o.snap.AllocsServing(key)
	if j.Stop {
		return 0, serving == 0
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if g.Update.HealthCheck != state.HealthChecks && len(g.Checks()) > 0 {
			return 0, false // the counter includes allocations whose checks have not passed yet
		}
		wanted += j.CountInForce(g)
	}
	if state.OnEveryNode(j.Type) {
		return serving, serving > 0
	}
	return wanted, serving == wanted
}

// countAllocs classifies and counts the allocations of a job.
func (o *overview) countAllocs(j *state.Job) (counts jobCounts) {
	j = o.snap.WithRetainedGroups(j)
	groups := o.allocsByGroup(j, &counts)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if !j.Stop {
			limit := counts.wanted + j.CountInForce(g)
			o.countGroup(j, g, cmp.Or(groups[g.Name], &groupAllocs{}), &counts)
			if j.Type == state.JobTypeBatch { // a failed allocation and its unplaced retry share a slot
				counts.wanted = min(counts.wanted, limit)
			}
		}
	}
	return counts
}

// allocsByGroup returns the allocations of a job by group, and adds those that cannot stop to counts.
func (o *overview) allocsByGroup(j *state.Job, counts *jobCounts) map[string]*groupAllocs {
	groups := map[string]*groupAllocs{}
	for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
		g := groups[a.TaskGroup]
		if g == nil {
			g = &groupAllocs{woken: wokenAt(j, a.TaskGroup)}
			groups[a.TaskGroup] = g
		}
		switch {
		case a.TerminalDesired():
			o.countStopped(a, g, counts)
		case a.CreateIndex < j.CreateIndex && a.TerminalClient(): // belongs to a purged job with the same name
		case a.Canary:
			g.canaries = append(g.canaries, a)
		case o.isDesired(j, a):
			g.add(a)
		}
	}
	return groups
}

// isDesired reports whether an allocation is in a slot that the job currently needs. A new count takes effect only when
// its version is promoted.
func (o *overview) isDesired(j *state.Job, a *state.Alloc) bool {
	if g := j.Group(a.TaskGroup); g != nil && !j.Stop && !state.OnEveryNode(j.Type) {
		return a.Index < j.CountInForce(g)
	}
	// Removing a node does not change the result of a run.
	return o.snap.WantsSlot(j, a) && (status.IsRun(j) || !o.snap.WasRemoved(a.NodeID))
}

// countStopped records an allocation whose desired status is terminal.
func (o *overview) countStopped(a *state.Alloc, g *groupAllocs, counts *jobCounts) {
	at := max(a.DesiredTime, a.ClientModifyTime)
	g.changed = max(g.changed, at)
	withJob := a.StopCause().Code == cause.JobStopped
	g.replaced = g.replaced || (!withJob && !a.Canary && o.within(at, startGrace) && a.DesiredTime >= g.woken)
	switch {
	case !o.snap.Holds(a), a.Fenced:
	case o.cannotStop(a):
		counts.stuck = append(counts.stuck, a)
	default:
		g.stopping++
	}
}

func (g *groupAllocs) add(a *state.Alloc) {
	if more := a.Index + 1 - len(g.slots); more > 0 {
		g.slots = append(g.slots, make([]slotAllocs, more)...)
	}
	s := &g.slots[a.Index]
	if s.newest == nil || order.Newer(a, s.newest) {
		s.newest, a = a, s.newest
	}
	if a != nil && !a.TerminalClient() {
		s.older = a
	}
}

// wokenAt returns the cluster time at which a group was scaled up from zero, if that was its last change, or else 0.
// Such a group is starting, not down.
func wokenAt(j *state.Job, group string) int64 {
	events := j.Scaled[group].Events
	i := slices.IndexFunc(events, func(e state.ScalingEvent) bool { return e.Resize == nil })
	if i >= 0 && events[i].From == 0 {
		return events[i].Time
	}
	return 0
}

// countGroup adds one group to counts.
func (o *overview) countGroup(j *state.Job, g *state.TaskGroup, allocs *groupAllocs, counts *jobCounts) {
	placed := 0
	before := *counts
	allocs.changed = max(allocs.changed, wokenAt(j, g.Name))
	restarted := false
	for _, slot := range o.withoutUnplaced(j, g, allocs.slots) {
		if slot.newest != nil {
			placed++
			slot = o.withoutAbandoned(j, slot)
			o.countSlot(slot, counts)
			restarted = restarted || o.wasRestarted(slot.newest)
		}
	}
	o.countCanaries(allocs.canaries, counts)
	if placed == 0 && o.awaitsPreparation(j, g) {
		return
	}
	// What the group waits for is reported if it has a problem.
	if placed == 0 && o.awaitsItsTurn(j, g) {
		counts.wanted += j.CountInForce(g)
		counts.slots[condStarting] += j.CountInForce(g)
		return
	}
	o.countMissing(j, g, allocs, placed, counts)
	if placed > 0 && counts.wanted == before.wanted { // all have completed
		return
	}
	outage := counts.unhealthy() > before.unhealthy() || counts.unplaced > before.unplaced || restarted ||
		allocs.replaced ||
		placed == 0 && !o.within(max(j.SubmitTime, allocs.changed), startGrace)
	if counts.ready == before.ready && j.CountInForce(g) > 0 && outage {
		counts.down = append(counts.down, g)
	}
}

// withoutUnplaced omits the lost allocations of a batch job whose replacements are counted as unplaced.
func (o *overview) withoutUnplaced(j *state.Job, g *state.TaskGroup, slots []slotAllocs) (rest []slotAllocs) {
	if j.Type != state.JobTypeBatch || j.Blocked == nil {
		return slots
	}

	unplaced := j.Blocked.Groups[g.Name]
	for _, slot := range slots {
		if unplaced > 0 && slot.newest != nil && o.status(slot.newest) == state.ClientLost {
			unplaced--
		} else {
			rest = append(rest, slot)
		}
	}
	return rest
}

func (o *overview) wasRestarted(a *state.Alloc) bool {
	return a.TaskStates.Restarts() > 0 || o.snap.Updating(a)
}

// countCanaries adds the canaries that have a problem to counts.
func (o *overview) countCanaries(canaries []*state.Alloc, counts *jobCounts) {
	for _, a := range canaries {
		if c := o.condition(a, o.status(a)); c >= condNotReady {
			counts.canaries++
			counts.recordProblem(a, c)
		}
	}
}

// awaitsOwnGroups reports whether only ordered dependencies keep a group from starting.
func awaitsOwnGroups(j *state.Job, g *state.TaskGroup) bool {
	if j.Blocked == nil {
		return false
	}

	unplaced, listed := j.Blocked.Groups[g.Name]
	unordered := func(d state.Dependency) bool { return !d.Ordered }
	return listed && unplaced == 0 && !slices.ContainsFunc(j.Dependencies(g), unordered)
}

// withoutAbandoned drops a failed replacement whose version is no longer desired, as after a rollback. Such an
// allocation is never rescheduled, and its predecessor keeps the slot.
func (o *overview) withoutAbandoned(j *state.Job, slot slotAllocs) slotAllocs {
	if slot.older == nil || !slot.newest.TerminalClient() {
		return slot
	}
	if o.scheduler.UpToDate(j)(slot.newest) {
		return slot
	}
	return slotAllocs{newest: slot.older}
}

// countSlot adds one slot to counts. While an allocation is being replaced, the slot is ready if the old one is.
func (o *overview) countSlot(slot slotAllocs, counts *jobCounts) {
	a := slot.newest
	c := o.servingCondition(a, counts)
	if c == condComplete {
		return
	}
	if c == condUnreachable && o.snap.WasRemoved(a.NodeID) { // the node is no longer reported
		c = condNotReady
	}
	ready := c == condReady || c == condCrashing && o.ready(a)
	if !ready && slot.older != nil {
		switch old := o.servingCondition(slot.older, counts); {
		case old == condReady:
			ready = true
			if c == condNotReady && o.mayBeSlow(a) {
				counts.slow, c = append(counts.slow, a), condStarting
			}
			if c == condStarting {
				c = condReady // the deployment's deadlines apply to the new one
			}
		case old >= condNotReady && c == condStarting:
			a, c = slot.older, old
		}
	}
	counts.wanted++
	counts.slots[c]++
	if ready {
		counts.ready++
	}
	counts.recordProblem(a, c)
}

// countMissing adds a group's desired allocations that do not exist to counts.
func (o *overview) countMissing(j *state.Job, g *state.TaskGroup, allocs *groupAllocs, placed int, counts *jobCounts) {
	unplaced, since := 0, max(j.SubmitTime, allocs.changed)
	if j.Blocked != nil {
		unplaced = j.Blocked.Groups[g.Name]
		since = max(since, j.Blocked.Since)
	}
	counts.unplaced += unplaced
	partial := j.AddsSuccessor(g.Name) || j.Predecessor(g.Name).Retained() // the deployment decides how many run
	if state.OnEveryNode(j.Type) || state.RunsToEnd(j.Type) || partial {
		counts.wanted += unplaced
		return
	}
	missing := j.CountInForce(g) - placed
	counts.wanted += missing
	if g.Ordered && placed > 0 { // they wait for a lower index, which is reported if it has a problem
		counts.slots[condStarting] += max(0, missing-unplaced)
		return
	}
	if n := missing - unplaced - allocs.stopping; n > 0 && !o.within(since, startGrace) {
		counts.absent += n
		counts.since = order.Earlier(counts.since, since)
	}
}

// status returns an allocation's displayed status. It looks up the node only if the job has allocations on a node that
// is not ready.
func (o *overview) status(a *state.Alloc) string {
	if len(o.unreachable) > 0 && o.unreachable[order.JobOf(a)] {
		return o.snap.ClientStatus(a)
	}
	return a.ClientStatus
}

// recordProblem keeps the allocation that best illustrates the job's problem.
func (counts *jobCounts) recordProblem(a *state.Alloc, c allocCondition) {
	if c < condNotReady {
		return
	}
	counts.affected = append(counts.affected, a)
	if c > counts.worstCondition || c == counts.worstCondition && reportedLater(a, counts.worst) {
		counts.worst, counts.worstCondition = a, c
	}
	since := a.CreateTime
	if c != condCrashing {
		since = max(since, a.ClientModifyTime)
	}
	counts.since = order.Earlier(counts.since, since)
}

// reportedLater reports whether the last report of a is newer than that of b.
func reportedLater(a, b *state.Alloc) bool {
	return cmp.Or(cmp.Compare(a.ClientModifyTime, b.ClientModifyTime), cmp.Compare(a.ID, b.ID)) > 0
}

// checkResizes reports the allocations of a job that their nodes cannot resize or are slow to resize.
func (o *overview) checkResizes(j *state.Job) {
	if o.snap.AllocsUnsettled(order.KeyOf(j)) == 0 {
		return
	}
	p := state.Problem{Kind: state.ProblemResize, Subject: status.JobSubject(j)}
	for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
		if !a.Resizing() || !a.IsToRun() || o.status(a) != state.ClientRunning ||
			a.ResizeError() == "" && o.within(a.DesiredTime, startGrace) {
			continue
		}
		p.Count++
		p.NodeIDs = append(p.NodeIDs, a.NodeID)
		p.Since, p.AllocID = order.Earlier(p.Since, a.DesiredTime), a.ID
		p.Why = fmt.Sprintf("Allocation %s on %s: %s", a.Name, a.NodeName,
			wording.Sentence(cmp.Or(a.ResizeError(), "the node has not reported the new limits")))
		p.Suggestions = []state.Suggested{{
			Text:    "Raise the resources in the job file, or restart the allocation to apply them",
			Command: allocCommand("restart", a),
		}}
	}
	if p.Count == 0 {
		return
	}
	p.What = "an allocation is not resized"
	if p.Count > 1 {
		p.What = fmt.Sprintf("%d allocations are not resized", p.Count)
	}
	o.add(p)
}

// checkSleeping reports the sleeping groups of a job that cannot wake.
func (o *overview) checkSleeping(j *state.Job) {
	if !j.HasSleepingGroup() {
		return
	}

	reasons := o.scheduler.CannotWake(j)
	for _, group := range slices.Sorted(maps.Keys(reasons)) {
		o.sleeping[len(o.out.Problems)] = group
		o.add(state.Problem{
			Kind: state.ProblemScaling, Subject: status.JobSubject(j), Why: reasons[group],
			What: fmt.Sprintf("group %s is sleeping and has no node to wake on", group),
			Suggestions: []state.Suggested{{
				Text:    "Make a node eligible that meets its constraints and has its volumes",
				Command: "drover node status",
			}},
		})
	}
}
