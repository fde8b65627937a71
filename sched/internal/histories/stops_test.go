package histories

import (
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// The first property. Unless a user orders that very stop, a ready allocation is taken out of service only if
//
//   - its successor is ready, or enough other replicas are, or
//   - the two cannot run together, a node has prepared the successor, and that is then placed.

// ledger is what the properties remember of a history.
type ledger struct {
	promises  []promise
	abandoned []string // allocations that worked when they were stopped on an unreachable node
	served    release  // the last with which the main group has had all its allocations healthy
	forced    bool     // the drain has a deadline, which has passed
	stoppedAt uint64   // the index at which a user last stopped the job, which frees its capacity
}

// promise records that an allocation was stopped for a successor that a node had prepared.
type promise struct {
	stopped   *state.Alloc
	stoppedAt uint64
	index     int // of the successor
	nodeID    string
}

// isLive reports whether an allocation should run, and does or will on a reachable node.
func isLive(snap *state.Snapshot, a *state.Alloc) bool {
	return !a.TerminalDesired() && !a.TerminalClient() && isUp(snap, a.NodeID)
}

// isIntact reports whether an allocation should run and would take traffic if its node were reachable.
func isIntact(snap *state.Snapshot, a *state.Alloc) bool {
	if a.TerminalDesired() || a.ClientStatus != state.ClientRunning {
		return false
	}

	g := groupOf(snap, a)
	if len(g.Services) == 0 {
		return programOf(g).is(imageGood)
	}
	return checkStatus(g, a) == state.CheckPassing
}

func isReady(snap *state.Snapshot, a *state.Alloc) bool {
	return isIntact(snap, a) && isUp(snap, a.NodeID)
}

func sameGroup(a, b *state.Alloc) bool { return a.JobID == b.JobID && a.TaskGroup == b.TaskGroup }

func sameSlot(a, b *state.Alloc) bool { return sameGroup(a, b) && a.Index == b.Index }

// checkStops checks the allocations that a command has taken out of service. That includes changing the check of a
// running allocation, which then gets no traffic until the new check passes.
func (w *world) checkStops(before *state.Snapshot) {
	for _, old := range w.allocsIn(before) {
		a := w.snap.Alloc(old.ID)
		if a == old || !isIntact(before, old) || isIntact(w.snap, a) {
			continue
		}
		if w.isExempt(a) || w.isCovered(a) || w.wasNotNeeded(before, a) {
			continue
		}

		if isUp(w.snap, a.NodeID) {
			w.checkStopFirst(before, a)
		} else if !w.singleton && !w.hasOutlastedGrace(a) && !w.isSurplus(a) && !w.mustNotMix(a) {
			w.abandoned = append(slices.Clip(w.abandoned), a.ID)
		}
	}
}

// isExempt reports whether a user has ordered a stop, or it is one of the rule's exceptions.
func (w *world) isExempt(a *state.Alloc) bool {
	j := w.snap.Job(namespace, a.JobID)
	g := j.Group(a.TaskGroup)
	isOutdated := w.programOf(a) != programOf(g)

	othersServe := len(w.readySlots(a.JobID, a.TaskGroup)) > 0
	canaryIsOver := a.Canary && (j.Rollout.Ended() || isOutdated) && othersServe
	isDrained := w.snap.Node(a.NodeID).Eligibility != state.NodeEligible
	checkIsChanged := g.Update.MaxParallel == 0 && !a.TerminalDesired()
	return j.Stop || canaryIsOver || ((w.system || w.forced) && isDrained) || checkIsChanged ||
		(w.mustNotMix(a) && w.isSurplus(a)) || w.isRestoring()
}

// mustNotMix reports whether an allocation may not run together with the job's current version.
func (w *world) mustNotMix(a *state.Alloc) bool {
	g := w.snap.Job(namespace, a.JobID).Group(a.TaskGroup)
	return g.Update.Recreate && w.programOf(a) != programOf(g)
}

// wasNotNeeded reports whether an allocation is surplus, and each remaining index was ready before its stop. The same
// plan may begin to update those, which is checked separately.
func (w *world) wasNotNeeded(before *state.Snapshot, a *state.Alloc) bool {
	ready := map[int]bool{}
	for _, b := range w.allocsIn(before) {
		if sameGroup(a, b) && !w.isSurplus(b) && isReady(before, b) {
			ready[b.Index] = true
		}
	}
	return w.isSurplus(a) && len(ready) == w.wanted(a.TaskGroup)
}

// hasOutlastedGrace reports whether the node of a periodic run has been down for long enough to give it up.
func (w *world) hasOutlastedGrace(a *state.Alloc) bool {
	return w.periodic && w.now-w.snap.Node(a.NodeID).StatusUpdatedAt >= int64(5*time.Minute)
}

// isSurplus reports whether the count was lowered to the index of an allocation, or below.
func (w *world) isSurplus(a *state.Alloc) bool { return !w.system && a.Index >= w.wanted(a.TaskGroup) }

// isCovered reports whether the successor of an allocation is ready, or enough other replicas are.
func (w *world) isCovered(a *state.Alloc) bool {
	ready := w.readySlots(a.JobID, a.TaskGroup)
	if slices.Contains(ready, a.Index) {
		return true
	}

	if w.isSurplus(a) {
		return len(ready) >= w.wanted(a.TaskGroup)
	}
	return len(ready) >= max(1, w.minReady(a))
}

// readySlots returns the indexes of a group that have a ready allocation.
func (w *world) readySlots(jobID, group string) (indexes []int) {
	for a := range w.snap.AllocsByJob(namespace, jobID) {
		if a.TaskGroup == group && isReady(w.snap, a) && !slices.Contains(indexes, a.Index) {
			indexes = append(indexes, a.Index)
		}
	}
	return indexes
}

// wanted returns the number of replicas that a group should have.
func (w *world) wanted(group string) (n int) {
	j := w.app()
	if !w.system {
		return j.CountInForce(j.Group(group))
	}

	for node := range w.snap.Nodes() {
		if isOpen(node) {
			n++
		}
	}
	return n
}

// minReady returns how many replicas the update block of an allocation's group keeps ready. Slots that were never
// placed or have lost their node do not count.
func (w *world) minReady(a *state.Alloc) int {
	update := w.app().Group(a.TaskGroup).Update
	if update.MaxParallel == 0 || update.Recreate {
		return 0
	}

	placed := map[int]bool{}
	for _, b := range w.allocs() {
		if sameGroup(a, b) && (w.system || b.Index < w.wanted(a.TaskGroup)) {
			keepsNode := isOpen(w.snap.Node(b.NodeID)) && !w.wasGivenUp(b)
			placed[b.Index] = keepsNode || sameSlot(a, b) || w.hasLive(b)
		}
	}

	n := 0
	for _, ok := range placed {
		if ok {
			n++
		}
	}
	return min(n, w.wanted(a.TaskGroup)) - update.MaxParallel
}

// wasGivenUp reports whether an allocation has ended for another reason than to make way for a successor, so that its
// slot may fit nowhere through no fault of the scheduler.
func (w *world) wasGivenUp(a *state.Alloc) bool {
	promised := slices.ContainsFunc(w.promises, func(p promise) bool { return p.stopped.ID == a.ID })
	lostCapacity := w.app().Blocked != nil && a.ClientStatus == state.ClientFailed
	return (a.TerminalDesired() && a.TerminalClient() && !promised) || lostCapacity
}

// hasLive reports whether the slot of an allocation has a live one.
func (w *world) hasLive(a *state.Alloc) bool {
	return slices.ContainsFunc(w.allocs(), func(b *state.Alloc) bool { return sameSlot(a, b) && isLive(w.snap, b) })
}

// checkStopFirst checks the stop of an allocation that nothing covers.
func (w *world) checkStopFirst(before *state.Snapshot, a *state.Alloc) {
	ready := len(w.readySlots(a.JobID, a.TaskGroup))
	switch p := preparationFor(before, a); {
	case !a.TerminalDesired():
		w.violate("stop/in-place", "the check of %s is changed in place, which leaves %d ready", label(a), ready)
	case p == nil && w.isSurplus(a):
		w.violate("stop/surplus", "the surplus %s is stopped, which leaves %d ready", label(a), ready)
	case p == nil:
		w.violate("stop/unprepared", "%s is stopped without a prepared successor, which leaves %d ready (%s)",
			label(a), ready, a.DesiredDescription)
	case ready < w.minReady(a):
		w.violate("stop/budget", "%s is stopped, which leaves %d ready instead of %d", label(a), ready, w.minReady(a))
	case w.couldRunTogether(before, a) && w.couldRunTogether(w.snap, a):
		w.violate("stop/needless", "%s is stopped first, although its successor fits beside it", label(a))
	default:
		w.promises = append(slices.Clip(w.promises), promise{a, w.snap.Index(), p.Index, p.NodeID})
	}
}

// preparationFor returns the finished preparation for the successor of an allocation, or nil.
func preparationFor(snap *state.Snapshot, a *state.Alloc) *state.Preparation {
	for _, p := range snap.Preparations(snap.Job(namespace, a.JobID)) {
		succeeds := p.Replaces == a.ID || (p.TaskGroup == a.TaskGroup && p.Index == a.Index)
		if succeeds && p.Status.Ready && isOpen(snap.Node(p.NodeID)) {
			return p
		}
	}
	return nil
}

// couldRunTogether reports whether some node could run the successor of an allocation while that keeps running.
func (w *world) couldRunTogether(snap *state.Snapshot, a *state.Alloc) bool {
	g := w.app().Group(a.TaskGroup)
	if (w.volume && !w.shared) || w.singleton || w.system || g.Update.Recreate || g.Update.MaxParallel == 0 {
		return false
	}

	for n := range snap.Nodes() {
		freeMB, portIsFree := n.Resources.MemoryMB, true
		for b := range snap.AllocsByNode(n.ID) {
			// The slot of another group keeps its capacity until its failed allocation is replaced.
			awaitsReplacement := b.ClientStatus == state.ClientFailed && !b.TerminalDesired() && !w.hasLive(b)
			if !b.TerminalClient() || (awaitsReplacement && b.JobID == a.JobID && !sameGroup(a, b)) {
				freeMB -= b.Resources.MemoryMB
				portIsFree = portIsFree && !(w.staticPort && b.JobID == subject)
			}
		}
		if isOpen(n) && portIsFree && freeMB >= programOf(g).memoryMB {
			return true
		}
	}
	return false
}

// checkSuccessors runs whenever the scheduler has nothing to do. Once the allocations that were stopped first have
// exited, their successors must have been placed.
func (w *world) checkSuccessors() {
	if len(w.promises) == 0 {
		return
	}

	isStopping := func(a *state.Alloc) bool {
		return a.TerminalDesired() && !a.TerminalClient() && (isUp(w.snap, a.NodeID) || a.Leased())
	}
	awaitsData := w.isRestoring() || w.isMoving() || len(w.snap.DueSnapshots(w.app())) > 0
	stillStopping := awaitsData || slices.ContainsFunc(w.allocs(), isStopping)

	var open []promise
	for _, p := range w.promises {
		a := p.stopped
		isWanted := !w.app().Stop && (w.system || p.index < w.wanted(a.TaskGroup))
		nodesWork := isOpen(w.snap.Node(p.nodeID)) && isUp(w.snap, a.NodeID)
		switch {
		case w.isKept(p), !isWanted, !nodesWork:
		case stillStopping:
			open = append(open, p)
		case (w.submitted.tooLarge || w.submitted.excluded) && w.app().Rollout == nil:
			// The user has replaced the prepared version, and the job has none to fall back to.
		case w.submitted.excluded && w.system:
			// The user has excluded the node. It gets the stable version once the deployment has failed.
		default:
			w.violate("stop/no-successor", "%s was stopped for a successor on %s, which is not placed", label(a),
				p.nodeID)
		}
	}
	w.promises = open
}

// isKept reports whether a successor was placed. Another replica may take its place on the prepared node.
func (w *world) isKept(p promise) bool {
	return slices.ContainsFunc(w.allocs(), func(a *state.Alloc) bool {
		takesPlace := a.NodeID == p.nodeID && a.CreateIndex > p.stoppedAt
		return sameGroup(a, p.stopped) && isLive(w.snap, a) && (a.Index == p.index || takesPlace)
	})
}

// checkReturn checks that a node that returns does not stop a working allocation that is still needed.
func (w *world) checkReturn(nodeID string) {
	for _, id := range w.abandoned {
		if a := w.snap.Alloc(id); a.NodeID == nodeID && !w.isExempt(a) && !w.isCovered(a) {
			w.violate("stop/returned", "%s still works, but is stopped before its replacement is ready", label(a))
		}
	}
	w.abandoned = nil
}

// checkKeptCapacity checks that a slot that is tied to a node by its data has not lost its capacity to another job.
func (w *world) checkKeptCapacity() {
	all, volumeNode := w.allocs(), w.dataNode()
	if !w.volume || w.app().Stop || !isOpen(w.snap.Node(volumeNode)) {
		return
	}

	last := all[len(all)-1]
	if w.hasLive(last) || last.CreateIndex < w.stoppedAt {
		return
	}

	freeMB := w.snap.Node(volumeNode).Resources.MemoryMB
	for a := range w.snap.AllocsByNode(volumeNode) {
		if a.JobID == rival && !a.TerminalClient() {
			freeMB -= a.Resources.MemoryMB
		}
	}
	if freeMB < unitMB {
		w.violate("stop/lost-capacity", "job %s has taken the capacity of %s", rival, label(last))
	}
}

// checkOverlap checks that a periodic job that prohibits overlap, and allows no second attempt, runs only once.
func (w *world) checkOverlap() {
	running := 0
	for _, a := range w.allocs() {
		if a.ClientStatus == state.ClientRunning && isLive(w.snap, a) {
			running++
		}
	}
	if w.periodic && running > 1 {
		w.violate("overlap", "%d allocations of the periodic job are running", running)
	}
}
