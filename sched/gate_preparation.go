package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status"
)

// A user updates a database, whose old allocation must stop before the new one starts, and mistypes the image's name.
// The old allocation keeps running until a node has prepared its replacement: fetched its images and read its secrets
// (state.Preparation). The replacement is then placed on that node, if it still fits there.
//
// The gate covers requests that stop an allocation in the same step. Other code that stops one first calls stopFor.

// alreadyPrepared is the position that stopFor takes for a request that has passed this gate.
const alreadyPrepared = -1

// maxPreparations limits the preparations of a group that replaces all its allocations at the same time.
const maxPreparations = 500

// preparations is the part of a groupDiff that concerns preparations. Its maps are by allocation index.
type preparations struct {
	stored map[int]*state.Preparation // those of the versions that the group may place
	needed map[int]bool               // this pass has relied on the stored one, or has replaced it
}

// gatePreparation delays the requests that stop an allocation in the same step, until they are prepared.
func gatePreparation(p *pass, out *outcome, g *groupOutcome) {
	// A slot has one preparation, which its canary gets last.
	g.delayRequests(waitForTurn, "", func(r request) bool {
		if !r.canary || r.kind != requestOutdated || !p.needsPreparation(out.diff, &r, r.stop) {
			return false
		}
		s := &g.slots[r.index]
		return s.stopping != nil || slices.ContainsFunc(s.live, g.isReplacing)
	})

	var updates []request
	for _, r := range g.requests {
		if r.kind == requestOutdated && p.needsPreparation(out.diff, &r, r.stop) {
			updates = append(updates, r)
		}
	}
	if len(updates) == 0 {
		return
	}

	n := min(len(updates), maxPreparations)
	unready := p.prepareAll(out.diff, g, updates[:n])
	if g.system != nil {
		// Each node proceeds on its own. Those beyond the limit wait for a later pass, unless no agent can prepare.
		for _, r := range updates[n:] {
			unready[r.index] = len(g.needed) > 0
		}
	} else if len(unready) > 0 {
		// The versions are not meant to run together, so the requests wait for each other.
		for _, r := range updates {
			unready[r.index] = true
		}
	}

	// With these settings, not even an empty slot gets the new version early.
	if g.waits.has(waitForPreparation) && (g.spec.group.Update.Recreate || out.diff.job.AllAtOnce) {
		row := g.unprepared(out.diff)
		g.delayUpdate(out.diff, row != nil && row.Status.Error != "")
	}
	g.delayRequests(waitForTurn, "", func(r request) bool { return r.kind == requestOutdated && unready[r.index] })
}

// loadPreparations reads the group's preparations.
func (g *groupDiff) loadPreparations(d *jobDiff) {
	for _, row := range d.preparations {
		inUse := row.JobVersion == g.spec.job.Version || row.JobVersion == cmp.Or(g.olderSpec(), g.spec).job.Version
		if row.TaskGroup != g.spec.group.Name || !inUse {
			continue
		}
		if g.stored == nil {
			g.stored = map[int]*state.Preparation{}
		}
		g.stored[row.Index] = row
	}
}

// restartsPrevious reports whether an empty slot gets the previous version again.
func (g *groupDiff) restartsPrevious(d *jobDiff, s *slot) bool {
	a := cmp.Or(s.overdue, s.incumbent())
	if g.previous == nil || a == nil || d.snap.Exited(a) || g.conflict(d, s.index, g.previous) != nil {
		return false
	}
	return d.runsVersion(a, g.previous.job) && g.knownUnstartable(d, s, g.previous)
}

// needsPreparation reports whether old may stop for a request only once that is prepared.
func (p *pass) needsPreparation(d *jobDiff, r *request, old *state.Alloc) bool {
	return !p.builder.unlimited && d.mustPrepare(r, old) // a dry run shows the steps that follow the preparation
}

// mustPrepare is like needsPreparation, also in a dry run.
func (d *jobDiff) mustPrepare(r *request, old *state.Alloc) bool {
	// An allocation that a user has stopped never waits.
	if old.MustMigrate() || d.unreachable[old] {
		return false
	}

	// An allocation that does not work waits only if its group is already preparing: it may just be restarting. A
	// renamed one also waits for a successor without a node, which has no preparation.
	isPreparing := slices.ContainsFunc(d.preparations, func(row *state.Preparation) bool {
		return row.TaskGroup == r.spec.group.Name && row.JobVersion == r.spec.job.Version
	})
	return d.readinessOf(old) > notReady || isPreparing || (d.isRenamed(old) && old.HasStarted())
}

