package histories

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// event is something that a user does, or that happens to the cluster. It either submits a job file or has an action.
type event struct {
	name    string
	applies func(w *world) bool
	edit    func(w *world, f *file) // changes the last good file
	act     func(w *world)
}

func events() []event { return slices.Concat(edits(), commands(), faults(), dataEvents()) }

func edits() []event {
	running := func(w *world) bool { return !w.app().Stop && !w.isRestoring() }
	hasCheck := func(w *world) bool { return running(w) && !w.periodic }
	newImage := func(image string) func(*world, *file) {
		return func(w *world, f *file) { f.image, f.revision = image, w.nextRevision() }
	}

	return []event{
		{name: "update", applies: running, edit: newImage(imageGood)},
		{name: "update-crashing", applies: running, edit: newImage(imageCrashing)},
		{name: "update-unpreparable", applies: running, edit: newImage(imageMissing)},
		{
			name: "update-too-large", applies: func(w *world) bool { return running(w) && w.isFull },
			edit: func(w *world, f *file) { f.tooLarge, f.revision = true, w.nextRevision() },
		},
		{
			name: "wrong-constraint", applies: func(w *world) bool { return running(w) && !w.isFull },
			edit: func(_ *world, f *file) { f.excluded = true },
		},
		{name: "wrong-check", applies: hasCheck, edit: func(_ *world, f *file) { f.path = wrongPath }},
		{
			name: "change-check", applies: func(w *world) bool { return hasCheck(w) && w.good.path == "/health" },
			edit: func(_ *world, f *file) { f.path = "/ready" },
		},
	}
}

func commands() []event {
	scalable := func(w *world) bool { return !(w.app().Stop || w.system || w.periodic || w.volume) }
	count := func(w *world) int { return w.app().Group(mainGroup).Count }

	return []event{
		{
			name: "scale-up", applies: func(w *world) bool { return scalable(w) && count(w) <= min(w.count, 2) },
			act: func(w *world) { w.scale(count(w) + 1) },
		},
		{
			name: "scale-down", applies: func(w *world) bool { return scalable(w) && count(w) > 1 },
			act: func(w *world) { w.scale(count(w) - 1) },
		},
		{name: "promote", applies: (*world).awaitsPromotion, act: (*world).promote},
		{
			name: "stop", applies: func(w *world) bool { return !w.app().Stop },
			act: func(w *world) {
				w.decide(state.StopJob{Namespace: namespace, JobID: subject, Time: w.now})
				w.stoppedAt = w.snap.Index()
			},
		},
		{
			name: "start", applies: func(w *world) bool { return w.app().Stop },
			act: func(w *world) { w.decide(state.RegisterJob{Job: w.storedSpec(), Time: w.now}) },
		},
		{
			// The moves of pool volumes are not simulated.
			name:    "drain",
			applies: func(w *world) bool { return w.drainedNode() == nil && w.target() != nil && !w.pool },
			act: func(w *world) {
				w.decide(state.SetDrain{NodeID: w.target().NodeID, Drain: &state.Drain{}, Time: w.now})
			},
		},
		{
			name: "compete", applies: func(w *world) bool { return !w.hasRival() },
			act: func(w *world) { w.scaleRival(w.totalCapacity()) },
		},
		{name: "launch", applies: func(w *world) bool { return w.periodic && !w.app().Stop }, act: (*world).launch},
	}
}

func faults() []event {
	return []event{
		{
			name: "crash", applies: func(w *world) bool { return w.target() != nil },
			act: func(w *world) { w.exit(w.target(), state.ClientFailed) },
		},
		{
			name: "finish", applies: func(w *world) bool { return w.periodic && w.target() != nil },
			act: func(w *world) { w.exit(w.target(), state.ClientComplete) },
		},
		{
			name: "node-down", applies: func(w *world) bool { return w.downNode() == nil && w.target() != nil },
			act: func(w *world) {
				change := state.NodeStatusChange{NodeID: w.target().NodeID, Boot: 1, Status: state.NodeStatusDown}
				w.must(state.SetNodeStatus{Term: 1, Changes: []state.NodeStatusChange{change}, Time: w.now})
			},
		},
		{name: "node-up", applies: func(w *world) bool { return w.downNode() != nil }, act: (*world).restoreNode},
		{
			// Only where a move stops the old allocation first does it matter that the running version cannot start.
			name: "revoke-login", applies: func(w *world) bool { return w.singleton && !w.revoked },
			act: func(w *world) { w.revoked = true },
		},
	}
}

