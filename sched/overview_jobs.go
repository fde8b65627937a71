package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// headcount compares the allocations that a job wants with those that it has.
type headcount struct {
	wanted   int
	unplaced int
	slots    [conditions]int // the wanted allocations that exist, by condition
	ready    int             // slots with a ready allocation, also if that is crash looping or being replaced
	absent   int             // wanted allocations that are overdue and neither placed nor counted as unplaced

	worst    *state.Alloc // the newest allocation in the worst condition that is a problem
	worstIs  condition
	canaries int   // canaries with a problem
	since    int64 // cluster time since when allocations have had a problem

	stuck []*state.Alloc     // that cannot stop
	down  []*state.TaskGroup // groups without a ready allocation, other than during their first start
}

// troubled is the number of allocations with a problem.
func (s *headcount) troubled() int {
	return s.slots[condNotReady] + s.slots[condFailed] + s.slots[condCrashing] + s.absent
}

// slotAllocs are the allocations of one index of a group that matter for its status.
type slotAllocs struct {
	newest *state.Alloc
	older  *state.Alloc // a live allocation that newest is to replace
}

// groupAllocs are the allocations of one group.
type groupAllocs struct {
	slots    []slotAllocs
	canaries []*state.Alloc
	stopping int   // allocations that are stopping in time
	replaced bool  // an allocation was recently stopped while the job kept running
	changed  int64 // cluster time at which an allocation last stopped
}

// job counts the allocations of a job, and adds its problems.
func (o *overview) job(j *state.Job) {
	s := o.headcount(j)
	c := &o.out.Allocs
	c.Wanted, c.Running = c.Wanted+s.wanted, c.Running+s.ready
	c.Pending = c.Pending + s.slots[condStarting]
	c.Missing = c.Missing + s.slots[condUnreachable]
	c.Failed += s.troubled() - s.absent
	if s.unplaced > 0 {
		o.add(state.Problem{
			Kind: state.ProblemUnplaced, Subject: subjectOf(j), Since: j.Blocked.Since, Count: s.unplaced,
			What: ofAll(s.unplaced, s.wanted, "has no place", "have no place"), Why: sentenceOf(j.Blocked.Reason),
		})
	}
	if len(s.stuck) > 0 {
		o.add(stopProblem(j, s.stuck))
	}
	if s.troubled()+s.canaries > 0 && o.isNews(j) {
		o.add(o.failingProblem(j, &s))
	}
	if !state.RunsToEnd(j.Type) {
		o.services(j, &s)
	}
}

// isNews is false for an older run of a job that starts runs.
func (o *overview) isNews(j *state.Job) bool {
	return j.ParentID == "" || j.CreateIndex >= o.newestRun[state.JobKey{Namespace: j.Namespace, ID: j.ParentID}]
}

// settled reports whether a job has exactly its wanted allocations and all are ready, and returns their number. It
// reads counters only, so it may return false for such a job.
func (o *overview) settled(j *state.Job) (wanted int, ok bool) {
	key := keyOf(j)
	if j.Blocked != nil || o.away[key] || o.snap.AllocsUnsettled(key) > 0 {
		return 0, false
	}
	serving := o.snap.AllocsServing(key)
	if j.Stop {
		return 0, serving == 0
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if g.Update.HealthCheck != state.HealthChecks && len(g.Checks()) > 0 {
			return 0, false // its allocations count as serving before a check has passed
		}
		wanted += j.CountInForce(g)
	}
	if state.OnEveryNode(j.Type) {
		return serving, serving > 0
	}
	return wanted, serving == wanted
}

// headcount inspects the allocations of a job.
func (o *overview) headcount(j *state.Job) (s headcount) {
	groups := o.sortAllocs(j, &s)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if !j.Stop {
			o.countGroup(j, g, cmp.Or(groups[g.Name], &groupAllocs{}), &s)
		}
	}
	return s
}

// sortAllocs returns the allocations of a job by group, and adds those that cannot stop to s.
func (o *overview) sortAllocs(j *state.Job, s *headcount) map[string]*groupAllocs {
	groups := map[string]*groupAllocs{}
	for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
		g := groups[a.TaskGroup]
		if g == nil {
			g = &groupAllocs{}
			groups[a.TaskGroup] = g
		}
		switch {
		case a.TerminalDesired():
			o.noteStopped(a, g, s)
		case a.CreateIndex < j.CreateIndex && a.TerminalClient(): // of a purged job with the same name
		case a.Canary:
			g.canaries = append(g.canaries, a)
		case o.wants(j, a):
			g.add(a)
		}
	}
	return groups
}

// wants reports whether an allocation is in a slot that the job wants now. A count changes only when its version is
// promoted.
func (o *overview) wants(j *state.Job, a *state.Alloc) bool {
	if g := j.Group(a.TaskGroup); g != nil && !j.Stop && !state.OnEveryNode(j.Type) {
		return a.Index < j.CountInForce(g)
	}
	return o.snap.WantsSlot(j, a)
}

// noteStopped records an allocation that was told to stop.
func (o *overview) noteStopped(a *state.Alloc, g *groupAllocs, s *headcount) {
	at := max(a.DesiredTime, a.ClientModifyTime)
	g.changed = max(g.changed, at)
	g.replaced = g.replaced || a.DesiredDescription != jobWasStopped && !a.Canary && o.within(at, startGrace)
	switch {
	case !o.snap.Holds(a):
	case o.cannotStop(a):
		s.stuck = append(s.stuck, a)
	default:
		g.stopping++
	}
}