// preparedOn reports whether the node at pos has prepared a request, and otherwise asks it to. There is nothing to wait
// for without a node, or if the node does not prepare allocations.
func (p *pass) preparedOn(g *groupOutcome, r *request, old *state.Alloc, pos int) bool {
	if pos < 0 || p.capacity.fleet.nodes[pos].node.Attributes[state.AttrPrepares] == "" {
		return true
	}

	if g.needed == nil {
		g.needed = map[int]bool{}
	}
	g.needed[r.index] = true

	j, ready := r.spec.job, false
	if g.searchFor(r.spec).preparedNode(r.index) == pos {
		ready = g.stored[r.index].Status.Ready
	} else {
		p.builder.setPreparation(state.Preparation{
			Namespace: j.Namespace, JobID: j.ID, JobVersion: j.Version, TaskGroup: r.spec.group.Name, Index: r.index,
			NodeID: p.capacity.fleet.nodes[pos].node.ID, Replaces: old.ID,
		})
	}
	if !ready {
		g.waits.delay(waitForPreparation, "", *r)
	}
	return ready
}

// preparedNode returns the position of the node that prepares the search's version for a slot, or -1.
func (s *search) preparedNode(index int) int {
	if row := s.prepared[index]; row != nil && row.JobVersion == s.spec.job.Version {
		return s.fleet.position(row.NodeID)
	}
	return -1
}

// nodeToPrepare returns the position of the node that will run a request after old has stopped, or -1 if the stop need
// not wait. It prefers the node of old, which has most layers, unless the group has other preferences or a user
// reschedules it.
func (p *pass) nodeToPrepare(d *jobDiff, g *groupOutcome, r *request, old *state.Alloc) int {
	s := g.searchFor(r.spec)
	home := s.fleet.position(old.NodeID)
	if home < 0 || !p.needsPreparation(d, r, old) {
		return -1
	}

	free, slot := s.free[home], s.slot
	s.free[home] = s.candidateAt(home).without(old).freeResources
	s.addFree(home, resources{}) // updates what the scores read
	s.layout.add(old.TaskGroup, home, -1)
	s.slot, s.stopped, s.replaces = r.index+1, []*state.Alloc{old}, old
	defer func() {
		s.free[home] = free
		s.layout.add(old.TaskGroup, home, 1)
		s.slot, s.stopped, s.replaces = slot, nil, nil
	}()

	indifferent := s.spec.affinities == nil && len(s.spec.spreads) == 0 && s.preparedNode(r.index) < 0
	if indifferent && !old.Migrate && s.feasible(home) {
		return home
	}
	if pos := g.findNode(r.spec, r.index, p.salt); pos >= 0 {
		return pos
	}

	// No node has the capacity now. If old is stopped nevertheless, its volume's new node or its own is the best
	// guess.
	if pos := p.moveTarget(r); pos >= 0 {
		return pos
	}
	stopsAnyway := p.mayPreempt(d.job) || s.spec.group.Update.Recreate || s.spec.group.Singleton
	if stopsAnyway && s.eligible(home) {
		return home
	}
	return -1
}

// homeIfUnprepared returns the position of the node that a request replaces an allocation on, if no node has been
// found to prepare the request, and otherwise alreadyPrepared.
func (p *pass) homeIfUnprepared(d *jobDiff, g *groupOutcome, r *request) int {
	if g.needed[r.index] || g.mustMove(r) || !p.needsPreparation(d, r, r.replaced()) {
		return alreadyPrepared
	}
	return p.capacity.fleet.position(r.replaced().NodeID)
}

// prepareAll prepares requests of kind requestOutdated, and returns the indexes of those that are not ready. It places
// them temporarily, so that they do not all choose the same node.
func (p *pass) prepareAll(d *jobDiff, g *groupOutcome, updates []request) (unready map[int]bool) {
	unready = map[int]bool{}
	for _, r := range updates {
		var placed []placement
		if group := r.spec.group; !r.spec.exclusive && !group.Singleton && !group.Update.Recreate {
			placed, _ = g.searchFor(r.spec).place([]request{r}, p.salt)
		}

		var pos int
		if len(placed) > 0 {
			pos = placed[0].pos
			defer g.undo(placed[0])
		} else {
			pos = p.nodeToPrepare(d, g, &r, r.stop)
		}
		if !p.preparedOn(g, &r, r.stop, pos) {
			unready[r.index] = true
		}
	}
	return unready
}

// preparedToDisplace is like preparedOn for a request that stops allocations of retained groups.
func (p *pass) preparedToDisplace(d *jobDiff, g *groupOutcome, r *request, victims []displaceable) bool {
	for _, v := range victims {
		if v.group != nil && p.needsPreparation(d, r, v.alloc) {
			return p.preparedOn(g, r, v.alloc, g.nodeWithout(r, victims, g.search.homeNode(r.index)))
		}
	}
	return true
}