// fileAfter returns the file that an event submits.
func (w *world) fileAfter(e *event) file {
	f := w.good
	e.edit(w, &f)
	return f
}

func (w *world) nextRevision() int { return w.revisions + 1 }

// submit does what `drover job run` does.
func (w *world) submit(f file) {
	w.submitted, w.revisions = f, max(w.revisions, f.revision)

	mainOnly := f
	mainOnly.side = ""
	if mainOnly.works() {
		w.good = f
	}
	w.decide(state.RegisterJob{Job: w.job(f), Time: w.now})
}

// storedSpec returns a copy of the current version that can be registered again.
func (w *world) storedSpec() *state.Job { return specOf(w.app()) }

func specOf(old *state.Job) *state.Job {
	j := *old
	j.ClearClusterFields()
	j.Version, j.CreateIndex = old.Version, old.CreateIndex
	j.TaskGroups = slices.Clone(j.TaskGroups)
	return &j
}

// scale does what `drover job scale` does. The user puts the count in the job file too.
func (w *world) scale(count int) {
	j := w.storedSpec()
	j.Group(mainGroup).Count, j.Reason = count, fmt.Sprintf("scaled to %d", count)
	w.good.count, w.submitted.count = count, count
	w.decide(state.RegisterJob{Job: j, Scales: true, Time: w.now})
}

func (w *world) awaitsPromotion() bool {
	r := w.app().Rollout
	return r != nil && r.Status == state.RolloutRunning && r.Groups[mainGroup].Ready && !r.Groups[mainGroup].Promoted
}

func (w *world) promote() {
	w.decide(state.SteerRollout{
		Namespace: namespace, JobID: subject, JobVersion: w.app().Version, Do: state.RolloutPromote, Time: w.now,
	})
}

func (w *world) hasRival() bool { return w.snap.Job(namespace, rival).TaskGroups[0].Count > 0 }

func (w *world) scaleRival(count int) {
	w.decide(state.RegisterJob{Job: w.rivalJob(count), Scales: true, Time: w.now})
}

func (s *scenario) totalCapacity() (n int) {
	for _, units := range s.capacity {
		n += units
	}
	return n
}

// launch advances the time to the next run of a periodic job.
func (w *world) launch() {
	_, due := new(sched.Calendar).LaunchesExcept(w.snap, w.now, w.now, neverPaused)
	w.now = max(w.now, due)

	cmds, _ := new(sched.Calendar).LaunchesExcept(w.snap, w.now, w.now, neverPaused)
	for _, cmd := range cmds {
		w.decide(cmd)
	}
}

// target returns the allocation that faults affect: the main group's oldest running one with the lowest index, or nil.
func (w *world) target() (first *state.Alloc) {
	for _, a := range w.allocs() {
		runs := a.ClientStatus == state.ClientRunning && isLive(w.snap, a)
		if runs && a.TaskGroup == mainGroup && (first == nil || a.Index < first.Index) {
			first = a
		}
	}
	return first
}

func (w *world) exit(a *state.Alloc, status string) {
	report := w.reportOf(a.NodeID, *w.ended(a, status, state.TaskEventTerminated))
	w.must(state.Report{Nodes: []state.NodeReport{report}, Time: w.now})
}

func (w *world) findNode(match func(*state.Node) bool) *state.Node {
	for n := range w.snap.Nodes() {
		if match(n) {
			return n
		}
	}
	return nil
}

func (w *world) downNode() *state.Node {
	return w.findNode(func(n *state.Node) bool { return n.Status == state.NodeStatusDown })
}

func (w *world) drainedNode() *state.Node {
	return w.findNode(func(n *state.Node) bool { return n.Eligibility != state.NodeEligible })
}

func (w *world) restoreNode() {
	n := *w.downNode()
	w.must(state.RegisterNode{Node: &n, Time: w.now})
	w.checkReturn(n.ID)
}

func neverPaused(string) bool { return false }
