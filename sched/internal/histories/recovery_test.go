package histories

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// The second property: a job returns to service.

// maxPause is the longest that a repaired job may stand still. It is shorter than any deadline or reschedule delay.
const maxPause = 8 * time.Second

// checkRecovery repairs every fault and submits a good version, which must then run everywhere without a delay. If the
// last file was good, the user submits it again.
func (w world) checkRecovery() {
	w.logf("repair the faults, and submit a good version")
	w.revoked, w.poolFull, w.repairing = false, false, true
	if w.downNode() != nil {
		w.restoreNode()
	}
	if n := w.drainedNode(); n != nil {
		w.decide(state.SetDrain{NodeID: n.ID, Time: w.now})
	}
	if w.hasRival() {
		w.scaleRival(0)
	}

	if w.isPaused() {
		w.steer(state.RolloutResume)
	}
	if w.pool { // a deployment that waits for a snapshot may be about to fail
		w.stepPool()
	}
	if w.isRestoring() { // the job cannot be changed meanwhile
		w.run(maxPause, nil)
	}

	f := w.submitted
	if !f.works() {
		f = w.good
		f.revision = w.nextRevision()
	}
	if f.side != "" {
		f.side = imageGood
	}
	f.count = min(f.count, w.count)
	w.submit(f)

	w.run(maxPause, nil)
	if w.awaitsPromotion() {
		w.steer(state.RolloutPromote)
		w.run(maxPause, nil)
	}
	if w.periodic {
		w.checkNextRun()
		return
	}

	canaryCannotFit := w.isFull && w.app().Rollout != nil && w.app().Rollout.Groups[mainGroup].Canarying()
	switch {
	case w.runsExactly(w.job(f)):
		w.checkConvergedReports()
	case !canaryCannotFit:
		w.violate("recovery/converges", "the job has %d of %d ready, and does not converge without a delay",
			len(w.readySlots(subject, mainGroup)), w.wanted(mainGroup))
	}
}

// runsExactly reports whether every slot has one allocation, which is ready and runs the given version.
func (w *world) runsExactly(j *state.Job) bool {
	perGroup := map[string]int{}
	for _, a := range w.allocs() {
		if a.TerminalClient() || !isUp(w.snap, a.NodeID) {
			continue
		}
		hasSlot := !a.Canary && (w.system || a.Index < j.Group(a.TaskGroup).Count)
		if !hasSlot || !isReady(w.snap, a) || w.programOf(a) != programOf(j.Group(a.TaskGroup)) {
			return false
		}
		perGroup[a.TaskGroup]++
	}

	for _, g := range j.TaskGroups {
		wanted := g.Count
		if w.system {
			wanted = w.wanted(g.Name)
		}
		if perGroup[g.Name] != wanted || len(w.readySlots(subject, g.Name)) != wanted {
			return false
		}
	}
	return true
}

// checkNextRun lets the current runs of a periodic job finish, and checks that the next one starts.
func (w *world) checkNextRun() {
	for w.target() != nil {
		w.exit(w.target(), state.ClientComplete)
		w.run(maxPause, nil)
	}

	w.launch()
	w.run(maxPause, nil)
	if w.target() == nil {
		w.violate("recovery/next-run", "the next run does not start")
	}
}

// recordServing notes the release with which all allocations of the main group are healthy. Except for the focused
// jobs, it only matters that there has been one.
func (w *world) recordServing() {
	if w.periodic || (w.hasServed() && w.events == "") {
		return
	}

	a, healthy := w.target(), 0
	if a == nil || w.programOf(a).image == w.late { // no deployment has watched that release work
		return
	}
	for _, b := range w.allocs() {
		if sameGroup(a, b) && isLive(w.snap, b) && b.Health == state.HealthHealthy && w.programOf(b) == w.programOf(a) {
			healthy++
		}
	}
	if healthy >= w.wanted(mainGroup) {
		image := w.programOf(a).image
		w.served = release{image, w.releaseOf(image, a.CreateIndex)}
	}
}

