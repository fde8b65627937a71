package sched

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// jobDiff is the difference between a job's allocations and its desired state. It does not assign nodes.
type jobDiff struct {
	snap         *state.Snapshot
	job          *state.Job
	now          int64
	evacuations  evacuations
	preparations []*state.Preparation
	groups       []*groupDiff // the job's own groups, then the retained ones
	byName       map[string]*groupDiff

	stops       []stop
	live        []*state.Alloc        // allocations that stay or run until they are replaced
	unreachable map[*state.Alloc]bool // allocations on unreachable nodes; they may be running
	rollout     *state.RolloutChange  // nil if the rollout is unchanged
	deferred    bool                  // the rest is deferred until the rollout change is applied
	beforeWait  string                // see beforeObstacle

	restore          *state.SnapshotRestore // that the job waits for; may be nil
	automaticRestore *state.SnapshotRestore // that follows if the deployment fails; may be nil

	hasRemovedGroup bool // an allocation belongs to a group that is neither current nor retained

	// When to evaluate the job again, apart from the waits of its groups.
	due           int64          // the next time; 0 for never
	awaited       []state.JobKey // when one of these jobs changes
	awaitsVolumes bool           // when volumes change, because allocations wait for theirs to move
	retryAlways   bool           // in every pass, because a stop waits for a drain or for another job

	// Caches.
	dataRule    snaprestore.ConflictCache  // see conflict
	readiness   map[*state.Alloc]readiness // see readinessOf
	comparisons map[comparison]bool        // see related
	siteReturns map[string]int64           // see expectedUntil
	byPosition  map[int][]*state.Alloc     // see allocsAt
	surplus     *[]*state.Alloc            // see pass.surplus
}

// evacuations lists the allocations and nodes that must be vacated.
type evacuations struct {
	fleet    *fleet
	overflow map[string]bool         // IDs of allocations that no longer fit on a shrunk node
	drains   map[string]*state.Drain // by node
}

// stop is an allocation to stop without a replacement in the same step.
type stop struct {
	alloc       *state.Alloc
	description stopReason
	surplus     bool // it belongs to no desired slot
	forced      bool // see forceStop
}

// groupDiff is the part of a jobDiff for one group.
type groupDiff struct {
	budget
	succession
	preparations
	olderVersions
	batchLimit   batchLimit
	spec         *groupSpec // the desired version
	inRollout    bool       // the job's rollout includes this group
	status       string     // rollout status
	rollout      state.GroupRollout
	slots        []slot
	requests     []request      // for empty slots, in slot order
	replacements []replacement  // outdated or migrating allocations, most urgent first
	waits        waitSet        // what cannot be done in this pass
	leaving      []*state.Alloc // running alongside their replacements until those are healthy
	keep         int            // slots that need no change
	delayed      int            // failed allocations waiting for their reschedule delay
	due          int64          // earliest end of such a delay
	givenUp      int            // failed allocations that are not rescheduled
	system       *systemSlots   // nil unless the group runs on every node
	finished     int            // allocations that failed permanently or completed
	started      bool           // an allocation was placed since the job was last started
	waking       bool           // a deployment has woken the group, see noteWaking
	revertsData  bool           // jobDiff.automaticRestore covers its volumes
	mustComplete bool           // see state.Job.AwaitsCompletion

	watchesDependencies bool // the job is evaluated when one that the group depends on changes
}

// request is an allocation that needs a node.
type request struct {
	index       int
	spec        *groupSpec
	canary      bool
	first       bool       // the slot has never had an allocation
	stranded    bool       // see isStranded
	standIn     *groupSpec // the version that its slot gets if it fits nowhere; may be nil
	kind        requestKind
	stop        *state.Alloc // stopped in the same step; may be nil
	alongside   *state.Alloc // runs until the new allocation is healthy; may be nil
	description stopReason   // reason for the stop
	stopping    *state.Alloc // the slot's previous allocation, if it is still stopping
	event       state.RescheduleEvent
	avoid       []string // nodes on which previous allocations failed
}

// requestKind is the purpose of a request.
type requestKind int

const (
	requestMissing  requestKind = iota // the slot is empty, or its allocation is terminal or lost
	requestOutdated                    // the old allocation stops in the same step
	requestSurge                       // the old allocation stops once the new one is healthy
)

