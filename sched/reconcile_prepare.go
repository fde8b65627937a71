package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/cause"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/health/jobcondition"
	"github.com/drover-io/drover/internal/health/nodeattr"
	"github.com/drover-io/drover/state"
)

// An update stops a working allocation only once a node has prepared its replacement, see state.Preparation. The
// replacement is then placed on that node, if it still fits there.

// maxPreparations limits the preparations of a group that replaces all its allocations at the same time.
const maxPreparations = 500

// preparations is the part of a groupDiff that concerns preparations. Its maps are by allocation index.
type preparations struct {
	stored    map[int]*state.Preparation // those of the versions that the group may place
	needed    map[int]bool               // this pass has relied on the stored one, or has replaced it
	preparing bool                       // a stop is waiting for one
	previous  *groupSpec                 // see previousSpec
}

// loadPreparations reads the group's preparations.
func (g *groupDiff) loadPreparations(d *jobDiff) {
	for _, row := range d.preparations {
		inUse := row.JobVersion == g.spec.job.Version || g.stable != nil && row.JobVersion == g.stable.job.Version
		if row.TaskGroup != g.spec.group.Name || !inUse {
			continue
		}
		if g.stored == nil {
			g.stored = map[int]*state.Preparation{}
		}
		g.stored[row.Index] = row
	}
	g.previous = g.previousSpec(d)
}

// previousSpec returns the version that waits for a preparation in a service without a stable version, or nil.
func (g *groupDiff) previousSpec(d *jobDiff) *groupSpec {
	if len(g.stored) == 0 || g.hasNewVersion() || d.job.Type != state.JobTypeService || g.isPodWithData() {
		return nil
	}
	row := g.unprepared(d)
	if row == nil {
		return nil
	}

	a := d.snap.Alloc(row.Replaces)
	if a == nil || a.JobID != d.job.ID || a.TaskGroup != row.TaskGroup || d.runsVersion(a, d.job) {
		return nil
	}
	v := d.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if v == nil || a.CreateIndex < d.job.CreateIndex {
		return nil
	}
	return versionSpec(d.snap, d.job, v, a.TaskGroup)
}

// restartsPrevious reports whether an empty slot gets the version of previousSpec again.
func (g *groupDiff) restartsPrevious(d *jobDiff, s *slot) bool {
	a := cmp.Or(s.overdue, s.incumbent())
	if g.previous == nil || a == nil || d.snap.Exited(a) {
		return false
	}
	return d.runsVersion(a, g.previous.job) && g.knownUnstartable(d, s, g.previous)
}

// needsPreparation reports whether old may stop for a request only once that is prepared. An allocation that a user has
// stopped never waits, and one that does not work waits only if its group is preparing: it may just be restarting.
// A dry run shows the steps that follow the preparation.
func (p *pass) needsPreparation(d *jobDiff, r *request, old *state.Alloc) bool {
	if p.snap.Level() < feature.PrepareFirst || p.builder.unlimited || old.MustMigrate() || d.unreachable[old] {
		return false
	}

	begun := slices.ContainsFunc(d.preparations, func(row *state.Preparation) bool {
		return row.TaskGroup == r.spec.group.Name && row.JobVersion == r.spec.job.Version
	})
	renamed := d.isRenamed(old) // it also waits for a successor without a node, which has no preparation
	begun = begun || renamed && old.HasStarted()
	works := d.healthy(old) || p.snap.Ready(old) || p.snap.Updating(old) || len(p.snap.ReadyServices(old)) > 0
	updates := old.PrepareFirst || r.description.cause.Code == cause.Replaced || !d.runsVersion(old, r.spec.job)
	return (works || begun) && updates && (renamed || slices.ContainsFunc(r.spec.group.Tasks, hasInputs))
}

// hasInputs reports whether a task has an image, templates or expressions, which a node may be unable to provide.
func hasInputs(t state.Task) bool {
	return t.Config["image"] != nil || len(t.Templates) > 0 || strings.Contains(fmt.Sprint(t.Config, t.User), "${")
}

// preparedOn reports whether the node at pos has prepared a request, and otherwise asks it to. There is nothing to wait
// for without a node, or if its agent is too old.
func (p *pass) preparedOn(g *groupOutcome, r *request, old *state.Alloc, pos int) bool {
	if pos < 0 || p.capacity.fleet.nodes[pos].node.Attributes[nodeattr.Prepares] == "" {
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
	g.preparing = g.preparing || !ready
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
	if indifferent && !old.Migrate && s.feasible(home) && !s.lacksLogin(home) {
		return home
	}
	if placed, _ := s.place([]request{{index: r.index, spec: r.spec}}, p.salt); len(placed) > 0 {
		g.undo(placed[0])
		return placed[0].pos
	}
	stopsAnyway := p.mayPreempt(d.job) || s.spec.group.Update.Recreate || s.spec.group.Singleton
	if stopsAnyway && s.eligible(home) {
		return home
	}
	return p.moveTarget(r)
}

// holdUnprepared removes the requests that stop an allocation in the same step, until they are prepared. Except in a
// system job, they wait for each other, because the versions are not meant to run together.
func (p *pass) holdUnprepared(out *outcome, g *groupOutcome) {
	var updates []request
	for _, r := range g.requests {
		if r.kind == requestOutdated && p.needsPreparation(out.diff, &r, r.stop) {
			updates = append(updates, r)
		}
	}
	if len(updates) == 0 {
		return
	}

	waits := p.prepareAll(out.diff, g, updates[:min(len(updates), maxPreparations)])
	if g.system != nil {
		for _, r := range updates[min(len(updates), maxPreparations):] {
			waits[r.index] = len(g.needed) > 0
		}
	} else if len(waits) > 0 {
		for _, r := range updates {
			waits[r.index] = true
		}
	}

	holdAll := g.preparing && (g.spec.group.Update.Recreate || out.diff.job.AllAtOnce)
	g.requests = slices.DeleteFunc(g.requests, func(r request) bool {
		held := holdAll || r.kind == requestOutdated && waits[r.index]
		if held {
			g.deferred = append(g.deferred, r)
		}
		return held
	})
}

// prepareAll prepares requests of kind requestOutdated, and returns the indexes of those that are not ready. It places
// them temporarily, so that they do not all choose the same node.
func (p *pass) prepareAll(d *jobDiff, g *groupOutcome, updates []request) (waits map[int]bool) {
	waits = map[int]bool{}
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
			waits[r.index] = true
		}
	}
	return waits
}

