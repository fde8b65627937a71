package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// jobDiff is what separates a job's allocations from what is wanted. Which nodes new ones get is not decided yet.
type jobDiff struct {
	snap    *state.Snapshot
	job     *state.Job
	now     int64
	leaving leaving
	stops   []stop
	groups  []*groupDiff
	live    []*state.Alloc        // allocations that stay, or run until they are replaced
	due     int64                 // when to look again although nothing changes; 0 for never
	same    map[workKey]bool      // whether two versions ask the same of a node
	tasks   map[workKey]bool      // whether they do so apart from checks
	away    map[*state.Alloc]bool // allocations on nodes that do not answer: they may be running
	rollout *state.RolloutChange  // nil where the roll-out stands as it stood
	waits   bool                  // the rest is decided once that is written
	lingers bool                  // system allocations wait for the others on their node to leave first

	ending      []*state.Alloc // see pass.surplus
	endingKnown bool
}

// leaving is what has to leave its node.
type leaving struct {
	fleet  *fleet
	shed   map[string]bool         // allocations that do not fit any more since their node shrank
	drains map[string]*state.Drain // by node
}

// workKey names what two versions of the job ask of a node.
type workKey struct {
	a, b  uint64
	group string
}

// stop is an allocation that nothing replaces in the same step.
type stop struct {
	alloc       *state.Alloc
	description string
}

// groupDiff is the part of one group.
type groupDiff struct {
	budget
	turns    turns
	ask      *ask   // of the job as it is
	stable   *ask   // of the version that serves while that one is unproven; nil when it asks for the same
	watched  bool   // the job's roll-out is about it
	status   string // of the roll-out
	ro       state.GroupRollout
	slots    []slot
	requests []request   // for slots without an allocation, in their order
	movers   []mover     // allocations that are outdated or have to leave, the most urgent first
	keep     int         // slots that are as they should be
	later    []request   // of outdated allocations that wait for the update to reach them
	waiting  int         // failed allocations that wait for their delay
	due      int64       // when the first of them may be replaced
	givenUp  int         // allocations that failed and are not replaced
	every    *everywhere // nil for a group that does not run on every node
	ended    int         // allocations that failed or completed for good
	started  bool        // an allocation was placed since the job was last started
	young    bool        // it is still to start, and waits for others before
	holds    []hold      // that are not there yet
}

// request is an allocation that needs a node.
type request struct {
	index       int
	ask         *ask
	canary      bool
	first       bool // the slot never had an allocation
	kind        requestKind
	stop        *state.Alloc // is stopped in the same step; nil for none
	beside      *state.Alloc // serves on until the new one does; nil for none
	description string       // why
	leaving     *state.Alloc // the slot's last allocation, when it was told to stop and has not ended yet
	event       state.RescheduleEvent
	avoid       []string // nodes on which it failed
}

// requestKind says what a request is for.
type requestKind int

const (
	missing  requestKind = iota // the slot is empty, or what is there has ended or is lost
	outdated                    // an allocation is replaced in one step
	follower                    // an allocation is to be replaced once the new one serves
)

// reschedules reports whether a request follows an allocation that failed.
func (r *request) reschedules() bool { return r.event != (state.RescheduleEvent{}) }

// mover is an allocation that is to be replaced.
type mover struct {
	*slot
	old      *state.Alloc
	to       *ask
	why      string
	outdated bool // its work has changed
	leaves   bool // it has to leave its node
	inPlace  bool // only its checks have changed, so it is updated and not replaced
	takes    bool // the roll-out takes another slot with it
	request  request
}

// slot is what there is for one index of a group.
type slot struct {
	index   int
	live    []*state.Alloc // desired to run, and may be running: one that serves and one that is to follow it
	ended   *state.Alloc   // the newest that was desired to run and has ended, or is lost
	past    bool           // some allocation was told to stop
	leaving *state.Alloc   // the newest of these that has not ended yet, on a node that can be told

	canary, endedCanary *state.Alloc

	absent  []*state.Alloc // on nodes that are away, and expected back while others stand in for them
	awaited *state.Alloc   // of these, the one beside which another is to be placed

	only  *ask // the only version that is for the slot's node; nil where the slot has none, or both are
	trial bool // its node tries the wanted version until that is promoted
}