// reschedules reports whether a request replaces a failed allocation.
func (r *request) reschedules() bool { return r.event != (state.RescheduleEvent{}) }

// replacement describes an allocation that must be replaced or resized.
type replacement struct {
	*slot
	old       *state.Alloc
	to        *groupSpec
	reason    stopReason
	outdated  bool // its tasks or checks have changed
	migrates  bool // it must leave its node
	resizable bool // its tasks need only another size, which they get in place if their node has the capacity
	resizes   bool // it is resized in place, now or later
	advances  bool // it advances the rollout to another slot
	request   request
}

// slot holds the allocations of one index of a group.
type slot struct {
	index    int
	live     []*state.Alloc // possibly running: the current allocation and its replacement
	terminal *state.Alloc   // newest allocation that exited or was lost while desired to run
	hadStop  bool           // some allocation has a terminal desired status
	stopping *state.Alloc   // newest such allocation that is still stopping on a reachable node
	stopped  *state.Alloc   // the allocation that was stopped last
	overdue  *state.Alloc   // the oldest allocation that this pass stops at the deadline of a drain
	outdated *state.Alloc   // the newest stopped pod of another version

	canary, terminalCanary *state.Alloc

	exclusive []*state.Alloc // may be running, in a group that is or was a singleton

	lost      []*state.Alloc // on down nodes, and not told to stop
	returning *state.Alloc   // the one of them that keepsLost
	stranded  bool           // see isStranded

	disconnected []*state.Alloc // on unreachable nodes and expected back, per the disconnect block
	awaited      *state.Alloc   // the disconnected allocation that gets a temporary replacement

	onlySpec   *groupSpec // the only version that matches the slot's node; nil if not restricted
	canaryNode bool       // the node runs the desired version as a canary
}

// diffJob compares a job with its allocations. A deleted job needs no allocations.
func diffJob(snap *state.Snapshot, job *state.Job, evac evacuations, now int64) *jobDiff {
	d := &jobDiff{
		snap: snap, job: job, now: now, evacuations: evac, preparations: snap.Preparations(job),
		byName: map[string]*groupDiff{}, readiness: map[*state.Alloc]readiness{}, comparisons: map[comparison]bool{},
		dataRule: snaprestore.NewConflictCache(snap, job),
	}
	if !job.Stop {
		d.addGroups()
	}
	for a := range d.allocs() {
		d.addAlloc(a)
	}
	for _, g := range d.groups {
		g.excludeFullNodes(d)
		g.noteUnmatched(d)
		g.findRunningVersion(d)
		g.enforceDrainDeadlines(d)
		g.expireDisconnected(d)
		g.noteWaking(d)
		g.loadPreparations(d)
		g.countBudget(d)
		g.markStranded(d)
	}

	for _, gate := range gates() {
		if gate.diff != nil {
			gate.diff(d)
		}
	}

	d.deferred = d.advanceRollout()
	d.explainUnrestored()
	if d.deferred {
		d.stops = slices.DeleteFunc(d.stops, d.conflictsWithRollout)
	} else {
		for _, g := range d.groups {
			g.reconcile(d)
		}
	}

	slices.SortFunc(d.stops, func(a, b stop) int {
		return cmp.Or(strings.Compare(a.alloc.TaskGroup, b.alloc.TaskGroup), cmp.Compare(a.alloc.Index, b.alloc.Index),
			strings.Compare(a.alloc.ID, b.alloc.ID))
	})
	return d
}

// allocs yields all allocations of the job.
func (d *jobDiff) allocs() iter.Seq[*state.Alloc] {
	return d.snap.AllocsByJob(d.job.Namespace, d.job.ID)
}

// addStop stops an allocation without a replacement in the same step.
func (d *jobDiff) addStop(a *state.Alloc, why stopReason) {
	d.stops = append(d.stops, stop{alloc: a, description: why})
}

// forceStop is like addStop, but the allocation stops even if no other can take its traffic. See gateSuccessor.
func (d *jobDiff) forceStop(a *state.Alloc, why stopReason) {
	d.stops = append(d.stops, stop{alloc: a, description: why, forced: true})
}

// hasPassed reports whether a time has been reached, and otherwise schedules an evaluation for then.
func (d *jobDiff) hasPassed(due int64) bool {
	if d.now < due {
		d.due = earlier(d.due, due)
	}
	return d.now >= due
}