func (g *groupAllocs) add(a *state.Alloc) {
	if more := a.Index + 1 - len(g.slots); more > 0 {
		g.slots = append(g.slots, make([]slotAllocs, more)...)
	}
	s := &g.slots[a.Index]
	if s.newest == nil || newer(a, s.newest) {
		s.newest, a = a, s.newest
	}
	if a != nil && !a.TerminalClient() {
		s.older = a
	}
}

// countGroup adds one group to s.
func (o *overview) countGroup(j *state.Job, g *state.TaskGroup, allocs *groupAllocs, s *headcount) {
	placed := 0
	before := *s
	restarted := false
	for _, slot := range allocs.slots {
		if slot.newest != nil {
			placed++
			slot = o.withoutAbandoned(j, slot)
			o.countSlot(slot, s)
			restarted = restarted || slot.newest.TaskStates.Restarts() > 0 || o.snap.Updating(slot.newest)
		}
	}
	for _, a := range allocs.canaries {
		if c := o.condition(a, o.status(a)); c >= condNotReady {
			s.canaries++
			s.note(a, c)
		}
	}
	o.countMissing(j, g, allocs, placed, s)
	outage := s.troubled() > before.troubled() || s.unplaced > before.unplaced || restarted || allocs.replaced ||
		placed == 0 && !o.within(max(j.SubmitTime, allocs.changed), startGrace)
	if s.ready == before.ready && j.CountInForce(g) > 0 && outage {
		s.down = append(s.down, g)
	}
}

// withoutAbandoned drops a failed replacement whose version the job no longer wants, as after a rollback. It is never
// rescheduled: the allocation that it was to replace keeps the slot.
func (o *overview) withoutAbandoned(j *state.Job, slot slotAllocs) slotAllocs {
	if slot.older == nil || !slot.newest.TerminalClient() {
		return slot
	}
	if d := (jobDiff{snap: o.snap, job: j, same: map[workKey]bool{}}); d.is(slot.newest, j) {
		return slot
	}
	return slotAllocs{newest: slot.older}
}

// countSlot adds one slot to s. While an allocation is being replaced, the slot is ready if the old one is.
func (o *overview) countSlot(slot slotAllocs, s *headcount) {
	a := slot.newest
	c := o.condition(a, o.status(a))
	if c == condComplete {
		return
	}
	ready := c == condReady || c == condCrashing && o.ready(a)
	if !ready && slot.older != nil {
		switch old := o.condition(slot.older, o.status(slot.older)); {
		case old == condReady:
			ready = true
			if c == condStarting || c == condNotReady && a.Health != state.HealthUnhealthy {
				c = condReady // the deployment's deadlines apply to the new one
			}
		case old >= condNotReady && c == condStarting:
			a, c = slot.older, old
		}
	}
	s.wanted++
	s.slots[c]++
	if ready {
		s.ready++
	}
	s.note(a, c)
}

// countMissing adds the wanted allocations of a group that do not exist to s.
func (o *overview) countMissing(j *state.Job, g *state.TaskGroup, allocs *groupAllocs, placed int, s *headcount) {
	unplaced, since := 0, max(j.SubmitTime, allocs.changed)
	if j.Blocked != nil {
		unplaced = j.Blocked.Groups[g.Name]
		since = max(since, j.Blocked.Since)
	}
	s.unplaced += unplaced
	if state.OnEveryNode(j.Type) || state.RunsToEnd(j.Type) {
		s.wanted += unplaced
		return
	}
	missing := j.CountInForce(g) - placed
	s.wanted += missing
	if n := missing - unplaced - allocs.stopping; n > 0 && !o.within(since, startGrace) {
		s.absent += n
		s.since = earlier(s.since, since)
	}
}

// status is the allocation's status as shown. It looks the node up only if the job has allocations on one that is not
// ready.
func (o *overview) status(a *state.Alloc) string {
	if len(o.away) > 0 && o.away[jobOf(a)] {
		return o.snap.ClientStatus(a)
	}
	return a.ClientStatus
}

// note keeps the allocation that best shows the job's problem.
func (s *headcount) note(a *state.Alloc, c condition) {
	if c < condNotReady {
		return
	}
	if c > s.worstIs || c == s.worstIs && reportedLater(a, s.worst) {
		s.worst, s.worstIs = a, c
	}
	since := a.CreateTime
	if c != condCrashing {
		since = max(since, a.ClientModifyTime)
	}
	s.since = earlier(s.since, since)
}

// reportedLater reports whether the last report of a is newer than that of b.
func reportedLater(a, b *state.Alloc) bool {
	return cmp.Or(cmp.Compare(a.ClientModifyTime, b.ClientModifyTime), cmp.Compare(a.ID, b.ID)) > 0
}

// allCurrent reports whether every wanted allocation of a job is ready and runs the job's current version.
func (o *overview) allCurrent(j *state.Job) bool {
	s := o.headcount(j)
	d := jobDiff{snap: o.snap, job: j, same: map[workKey]bool{}}
	outdated := func(a *state.Alloc) bool { return a.IsToRun() && !d.is(a, j) }
	return s.ready == s.wanted && !slices.ContainsFunc(slices.Collect(o.snap.AllocsByJob(j.Namespace, j.ID)), outdated)
}