// prunePreparations deletes the job's preparations that are no longer needed.
func (p *pass) prunePreparations(out *outcome) {
	for _, row := range out.diff.preparations {
		if slices.ContainsFunc(out.groups, func(g groupOutcome) bool { return g.keepsPreparation(out.diff, row) }) {
			continue
		}
		p.builder.setPreparation(state.Preparation{
			Namespace: row.Namespace, JobID: row.JobID, TaskGroup: row.TaskGroup, Index: row.Index,
		})
	}
}

// keepsPreparation reports whether the group still needs a preparation. One that is ready is not kept for a later stop,
// by when it may be out of date. One that has an error is kept to explain why the update does not proceed.
func (g *groupOutcome) keepsPreparation(d *jobDiff, row *state.Preparation) bool {
	if row.TaskGroup == g.spec.group.Name && g.needed[row.Index] {
		return true
	}

	i := slices.IndexFunc(g.slots, func(s slot) bool { return s.index == row.Index })
	if row.TaskGroup != g.spec.group.Name || i < 0 {
		return false
	}

	// The preparation of a superseded version still records the node on which an empty slot has its reservation.
	if g.stored[row.Index] != row {
		return row.Status.Ready && g.staysEmpty(&g.slots[i])
	}

	places := func(p placement) bool { return p.index == row.Index && p.spec.job.Version == row.JobVersion }
	runs := func(a *state.Alloc) bool { return a.JobVersion == row.JobVersion && a.ID != row.Replaces }
	if slices.ContainsFunc(g.placed, places) || slices.ContainsFunc(g.slots[i].live, runs) {
		return false
	}

	// The replacement is not placed yet. If the old allocation has stopped, it still has to find the prepared node.
	old := d.snap.Alloc(row.Replaces)
	vacated := len(g.slots[i].live) == 0 && (old == nil || !d.snap.Live(old))

	// A move that was canceled has nothing left to explain.
	staysAsItIs := old != nil && d.snap.Live(old) && !g.isReplacing(old) && g.runsPrepared(d, old, row)
	return vacated || (!row.Status.Ready && !staysAsItIs)
}

// staysEmpty reports whether a slot has no live allocation, and gets none in this pass.
func (g *groupOutcome) staysEmpty(s *slot) bool {
	return len(s.live) == 0 && !slices.ContainsFunc(g.placed, func(p placement) bool { return p.index == s.index })
}

// runsPrepared reports whether an allocation has the version of a preparation, and no reason to move.
func (g *groupDiff) runsPrepared(d *jobDiff, a *state.Alloc, row *state.Preparation) bool {
	v := d.snap.JobVersion(row.Namespace, row.JobID, row.JobVersion)
	return v != nil && a.JobID == row.JobID && d.runsVersion(a, v) && !d.moveReason(a, g.spec).stops()
}

// setPreparation adds a preparation, or its deletion. If the plan is full, a later pass adds it.
func (b *planBuilder) setPreparation(row state.Preparation) {
	if b.bytes <= planBytes {
		b.plan.Preparations = append(b.plan.Preparations, row)
	}
	b.bytes += recordBytes + len(row.Namespace) + len(row.JobID) + len(row.TaskGroup) + len(row.NodeID)
}

// unprepared returns the preparation that best explains why the group's new version is not placed, or nil.
func (g *groupDiff) unprepared(d *jobDiff) *state.Preparation {
	if len(d.preparations) == 0 {
		return nil
	}
	return status.Unprepared(d.snap, d.job, g.spec.group.Name)
}

// knownUnstartable reports whether a slot has lost its allocation while a node fails to prepare the new version. That
// includes a stop for another purpose than the update, such as the move or failover of a volume.
func (g *groupDiff) knownUnstartable(d *jobDiff, s *slot, fallback *groupSpec) bool {
	row := g.unprepared(d)
	if row == nil {
		return false
	}
	if s.terminal != nil { // it has failed, or was lost with its node
		return row.Status.Error != ""
	}

	a, own := cmp.Or(s.overdue, s.stopped), g.stored[s.index]
	if a == nil || !d.runsVersion(a, fallback.job) || a.MustMigrate() || a.StopCause().Code == cause.Replaced {
		return false
	}
	if own != nil && own.JobVersion == row.JobVersion {
		return !own.Status.Ready
	}
	return row.Status.Error != ""
}

// preparationFailure returns why a deployment fails before its progress deadline for lack of a preparation, or "".
func (g *groupDiff) preparationFailure(d *jobDiff) string {
	row := g.unprepared(d)
	if row == nil || !row.Status.Failed || !d.job.FailsAtPreparation(g.spec.group) {
		return ""
	}
	return status.DescribePreparation(d.snap, row)
}