// hasLasted is like hasPassed for a duration since a time.
func (d *jobDiff) hasLasted(since int64, duration time.Duration) bool {
	return d.hasPassed(since + int64(duration))
}

// isOverdue is like hasPassed for the deadline of a drain, which may be nil or have none.
func (d *jobDiff) isOverdue(drain *state.Drain) bool {
	return drain != nil && drain.Deadline != 0 && d.hasPassed(drain.Deadline)
}

// addGroups adds the job's groups with empty slots.
func (d *jobDiff) addGroups() {
	all := d.snap.WithRetainedGroups(d.job).TaskGroups
	for i := range all {
		group, isRetained := &all[i], i >= len(d.job.TaskGroups)
		if !isRetained {
			group = &d.job.TaskGroups[i] // not the copy
		}

		g := &groupDiff{
			spec: newGroupSpec(d.job, group).withVolumes(d.snap), batchLimit: newBatchLimit(d, group),
			slots: make([]slot, max(0, d.job.CountInForce(group))), mustComplete: d.job.AwaitsCompletion(group.Name),
		}
		for i := range g.slots {
			g.slots[i].index = i
		}
		if ro := d.job.Rollout; ro != nil {
			g.rollout, g.inRollout = ro.Groups[group.Name]
			g.status = effectiveStatus(ro)
		}

		g.olderVersions = g.findOlderVersions(d)
		if isRetained {
			g.retain(d, group)
		}
		if state.OnEveryNode(d.job.Type) {
			g.initSystemSlots(d)
		}
		d.groups, d.byName[group.Name] = append(d.groups, g), g
	}
	d.linkSuccessors()
}

// addAlloc puts an allocation into its slot, or stops it if it has none.
func (d *jobDiff) addAlloc(a *state.Alloc) {
	if a.CreateIndex < d.job.CreateIndex && a.TerminalClient() {
		return // belongs to a purged job with the same name
	}

	g := d.byName[a.TaskGroup]
	if g == nil {
		d.hasRemovedGroup = true
		d.stopSurplus(a)
		return
	}

	g.started = g.started || a.CreateIndex > d.job.StartIndex || a.IsToRun()
	switch s := g.slotOf(a); {
	case s != nil:
		g.noteExclusive(d, s, a)
		if !g.handleDisconnected(d, s, a) {
			s.add(d, a)
		}
	case g.system != nil:
		g.handleSlotless(d, a)
	default:
		if d.runsOnReachableNode(a) {
			g.surplus++
		}
		d.stopSurplus(a)
	}
}

// anyLive reports whether a live allocation of the group, other than a canary, satisfies f.
func (g *groupDiff) anyLive(f func(*state.Alloc) bool) bool {
	return slices.ContainsFunc(g.slots, func(s slot) bool { return slices.ContainsFunc(s.live, f) })
}

// stopSurplus stops an allocation that belongs to no desired slot. Allocations that have exited are marked too, so that
// they do not count when the job runs again.
func (d *jobDiff) stopSurplus(a *state.Alloc) {
	if a.TerminalDesired() || d.job.CreateIndex == 0 && a.TerminalClient() { // exited, and the job is deleted
		return
	}
	if d.job.IsBatchPod(a.TaskGroup) && d.snap.WantsSlot(d.job, a) {
		return
	}

	reason := countWasLowered(a.TaskGroup)
	switch {
	case d.job.Stop:
		reason = jobWasStopped()
	case d.job.Group(a.TaskGroup) == nil:
		reason = because("group %s was removed from the job", a.TaskGroup)
	}
	d.stops = append(d.stops, stop{alloc: a, description: reason, surplus: true})
}

func (s *slot) add(d *jobDiff, a *state.Alloc) {
	status := d.snap.ClientStatus(a)
	reachable := status == state.ClientPending || status == state.ClientRunning
	live := reachable || status == state.ClientUnknown
	if live && !reachable {
		d.markUnreachable(a)
	}
	switch {
	case a.Canary:
		s.addCanary(d, a, live)
	case a.TerminalDesired():
		s.hadStop = true
		if s.stopped == nil || stoppedLater(a, s.stopped) {
			s.stopped = a
		}
		if d.isOutdatedPod(a) && (s.outdated == nil || newer(a, s.outdated)) {
			s.outdated = a
		}
		if reachable && (s.stopping == nil || newer(a, s.stopping)) {
			s.stopping = a
		}
	case live:
		s.live = append(s.live, a)
	default:
		s.addTerminal(a)
	}
}