// diffJob compares a job with its allocations. A job whose row is gone wants nothing.
func diffJob(snap *state.Snapshot, job *state.Job, leaving leaving, now int64) *jobDiff {
	d := &jobDiff{snap: snap, job: job, now: now, leaving: leaving, same: map[workKey]bool{}}
	byName := map[string]*groupDiff{}
	if !job.Stop {
		for i := range job.TaskGroups {
			g := d.newGroup(&job.TaskGroups[i])
			if state.OnEveryNode(job.Type) {
				g.onEveryNode(d)
			}
			d.groups, byName[g.ask.group.Name] = append(d.groups, g), g
		}
	}
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if a.CreateIndex < job.CreateIndex && a.TerminalClient() {
			continue // of a job of this name that was purged
		}
		g := byName[a.TaskGroup]
		g.sees(a, job)
		if g == nil {
			d.surplus(a)
		} else if s := g.slotOf(a); s != nil {
			if !g.isAbsent(d, s, a) {
				s.add(d, a)
			}
		} else if g.every != nil {
			g.remains(d, a)
		} else {
			d.surplus(a)
		}
	}
	for _, g := range d.groups {
		g.setAside(d)
		g.evict(d)
		g.absences(d)
		g.count(d)
		g.hold(d)
	}
	if d.waits = d.judge(); !d.waits {
		for _, g := range d.groups {
			g.decide(d)
		}
	}
	slices.SortFunc(d.stops, func(a, b stop) int {
		return cmp.Or(strings.Compare(a.alloc.TaskGroup, b.alloc.TaskGroup), cmp.Compare(a.alloc.Index, b.alloc.Index),
			strings.Compare(a.alloc.ID, b.alloc.ID))
	})
	return d
}

func (d *jobDiff) newGroup(group *state.TaskGroup) *groupDiff {
	g := &groupDiff{
		ask: newAsk(d.job, group).in(d.snap), turns: turnsOf(d, group),
		slots: make([]slot, max(0, d.job.CountInForce(group))),
	}
	for i := range g.slots {
		g.slots[i].index = i
	}
	if ro := d.job.Rollout; ro != nil {
		g.ro, g.watched = ro.Groups[group.Name]
		g.status = ro.Status
	}
	if !g.watched || g.status == state.RolloutSuccessful {
		return g
	}
	if v := d.snap.FallbackVersion(d.job, group.Name); v != nil && !d.sameWork(v, d.job, group.Name) {
		g.stable = newAsk(v, v.Group(group.Name)).in(d.snap)
	}
	return g
}

// jobWasStopped is the DesiredDescription of the allocations of a stopped job.
const jobWasStopped = "job was stopped"

// countWasLowered is the DesiredDescription of the allocations beyond a group's count.
func countWasLowered(group string) string { return fmt.Sprintf("count of group %s was lowered", group) }

// surplus stops what no slot wants. Allocations that have ended are marked too: they must not count when the job runs
// again.
func (d *jobDiff) surplus(a *state.Alloc) {
	if a.TerminalDesired() || d.job.CreateIndex == 0 && a.TerminalClient() { // ended, and the job is gone
		return
	}
	why := countWasLowered(a.TaskGroup)
	switch {
	case d.job.Stop:
		why = jobWasStopped
	case d.job.Group(a.TaskGroup) == nil:
		why = fmt.Sprintf("group %s was removed from the job", a.TaskGroup)
	}
	d.stops = append(d.stops, stop{a, why})
}

func (s *slot) add(d *jobDiff, a *state.Alloc) {
	status := d.snap.ClientStatus(a)
	answers := status == state.ClientPending || status == state.ClientRunning
	lives := answers || status == state.ClientUnknown
	if lives && !answers {
		if d.away == nil {
			d.away = map[*state.Alloc]bool{}
		}
		d.away[a] = true
	}
	switch {
	case a.Canary:
		s.addCanary(d, a, lives)
	case a.TerminalDesired():
		s.past = true
		if answers && (s.leaving == nil || newer(a, s.leaving)) {
			s.leaving = a
		}
	case lives:
		s.live = append(s.live, a)
	case s.ended == nil || newer(a, s.ended):
		s.ended = a
	}
}

func (s *slot) addCanary(d *jobDiff, a *state.Alloc, lives bool) {
	switch {
	case a.TerminalDesired():
	case !lives:
		s.endedCanary = a
	case s.canary != nil:
		d.stops = append(d.stops, stop{s.canary, fmt.Sprintf("duplicate of %s", a.ID)})
		s.canary = a
	default:
		s.canary = a
	}
}

func newer(a, b *state.Alloc) bool {
	if a.CreateIndex != b.CreateIndex {
		return a.CreateIndex > b.CreateIndex
	}
	return a.ID > b.ID
}

// serves reports whether an allocation is healthy, on a node that responds.
func (d *jobDiff) serves(a *state.Alloc) bool { return !d.away[a] && d.snap.Healthy(a) }

