package histories

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/apply"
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

func events() []event { return append(generalEvents(), optionalEvents()...) }

func generalEvents() []event { return slices.Concat(edits(), commands(), faults(), poolEvents()) }

// eventsOf returns the events that the enumeration applies to a job.
func eventsOf(s *shape) []event {
	if s.events == "" {
		return generalEvents()
	}

	var own []event
	for _, name := range strings.Fields(s.events) {
		own = append(own, events()[slices.IndexFunc(events(), func(e event) bool { return e.name == name })])
	}
	return own
}

// running reports whether the job can be edited.
func running(w *world) bool { return !w.app().Stop && !w.isRestoring() }

func newImage(image string) func(*world, *file) {
	return func(w *world, f *file) { f.image, f.revision = image, w.nextRevision() }
}

func edits() []event {
	hasCheck := func(w *world) bool { return running(w) && !w.periodic }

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
		{name: "promote", applies: (*world).awaitsPromotion, act: func(w *world) { w.steer(state.RolloutPromote) }},
		{
			name: "stop", applies: func(w *world) bool { return !w.app().Stop },
			act: func(w *world) {
				w.decide(state.StopJob{Namespace: namespace, JobID: subject, Time: w.now})
				w.stoppedAt = w.snap.Index()
			},
		},
		{
			name: "start", applies: func(w *world) bool { return w.app().Stop && !w.isRestoring() },
			act: (*world).startJob,
		},
		{name: "drain", applies: (*world).mayDrain, act: func(w *world) { w.drain(state.Drain{}) }},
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
			act: func(w *world) { w.markDown(w.snap.Node(w.target().NodeID)) },
		},
		{name: "node-up", applies: func(w *world) bool { return w.downNode() != nil }, act: (*world).restoreNode},
		{
			// Only where a move stops the old allocation first does it matter that the running version cannot start.
			name: "revoke-login", applies: func(w *world) bool { return w.singleton && !w.revoked },
			act: func(w *world) { w.revoked = true },
		},
	}
}

// optionalEvents returns the events that happen only to the jobs that name them.
func optionalEvents() []event {
	deploys := func(w *world) bool {
		return running(w) && w.app().Rollout != nil && w.app().Rollout.Status == state.RolloutRunning
	}

	return []event{
		{name: "update-failing", applies: running, edit: newImage(imageFailing)},
		{
			name: "update-unready", applies: running, // the release works, but its check does not
			edit: func(w *world, f *file) { f.revision, f.path = w.nextRevision(), wrongPath },
		},
		{
			name: "revert", applies: func(w *world) bool { return running(w) && w.submitted != w.good },
			edit: func(*world, *file) {},
		},
		{name: "pause", applies: deploys, act: func(w *world) { w.steer(state.RolloutPause) }},
		{name: "fail", applies: deploys, act: func(w *world) { w.steer(state.RolloutFail) }},
		{
			name: "scale-to-0", applies: func(w *world) bool { return running(w) && w.wanted(mainGroup) > 0 },
			act: func(w *world) { w.scale(0) },
		},
		{
			name: "force-drain", applies: (*world).mayDrain,
			act: func(w *world) { w.drain(state.Drain{Deadline: w.now}) },
		},
		{name: "power-cut", applies: func(w *world) bool { return w.downNode() == nil }, act: (*world).cutPower},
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
	w.recordRelease(f.taggedImage())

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

// startJob does what `drover job start` does.
func (w *world) startJob() {
	j, _ := apply.SpecToStart(w.snap, w.app())
	if j == nil {
		j = w.storedSpec()
	}
	w.decide(state.RegisterJob{Job: j, Time: w.now})
}

// scale does what `drover job scale` does. The user puts the count in the job file too, unless it is 0. That takes a
// faulty release out of service until the next one.
func (w *world) scale(count int) {
	w.refilled = count > 0
	if count == 0 {
		w.retired = nil
		for _, r := range w.releases {
			w.retired = append(w.retired, r.image)
		}
	} else {
		w.good.count, w.submitted.count = count, count
	}

	j := w.storedSpec()
	j.Group(mainGroup).Count, j.Reason = count, fmt.Sprintf("scaled to %d", count)
	w.decide(state.RegisterJob{Job: j, Scales: true, Time: w.now})
}

func (w *world) awaitsPromotion() bool {
	r := w.app().Rollout
	return r != nil && r.Status == state.RolloutRunning && r.Groups[mainGroup].Ready && !r.Groups[mainGroup].Promoted
}

func (w *world) isPaused() bool {
	r := w.app().Rollout
	return r != nil && r.Status == state.RolloutPaused
}

func (w *world) steer(do string) {
	w.decide(state.SteerRollout{Namespace: namespace, JobID: subject, JobVersion: w.app().Version, Do: do, Time: w.now})
}

func (w *world) mayDrain() bool { return w.drainedNode() == nil && w.target() != nil }

func (w *world) drain(d state.Drain) {
	w.forced = d.Deadline != 0
	w.decide(state.SetDrain{NodeID: w.target().NodeID, Drain: &d, Time: w.now})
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
// In an ordered group it has the highest, which is updated first.
func (w *world) target() (first *state.Alloc) {
	precedes := func(a *state.Alloc) bool { return a.Index != first.Index && (a.Index > first.Index) == w.perSlot }
	for _, a := range w.allocs() {
		runs := a.ClientStatus == state.ClientRunning && isLive(w.snap, a)
		if runs && a.TaskGroup == mainGroup && (first == nil || precedes(a)) {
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

func (w *world) markDown(n *state.Node) {
	change := state.NodeStatusChange{NodeID: n.ID, Boot: n.Boot, Status: state.NodeStatusDown}
	w.must(state.SetNodeStatus{Term: 1, Changes: []state.NodeStatusChange{change}, Time: w.now})
}

// cutPower takes the node with the data down for longer than a deployment waits. After its boot, the tasks that it was
// running start again.
func (w *world) cutPower() {
	n := *w.snap.Node(w.dataNode())
	w.markDown(&n)
	w.run(settleTime, nil)

	w.logf("node %s boots", n.ID)
	n.Boot++
	n.BootID = fmt.Sprint("boot", n.Boot)
	w.must(state.RegisterNode{Node: &n, Time: w.now})

	var restarted []state.AllocReport
	for a := range w.snap.AllocsByNode(n.ID) {
		if a.ClientStatus == state.ClientRunning && !a.TerminalDesired() {
			restarted = append(restarted, *w.running(a, state.CheckPending, a.Health))
		}
	}
	if len(restarted) > 0 {
		w.must(state.Report{Nodes: []state.NodeReport{w.reportOf(n.ID, restarted...)}, Time: w.now})
	}
}

func (w *world) restoreNode() {
	n := *w.downNode()
	w.must(state.RegisterNode{Node: &n, Time: w.now})
	w.checkReturn(n.ID)
}

func neverPaused(string) bool { return false }