// addTerminal adds an allocation that has exited or was lost while it was desired to run.
func (s *slot) addTerminal(a *state.Alloc) {
	if s.terminal == nil || newer(a, s.terminal) {
		s.terminal = a
	}
	if !a.TerminalClient() {
		s.lost = append(s.lost, a)
	}
}

func (s *slot) addCanary(d *jobDiff, a *state.Alloc, live bool) {
	switch {
	case a.TerminalDesired():
	case !live:
		s.terminalCanary = a
	case s.canary == nil:
		s.canary = a
	default: // the canary of an earlier version still serves
		if d.runsVersion(a, d.job) {
			a, s.canary = s.canary, a
		}
		d.addStop(a, because("no longer a canary"))
	}
}

func stoppedLater(a, b *state.Alloc) bool {
	at, other := max(a.DesiredTime, a.ClientModifyTime), max(b.DesiredTime, b.ClientModifyTime)
	return at > other || at == other && newer(a, b)
}

// rolling reports whether slots should move to the desired version now.
func (g *groupDiff) rolling() bool {
	return !g.inRollout || g.status == state.RolloutRunning && !g.rollout.Canarying()
}

// isInFlight reports whether the desired version is starting in a slot, or has failed there and will be retried.
func (g *groupDiff) isInFlight(d *jobDiff, s *slot) bool {
	for _, a := range s.live {
		if d.runsVersion(a, d.job) {
			return !d.healthy(a)
		}
	}
	return d.failedWith(s, d.job)
}

// failedWith reports whether a slot's last terminal allocation failed while running version v.
func (d *jobDiff) failedWith(s *slot, v *state.Job) bool {
	return s.terminal != nil && s.terminal.ClientStatus == state.ClientFailed && d.runsVersion(s.terminal, v)
}

// countBudget computes the disruption budget.
func (g *groupDiff) countBudget(d *jobDiff) {
	for i := range g.slots {
		s := &g.slots[i]
		if len(s.live) == 0 {
			g.empty++
		}
		if !s.covered(d, nil) && !s.hasExited(d) {
			g.unavailable++
		}
		g.surge += max(0, len(s.live)-1)
		g.stopping = g.stopping || s.stopping != nil
		if g.isInFlight(d, s) {
			g.inFlight++
		}
	}
}

// migrationReason returns why an allocation cannot stay as it is even if it runs the slot's target version to, or no
// reason.
func (d *jobDiff) migrationReason(a *state.Alloc, to *groupSpec) stopReason {
	reason := d.moveReason(a, to)
	if !reason.stops() && d.missesScaledSize(a, to) {
		return because("resized by vertical scaling")
	}
	return reason
}

// moveReason returns why an allocation must leave its node, or no reason if it may stay.
func (d *jobDiff) moveReason(a *state.Alloc, to *groupSpec) stopReason {
	if a.Migrate {
		return because("migrated at a user's request")
	}
	if len(d.evacuations.overflow) > 0 && d.evacuations.overflow[a.ID] {
		return because("no longer fits on its node")
	}
	// Batch allocations may finish, and the move of a volume stops its allocations.
	if drain := d.evacuations.drains[a.NodeID]; drain != nil && d.job.Type != state.JobTypeBatch &&
		!to.job.AwaitsCompletion(a.TaskGroup) && !d.keepsPlugin(a, drain) && !d.awaitsMove(to, a.Index, false) {
		return because("its node is draining")
	}
	if d.misplaced(a, to) {
		return replacedBy(to.job)
	}
	return stopReason{}
}

// misplaced reports whether an allocation has the tasks of a version, but another version placed it on a node that this
// one does not allow.
func (d *jobDiff) misplaced(a *state.Alloc, to *groupSpec) bool {
	placedByOther := a.JobVersion != to.job.Version || a.InPlace > 0
	if !placedByOther || !d.runsVersion(a, to.job) {
		return false
	}

	n := d.snap.Node(a.NodeID)
	return n != nil && !to.admits(n)
}
