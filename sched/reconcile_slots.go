package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// reconcileSlots determines what each slot of a group needs.
func (g *groupDiff) reconcileSlots(d *jobDiff) {
	if g.waits.has(waitToStart) || g.waits.has(waitToRestore) {
		return
	}
	g.requests = make([]request, 0, g.empty)
	if g.system != nil {
		g.chooseCanaryNodes(d)
		g.requestOnFullNodes(d)
	} else {
		g.reconcileCanaries(d)
	}
	for i := range g.slots {
		g.reconcileSlot(d, &g.slots[i])
	}
	g.sortReplacements(d)
	if !slices.ContainsFunc(g.replacements, func(m replacement) bool { return g.mayMoveAsItIs(d, &m) }) {
		g.replaceImmediately(d, func(m *replacement) bool { return m.resizable })
	}
}

func (g *groupDiff) reconcileSlot(d *jobDiff, s *slot) {
	g.retireLost(d, s)
	if g.settleOneOff(d, s) || g.healBesideSuccessor(d, s) || g.settle(d, s) || g.stopUnstarted(d, s) {
		return
	}
	to := g.permittedSpec(d, s)
	if to == nil {
		g.leave(d, s)
		return
	}

	current, other := g.pruneSlot(d, s, to)
	d.live = append(d.live, s.live...)
	if len(s.live) > 1 && other != nil {
		g.leaving = append(g.leaving, other)
	}
	switch {
	case len(s.live) == 0:
		g.fillSlot(d, s, to)
	case current != nil:
		g.keep++
		g.retireFailedReplacement(d, s, current)
	case g.awaitsPromotion(d, s, other, to):
		g.keep++
	case d.unreachable[other]: // it may still be running, so it stays until its node returns or is down
		g.keep++
	default:
		g.addReplacement(d, s, other, to)
	}
}

// addReplacement schedules the replacement of an allocation that is outdated or must leave its node.
func (g *groupDiff) addReplacement(d *jobDiff, s *slot, old *state.Alloc, to *groupSpec) {
	rep := replacement{
		slot: s, old: old, to: to,
		reason: d.migrationReason(old, to), outdated: !d.runsVersion(old, to.job),
	}
	if rep.migrates = rep.reason.stops(); !rep.migrates {
		rep.reason = replacedBy(to.job)
	}

	// A change of only resources needs no new allocation, unless the group has just woken.
	if to != g.spec || !g.startedAsFallback(d, old) {
		rep.resizable = !d.failedWith(s, to.job) && d.resizable(old, to)
	}
	rep.advances = g.rollingIn(s) && rep.outdated && !g.isInFlight(d, s)
	rep.request = request{index: s.index, spec: to, kind: requestSurge, alongside: old, description: rep.reason}

	// If an earlier replacement in this slot has failed, the next one is subject to the reschedule policy.
	if !d.failedWith(s, to.job) || g.reschedule(d, &rep.request, s.terminal) {
		g.replacements = append(g.replacements, rep)
	}
}

// sortReplacements puts the most urgent replacements first, and computes the part of the budget that they need.
func (g *groupDiff) sortReplacements(d *jobDiff) {
	if len(g.replacements) == 0 {
		return
	}
	g.countUnready(d)
	urgency := func(m *replacement) int {
		switch {
		case !m.countsAsAvailable(d, m.old):
			return 0
		case m.migrates:
			return 1
		}
		return 2
	}
	if g.spec.group.Ordered {
		slices.Reverse(g.replacements)
	}
	slices.SortStableFunc(g.replacements, func(a, b replacement) int { return cmp.Compare(urgency(&a), urgency(&b)) })
}

// replaceImmediately turns replacements into requests that stop the old allocation in the same step. This applies to
// batch jobs and to groups that replace all allocations at the same time, except for what spares selects.
func (g *groupDiff) replaceImmediately(d *jobDiff, spares func(*replacement) bool) {
	g.replacements = slices.DeleteFunc(g.replacements, func(m replacement) bool {
		immediate := !spares(&m) && g.isImmediate(d, &m)
		if immediate {
			r := request{index: m.index, spec: m.to, kind: requestOutdated, stop: m.old, description: m.reason}
			g.requests = append(g.requests, r)
		}
		return immediate
	})
}

// isImmediate reports whether a replacement is exempt from the disruption budget.
func (g *groupDiff) isImmediate(d *jobDiff, m *replacement) bool {
	if m.outdated && g.spec.group.Update.Recreate {
		return !g.waits.has(waitToAdvance)
	}
	together := m.outdated && g.spec.group.Update.MaxParallel == 0 && !m.to.exclusive && !m.passesImageVolumes()
	return (together && !m.hasDuplicate()) || state.RunsToEnd(d.job.Type)
}