// preparedToDisplace is like preparedOn for a request that stops allocations of retained groups.
func (p *pass) preparedToDisplace(d *jobDiff, g *groupOutcome, r *request, victims []displaceable) bool {
	for _, v := range victims {
		if v.group != nil && p.needsPreparation(d, r, v.alloc) {
			return p.preparedOn(g, r, v.alloc, g.nodeWithout(r, victims))
		}
	}
	return true
}

// holdCanaries withdraws the stop of a canary that a user reschedules, until its replacement is prepared.
func (p *pass) holdCanaries(out *outcome) {
	d := out.diff
	for i := range out.groups {
		g := &out.groups[i]
		if !g.rollout.Canarying() {
			continue
		}

		g.requests = slices.DeleteFunc(g.requests, func(r request) bool {
			at := slices.IndexFunc(d.stops, func(s stop) bool {
				a := s.alloc
				return r.canary && a.Canary && a.PrepareFirst && a.TaskGroup == r.spec.group.Name && a.Index == r.index
			})
			if at < 0 || !d.mayKeepRunning(d.stops[at].alloc) {
				return false
			}

			// The slot has one preparation, and its other allocation may need that first.
			old := d.stops[at].alloc
			taken := slices.ContainsFunc(g.slots[r.index].live, func(a *state.Alloc) bool { return a.PrepareFirst })
			out.layout.add(old.TaskGroup, p.capacity.fleet.position(old.NodeID), 1)
			if !taken && p.preparedOn(g, &r, old, p.nodeToPrepare(d, g, &r, old)) {
				out.layout.add(old.TaskGroup, p.capacity.fleet.position(old.NodeID), -1)
				return false
			}
			d.stops, g.deferred = slices.Delete(d.stops, at, at+1), append(g.deferred, r)
			return true
		})
	}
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
	if g.stored[row.Index] != row {
		return false
	}

	i := slices.IndexFunc(g.slots, func(s slot) bool { return s.index == row.Index })
	if i < 0 {
		return false
	}

	places := func(p placement) bool { return p.index == row.Index && p.spec.job.Version == row.JobVersion }
	runs := func(a *state.Alloc) bool { return a.JobVersion == row.JobVersion && a.ID != row.Replaces }
	if slices.ContainsFunc(g.placed, places) || slices.ContainsFunc(g.slots[i].live, runs) {
		return false
	}

	old := d.snap.Alloc(row.Replaces)
	vacated := len(g.slots[i].live) == 0 && (old == nil || !d.snap.Live(old))
	return vacated || !row.Status.Ready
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
	return jobcondition.Unprepared(d.snap, d.job, g.spec.group.Name)
}

// knownUnstartable reports whether a slot has lost its allocation while a node fails to prepare the new version. That
// includes a stop for another purpose than the update, such as the move or failover of a volume.
func (g *groupDiff) knownUnstartable(d *jobDiff, s *slot, fallback *groupSpec) bool {
	row := g.unprepared(d)
	if row == nil {
		return false
	}
	if s.terminal != nil {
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

// holdsMove reports whether the move of a volume must not stop an allocation yet, because the version that would follow
// it is not prepared.
func (g *groupDiff) holdsMove(d *jobDiff, a *state.Alloc) bool {
	row := g.unprepared(d)
	return row != nil && g.rolling() && !d.runsVersion(a, d.job) && (row.Status.Error == "" || !g.runsStable(d, a))
}

func (g *groupDiff) runsStable(d *jobDiff, a *state.Alloc) bool {
	return g.hasNewVersion() && d.runsVersion(a, g.stable.job)
}

// moveTarget returns the position of the node to which a pool volume of a request is moving, or -1.
func (p *pass) moveTarget(r *request) int {
	for _, wanted := range r.spec.volumes {
		v := p.snap.Volume(p.snap.VolumeKey(r.spec.job.Namespace, wanted.SourceOf(r.index), wanted.Named()))
		if v != nil && v.Pool != nil && v.Pool.Move != nil && wanted.At == "" {
			return p.capacity.fleet.position(v.Pool.Move.To)
		}
	}
	return -1
}

// preparationFailure returns why a deployment fails before its progress deadline for lack of a preparation, or "".
func (g *groupDiff) preparationFailure(d *jobDiff) string {
	patient := g.spec.group.Update.ProgressDeadline > 0 || g.spec.group.Pod != nil
	row, waits := g.unprepared(d), !g.failsFast(d) && patient
	if row == nil || !row.Status.Failed || waits {
		return ""
	}
	return jobcondition.DescribePreparation(d.snap, row)
}