func (w *world) hasServed() bool { return w.served.image != "" }

// hasFault reports whether something other than the job file may keep the job from running.
func (w *world) hasFault() bool {
	return w.revoked || w.poolFull || w.hasRival() || w.downNode() != nil || w.drainedNode() != nil
}

// mayFallBack reports whether a version has served that may return by itself. After a stop that takes auto_revert.
func (w *world) mayFallBack() bool {
	return w.hasServed() && (w.stoppedAt == 0 || w.hasSetting("auto_revert")) && !w.isPaused() && !w.mayStayDown()
}

// checkFallback checks that a bad version does not leave a settled job out of service.
func (w *world) checkFallback() {
	j := w.app()
	isDown := !j.Stop && w.wanted(mainGroup) > 0 && len(w.readySlots(subject, mainGroup)) == 0
	if !isDown || !w.mayFallBack() || j.Rollout == nil || w.hasFault() {
		return
	}

	awaitsReschedule := slices.ContainsFunc(w.allocs(), func(a *state.Alloc) bool {
		hasFailed := a.ClientStatus == state.ClientFailed && !a.TerminalDesired()
		return hasFailed && a.TaskGroup == mainGroup && w.programOf(a).works()
	})
	if !awaitsReschedule {
		w.violate("recovery/fallback", "no allocation is ready, although an earlier version has served")
	}
}

// checkReplaced checks that a working allocation that has lost its node is replaced if there is room for it, although
// the job's newest version fits nowhere.
func (w *world) checkReplaced() {
	isTied := w.volume || w.system || w.periodic || w.side != ""
	// Without a deployment, new constraints apply at once to the tasks that are running.
	fitsNowhere := w.submitted.tooLarge || (w.submitted.excluded && w.app().Rollout != nil)
	if isTied || !fitsNowhere || w.stoppedAt != 0 || w.revoked || w.hasRival() {
		return
	}

	all := w.allocs()
	last := slices.MaxFunc(all, func(a, b *state.Alloc) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	hasLostNode := w.programOf(last).works() && !isOpen(w.snap.Node(last.NodeID))
	hasRoom := w.findNode(func(n *state.Node) bool { return isOpen(n) && n.Resources.MemoryMB >= unitMB }) != nil
	isDown := !slices.ContainsFunc(all, func(a *state.Alloc) bool { return isLive(w.snap, a) })
	if hasLostNode && hasRoom && isDown && last.ClientStatus != state.ClientFailed {
		w.violate("recovery/replaced", "%s has lost its node, and nothing runs in its place", label(last))
	}
}

// checkRollback checks that auto_revert does not leave a settled job at a version whose main group cannot work.
func (w *world) checkRollback() {
	j := w.app()
	g := j.Group(mainGroup)
	isBad := !programOf(g).works() || len(j.Constraints) > 0
	if w.hasServed() && !j.Stop && g.Update.AutoRevert && isBad && !w.hasFault() {
		w.violate("recovery/rollback", "v%d cannot work, and is not rolled back", j.Version)
	}
}

// expectsUpdate reports whether a file that was just submitted must reach all ready replicas, even if a node is down.
func (w *world) expectsUpdate() bool {
	needsCanary := w.app().Group(mainGroup).Update.Canary > 0
	hindered := w.revoked || w.poolFull || w.hasRival() || w.drainedNode() != nil
	return w.submitted.works() && !w.periodic && !needsCanary && !hindered && w.target() != nil
}

// isUpdated reports whether the main group has ready allocations, and all run the submitted file.
func (w *world) isUpdated() (updated bool) {
	want := programOf(w.job(w.submitted).Group(mainGroup))
	for _, a := range w.allocs() {
		if a.TaskGroup == mainGroup && isReady(w.snap, a) {
			if w.programOf(a) != want {
				return false
			}
			updated = true
		}
	}
	return updated
}