// sameWork reports whether two versions have the same tasks and checks.
func (d *jobDiff) sameWork(a, b *state.Job, group string) bool {
	if a.Version == b.Version {
		return true
	}
	k := workKey{a.Version, b.Version, group}
	same, known := d.same[k]
	if !known {
		same = d.snap.Equivalent(a, b, group)
		d.same[k] = same
	}
	return same
}

// is reports whether an allocation does what a version asks for.
func (d *jobDiff) is(a *state.Alloc, v *state.Job) bool {
	if a.JobVersion == v.Version {
		return true
	}
	k := workKey{a.JobVersion, v.Version, a.TaskGroup}
	if same, known := d.same[k]; known {
		return same
	}
	then := d.snap.JobVersion(d.job.Namespace, d.job.ID, a.JobVersion)
	d.same[k] = then != nil && d.snap.Equivalent(then, v, a.TaskGroup)
	return d.same[k]
}

// sameTasks reports whether an allocation can change to a version without restarting its tasks.
func (d *jobDiff) sameTasks(a *state.Alloc, v *state.Job) bool {
	k := workKey{a.JobVersion, v.Version, a.TaskGroup}
	same, known := d.tasks[k]
	if !known {
		then := d.snap.JobVersion(d.job.Namespace, d.job.ID, a.JobVersion)
		same = then != nil && state.SameWork(then, v, a.TaskGroup)
		if d.tasks == nil {
			d.tasks = map[workKey]bool{}
		}
		d.tasks[k] = same
	}
	return same
}

// changes reports whether the wanted version is another one than that which has proven itself.
func (g *groupDiff) changes() bool { return g.stable != nil }

// rolls reports whether slots are to get the wanted version now.
func (g *groupDiff) rolls() bool {
	return !g.watched || g.status == state.RolloutRunning && !g.ro.Canarying()
}

// isFlying reports whether the wanted version starts in a slot, or has failed there and is to be tried again.
func (g *groupDiff) isFlying(d *jobDiff, s *slot) bool {
	for _, a := range s.live {
		if d.is(a, d.job) {
			return !d.serves(a)
		}
	}
	return d.failed(s, d.job)
}

// failed reports whether the last allocation of a slot that ended had failed with what a version asks for.
func (d *jobDiff) failed(s *slot, v *state.Job) bool {
	return s.ended != nil && s.ended.ClientStatus == state.ClientFailed && d.is(s.ended, v)
}

// count fills the budget.
func (g *groupDiff) count(d *jobDiff) {
	for i := range g.slots {
		s := &g.slots[i]
		if len(s.live) == 0 {
			g.empty++
		}
		if !s.covered(d, nil) {
			g.missing++
		}
		g.extra += max(0, len(s.live)-1)
		g.ending = g.ending || s.leaving != nil
		if g.isFlying(d, s) {
			g.flying++
		}
	}
}

// want is the version that a slot is to end with.
func (g *groupDiff) want(d *jobDiff, s *slot) *ask {
	if to := g.fixed(s); to != nil {
		return to
	}
	if g.stable == nil || g.rollsIn(s) {
		return g.ask
	}
	begun := func(a *state.Alloc) bool { return d.is(a, d.job) }
	if g.status == state.RolloutPaused && slices.ContainsFunc(s.live, begun) {
		return g.ask
	}
	for _, a := range s.live { // what serves stays, unless an older one is on its way back
		if !d.is(a, d.job) || g.status == state.RolloutFailed && !d.serves(a) {
			return g.stable
		}
	}
	if len(s.live) == 0 {
		return g.stable
	}
	return g.ask
}

// leaves says why an allocation has to leave its node, "" when it has not. to is what its slot is to end with.
func (d *jobDiff) leaves(a *state.Alloc, to *ask) string {
	if a.Migrate {
		return "moved at the request of a user"
	}
	if len(d.leaving.shed) > 0 && d.leaving.shed[a.ID] {
		return "no longer fits on its node"
	}
	if d.leaving.drains[a.NodeID] != nil && d.job.Type != state.JobTypeBatch { // which waits for its end
		return "its node is drained"
	}
	if (a.JobVersion != to.job.Version || a.InPlace > 0) && d.is(a, to.job) { // it was not placed with it
		if n := d.snap.Node(a.NodeID); n != nil && !to.admits(n) {
			return replacedBy(to.job)
		}
	}
	return ""
}

func replacedBy(v *state.Job) string { return fmt.Sprintf("replaced by job version %d", v.Version) }