// mayMoveAsItIs reports whether an allocation must move while an update without a deployment may fit nowhere.
func (g *groupDiff) mayMoveAsItIs(d *jobDiff, m *replacement) bool {
	return m.migrates && !g.inRollout && g.mayRunOlder(d, m.slot) && d.runsVersion(m.old, g.previous.job)
}

// enforceDrainDeadlines stops the allocations on nodes whose drain deadline has passed.
func (g *groupDiff) enforceDrainDeadlines(d *jobDiff) {
	if len(d.evacuations.drains) == 0 {
		return
	}
	stopIfOverdue := func(a *state.Alloc) bool {
		drain := d.evacuations.drains[a.NodeID]
		if !d.isOverdue(drain) || d.keepsPlugin(a, drain) {
			return false
		}
		d.addStop(a, because("the drain deadline of its node has passed"))
		return true
	}
	for i := range g.slots {
		s := &g.slots[i]
		if len(s.live) > 0 {
			oldest := s.incumbent()
			s.live = slices.DeleteFunc(s.live, stopIfOverdue)
			if len(s.live) == 0 {
				s.overdue = oldest
			}
		}
		if s.canary != nil && stopIfOverdue(s.canary) {
			s.canary = nil
		}
	}
}

// reconcileCanaries maintains the desired number of canaries. Canaries are exempt from the disruption budget.
func (g *groupDiff) reconcileCanaries(d *jobDiff) {
	desired := 0
	if g.rollout.Canarying() && (g.status == state.RolloutRunning || g.status == state.RolloutPaused) {
		desired = g.rollout.Canaries
	}
	for i := range g.slots {
		s := &g.slots[i]
		if s.canary != nil && g.keepsCanary(d, s, i < desired) {
			continue
		}
		switch {
		case i < desired && !g.waits.has(waitToRun) && g.status == state.RolloutRunning:
			g.addRequest(d, request{index: i, spec: g.spec, canary: true}, s.terminalCanary)
		case i >= desired && s.terminalCanary != nil:
			d.addStop(s.terminalCanary, because("no longer a canary"))
		}
	}
}

// keepsCanary reports whether a slot's canary stays, and otherwise stops it. One that must move stays until its
// replacement can start, and while the group depends on it.
func (g *groupDiff) keepsCanary(d *jobDiff, s *slot, isDesired bool) bool {
	c, reason := s.canary, because("no longer a canary")
	isCurrent := isDesired && d.runsVersion(c, d.job)
	if isCurrent {
		reason = d.migrationReason(c, g.spec)
	}

	switch {
	case isCurrent && (!reason.stops() || d.unreachable[c]):
	case isCurrent && g.dependsOnCanary(d, s, c):
		g.awaitSuccessor(c, reason, "other allocations are healthy or it is promoted")
	case isCurrent && !g.waits.has(waitToRun):
		g.requests = append(g.requests, request{
			index: s.index, spec: g.spec, canary: true, kind: requestOutdated, stop: c, description: reason,
		})
	default: // gateSuccessor withdraws the stop while the group depends on it
		d.addStop(c, reason)
		s.canary = nil
		return false
	}

	d.live = append(d.live, c)
	return true
}

// pruneSlot leaves two allocations in a slot, apart from mayOvertake, or one if the up-to-date allocation is
// healthy. It returns the best allocation that may stay and the best of the others.
func (g *groupDiff) pruneSlot(d *jobDiff, s *slot, to *groupSpec) (current, other *state.Alloc) {
	for _, a := range s.live {
		if d.runsVersion(a, to.job) && !d.migrationReason(a, to).stops() {
			current = g.chooseSurvivor(d, a, current)
		} else {
			other = g.betterOutdated(d, a, other)
		}
	}
	if len(s.live) < 2 {
		return current, other
	}
	stays := func(a *state.Alloc) bool {
		if g.mayOvertake(d, a, current) || g.mayOvertake(d, a, other) {
			return true
		}
		if current == nil || a == current {
			return a == cmp.Or(current, other)
		}

		// The old allocation stays until its replacement is healthy, if it takes traffic or may still come to.
		return a == other && !d.healthy(current) && (d.needsBudget(a) || g.rolling())
	}
	s.live = slices.DeleteFunc(s.live, func(a *state.Alloc) bool {
		if stays(a) {
			return false
		}
		d.addStop(a, d.pruneReason(a, cmp.Or(current, other), to))
		g.surge--
		g.stopping = g.stopping || !d.unreachable[a]
		return true
	})
	return current, other
}

