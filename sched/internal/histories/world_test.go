package histories

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

const (
	stepTime         = time.Second // how long a node takes for each change of an allocation
	healthyDeadline  = 15 * time.Second
	progressDeadline = 25 * time.Second

	// A cluster has settled if nothing happens for settleTime. That includes the deadlines above and the first
	// reschedule delay of 30 seconds, but not the second.
	settleTime = 45 * time.Second

	maxSteps  = 200 // of the nodes, until the cluster settles
	maxPasses = 20  // of the scheduler, between two steps
)

// world is the state of a history. A copy continues independently, so its slices must never be modified in place.
type world struct {
	*scenario
	*observer

	snap   *state.Snapshot
	cursor sched.Cursor
	now    int64
	wake   int64 // when the scheduler asked to run again

	good      file // the last file whose main group works
	submitted file
	revisions int
	revoked   bool // no node can pull the job's images
	repairing bool // the history has ended, and checkRecovery runs

	ledger
	disk
}

// observer receives what happens in a world and in its copies.
type observer struct {
	violations []violation
	trace      *strings.Builder // nil unless a history is replayed
	start      int64
}

// violation is one failed check.
type violation struct {
	rule   string
	detail string
}

func (w *world) violate(rule, format string, args ...any) {
	v := violation{rule, fmt.Sprintf(format, args...)}
	if w.repairing {
		v.detail += ", during the repair"
	}
	w.violations = append(w.violations, v)
	w.logf("VIOLATION of %s: %s", v.rule, v.detail)
}

func (w *world) logf(format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%7s  %s\n", time.Duration(w.now-w.start).Round(time.Second), fmt.Sprintf(format, args...))
	}
}

// newWorld returns a cluster in which the first version of the job has settled.
func newWorld(s *scenario, o *observer) world {
	o.start = time.Date(2030, time.January, 1, 12, 0, 0, 0, time.UTC).UnixNano()
	w := world{scenario: s, observer: o, snap: state.NewStore().Snapshot(), now: o.start}
	w.must(state.InitCluster{ClusterID: "histories", Time: w.now})
	w.must(state.Lead{NodeID: "leader", Time: w.now})
	w.must(state.RaiseLevel{Term: 1, Level: state.MaxLevel, Time: w.now})

	for i, units := range s.capacity {
		n := newNode(i, units)
		if s.pool {
			n.Resources.PoolMB = 1000
		}
		w.must(state.RegisterNode{Node: n, Time: w.now})
	}
	if s.volume && !s.pool {
		volume := &state.Volume{Name: "data", Copy: &state.VolumeCopy{NodeID: directoryNode, Dir: "data-1"}}
		w.must(state.CreateVolume{Volume: volume, Time: w.now})
		w.must(state.TendVolume{Term: 1, Name: "data", Dir: "data-1", Path: "/volumes/data-1", Time: w.now})
	}

	w.must(state.RegisterJob{Job: s.rivalJob(0), Time: w.now})
	w.submit(file{image: imageGood, side: s.side, path: "/health", count: s.count})
	if s.periodic {
		w.launch()
	}
	w.run(settleTime, nil)

	if len(w.readySlots(w.allocs()[0].JobID, mainGroup)) != w.wanted(mainGroup) {
		w.violate("starts", "the first version is not ready")
	}

	// Most edits reach a job long after the deadlines of its last deployment have passed.
	if !s.periodic {
		w.now += int64(time.Hour)
	}
	return w
}

// must applies a command that cannot be refused.
func (w *world) must(cmd state.Command) any {
	before := w.snap
	after, result := before.With(before.Index()+1, 1, cmd)
	if err, refused := result.(error); refused {
		w.violate("valid-commands", "%T is refused: %v", cmd, err)
	}

	w.snap = after
	if w.trace != nil {
		w.logChanges(before)
	}
	if w.volume || len(w.retired) > 0 {
		w.recordWrites(before)
	}
	return result
}

// decide applies a command of a user or of the leader, which must obey the rule for stopping.
func (w *world) decide(cmd state.Command) any {
	before := w.snap
	result := w.must(cmd)
	w.checkStops(before)
	return result
}

// lead runs the scheduler until it has nothing to do, and reports whether it changed anything.
func (w *world) lead() (changed bool) {
	for range maxPasses {
		var cmds []state.Command
		cmds, w.cursor, w.wake = sched.Reconcile(w.snap, w.cursor, w.now)
		if len(cmds) == 0 && w.mayRelocate() {
			var wake int64
			cmds, wake = sched.Volumes(w.snap, w.now)
			w.wake = earliest(w.wake, wake)
		}
		if len(cmds) == 0 {
			cmds = w.cursor.EndDrains(w.snap, w.now)
		}
		if len(cmds) == 0 {
			w.checkSuccessors()
			return changed
		}

		changed = true
		for _, cmd := range cmds {
			if r, ok := w.decide(cmd).(state.PlanResult); ok && len(r.Dropped) > 0 {
				w.violate("valid-commands", "a part of the plan is dropped: %s", r.Dropped[0].Reason)
				return changed
			}
		}
	}

	w.violate("settles", "the scheduler still has work after %d passes", maxPasses)
	return changed
}