// pruneReason returns why an allocation is stopped in favor of kept.
func (d *jobDiff) pruneReason(a, kept *state.Alloc, to *groupSpec) stopReason {
	if reason := d.migrationReason(a, to); reason.stops() {
		return reason
	}
	if !d.runsVersion(a, to.job) {
		return replacedBy(to.job)
	}
	return because("duplicate of %s", kept.ID)
}

// better returns which of two allocations to keep; b may be nil.
func (d *jobDiff) better(a, b *state.Alloc) *state.Alloc {
	if b == nil {
		return a
	}
	// Of two equal ones, the older has run longer.
	if by := cmp.Compare(d.keepRank(a), d.keepRank(b)); by > 0 || (by == 0 && newer(b, a)) {
		return a
	}
	return b
}

// fillSlot handles a slot without a live allocation.
func (g *groupDiff) fillSlot(d *jobDiff, s *slot, to *groupSpec) {
	if s.isAbandoned() {
		g.finished++
		return
	}
	if s.awaited != nil && to.group.ReschedulePolicy.Never() { // the disconnected allocation is not replaced
		g.keep++
		return
	}

	// The deployment has not reached this slot yet. It gets the new version only if it is its turn, and if that version
	// is not known to be unable to start.
	if g.rollingIn(s) && g.hasNewVersion() && s.onlySpec == nil && !g.isInFlight(d, s) {
		switch {
		case g.mayAdvance(false) && !g.sparesNewNode(s) && !g.knownUnstartable(d, s, g.fallback):
			g.takeTurn(s)
		case g.mayStart(d, s, g.fallback):
			to = g.fallback
		case g.spec.group.Pod != nil && !g.waits.has(waitToAdvance):
			// A deployment of pods may never end, so the slot cannot wait for it.
			g.takeTurn(s)
		default:
			g.leave(d, s)
			return
		}
	}
	if g.restartsPrevious(d, s) {
		to = g.previous
	}
	first := s.unused() && s.awaited == nil
	r := request{
		index: s.index, spec: to, first: first, stranded: s.stranded, stopping: s.stopping,
		alongside: cmp.Or(s.awaited, s.returning),
	}
	if to == g.spec && !first {
		r.standIn = g.standInSpec(d, s)
	}
	g.addRequest(d, r, s.terminal)
}

// takeTurn records that the deployment advances to an empty slot. A stranded slot counts only once it is placed.
func (g *groupDiff) takeTurn(s *slot) {
	if !s.stranded {
		g.inFlight++
	}
}

// addRequest requests a placement for a slot whose last allocation, if any, has exited or was lost with its node.
func (g *groupDiff) addRequest(d *jobDiff, r request, last *state.Alloc) {
	if last == nil {
		g.requests = append(g.requests, r)
		return
	}
	r.stop, r.first = last, false
	same := d.runsVersion(last, r.spec.job)
	switch {
	case last.ClientStatus == state.ClientComplete && state.RunsToEnd(d.job.Type):
		if same || d.sameTasks(last, r.spec.job) { // other checks are no reason to repeat the work
			g.finished++
			return
		}
		r.description = because("run again with job version %d", d.job.Version)
	case !last.TerminalClient():
		r.description = because("its node was lost")
		if last == r.alongside { // see keepsLost
			r.stop = nil
		}
	case !same: // another version gets no reschedule delay
		r.description = replacedBy(r.spec.job)
	case !g.reschedule(d, &r, last):
		return
	}
	g.requests = append(g.requests, r)
}

// reschedule makes r the replacement of a failed allocation, and reports whether the policy allows that now.
func (g *groupDiff) reschedule(d *jobDiff, r *request, failed *state.Alloc) bool {
	delay, ok := rescheduleDelay(r.spec.group.ReschedulePolicy, failed)
	if !ok || (r.spec.group.Pod != nil && d.snap.WasLastAttempt(failed)) {
		g.finished++
		g.givenUp++
		return false
	}
	if due := d.rescheduleTime(failed, delay); !d.hasPassed(due) {
		g.due = earlier(g.due, due)
		g.delayed++
		return false
	}
	r.stop = failed
	r.description = because("failed, rescheduled")
	r.avoid = []string{failed.NodeID}
	r.event = state.RescheduleEvent{
		Time: d.now, PrevAllocID: r.stop.ID, PrevNodeID: r.stop.NodeID, Delay: int64(delay),
	}
	for _, e := range r.stop.RescheduleEvents {
		r.avoid = append(r.avoid, e.PrevNodeID)
	}
	return true
}