// run alternates between the leader and the nodes, until nothing has happened for the time idle. It calls visit, which
// may be nil, before each step of the nodes, and stops if that returns false.
func (w *world) run(idle time.Duration, visit func(step int) bool) {
	lastChange := w.now
	for step := range maxSteps {
		if w.lead() {
			lastChange = w.now
		}
		w.recordServing()
		if visit != nil && !visit(step) {
			return
		}

		w.now += int64(stepTime)
		changed, timer := w.stepNodes()
		if changed {
			lastChange = w.now
			continue
		}

		next := earliest(w.wake, timer)
		if next == 0 || next > lastChange+int64(idle) {
			return
		}
		w.now = max(w.now, next)
	}
	w.violate("settles", "the cluster still changes after %d steps", maxSteps)
}

// earliest returns the earlier of two times, where 0 means never.
func earliest(a, b int64) int64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

func (w *world) app() *state.Job { return w.snap.Job(namespace, subject) }

// allocsIn returns the allocations of the job or of its runs, oldest first.
func (w *world) allocsIn(snap *state.Snapshot) (all []*state.Alloc) {
	if !w.periodic {
		return slices.AppendSeq(make([]*state.Alloc, 0, 8), snap.AllocsByJob(namespace, subject))
	}

	for run := range snap.RunsOf(namespace, subject) {
		all = slices.AppendSeq(all, snap.AllocsByJob(namespace, run.ID))
	}
	return all
}

func (w *world) allocs() []*state.Alloc { return w.allocsIn(w.snap) }

func groupOf(snap *state.Snapshot, a *state.Alloc) *state.TaskGroup {
	return snap.JobVersion(a.Namespace, a.JobID, a.JobVersion).Group(a.TaskGroup)
}

func (w *world) programOf(a *state.Alloc) program { return programOf(groupOf(w.snap, a)) }

// logChanges adds the differences between before and the current state to the trace.
func (w *world) logChanges(before *state.Snapshot) {
	old := w.describe(before)
	for _, line := range w.describe(w.snap) {
		if !slices.Contains(old, line) {
			w.logf("  %s", line)
		}
	}
}

// describe returns a line for each job, preparation, allocation and pool volume.
func (w *world) describe(snap *state.Snapshot) (lines []string) {
	for j := range snap.Jobs() {
		line := fmt.Sprintf("job %s v%d (%s)", j.ID, j.Version, programOf(&j.TaskGroups[0]).image)
		if r := j.Rollout; r != nil {
			line += strings.TrimRight(", deployment "+r.Status+": "+r.Description, ": ")
			for _, u := range r.Snapshots {
				line += fmt.Sprintf(", snapshot %s (%s%s, after stop %t, used %t)", u.Name, u.ID, u.Error, u.AfterStop,
					u.Used)
			}
		}
		if j.Blocked != nil {
			line += ", blocked: " + j.Blocked.Reason
		}
		lines = append(lines, line)

		for _, p := range snap.Preparations(j) {
			lines = append(lines, fmt.Sprintf("preparation of %s[%d] v%d on %s: %+v", p.TaskGroup, p.Index,
				p.JobVersion, p.NodeID, p.Status))
		}
		for a := range snap.AllocsByJob(namespace, j.ID) {
			lines = append(lines, label(a)+": "+describeAlloc(snap, a))
		}
	}

	for v := range snap.PoolVolumes() {
		lines = append(lines, fmt.Sprintf("volume %s on %s", v.Name, v.NodeID))
	}
	return lines
}

func label(a *state.Alloc) string {
	return fmt.Sprintf("%s #%d v%d on %s", a.Name, a.CreateIndex, a.JobVersion, a.NodeID)
}

func describeAlloc(snap *state.Snapshot, a *state.Alloc) string {
	switch {
	case a.TerminalClient():
		return a.ClientStatus
	case a.TerminalDesired():
		return "STOP, " + a.DesiredDescription
	}

	text := a.ClientStatus
	if isReady(snap, a) {
		text = "ready"
	}
	if a.Health > state.HealthStarting {
		text += ", " + a.Health.String()
	}
	if a.Canary {
		text += ", canary"
	}
	return text
}
