package histories

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

// The simulated nodes keep no state: each step derives their next reports from their last ones. A node that is down is
// only unreachable, so its allocations are intact when it returns, unless it has lost power.

const (
	directoryNode = "a"             // has the volume that is not in a pool
	fenceAfter    = 5 * time.Second // after the node was marked down
)

func newNode(i, units int) *state.Node {
	name := string(rune('a' + i))
	return &state.Node{
		ID: name, Name: name, Datacenter: "dc1", NodePool: "default", PeerAddr: name + ":4647",
		HostIP:     fmt.Sprintf("10.0.0.%d", i+1),
		Attributes: map[string]string{"kernel.name": "linux", state.AttrPrepares: "true"},
		Drivers:    map[string]state.DriverInfo{"containerd": {Detected: true, Healthy: true}},
		Resources: state.NodeResources{
			CPU: 4000, MemoryMB: units*unitMB + unitMB/3, DiskMB: 10000, MinDynamicPort: 20000, MaxDynamicPort: 20099,
		},
		Level: state.MaxLevel, Boot: 1, BootID: "boot",
	}
}

func isUp(snap *state.Snapshot, nodeID string) bool {
	return snap.Node(nodeID).Status == state.NodeStatusReady
}

// isOpen reports whether a node is up and has not been drained.
func isOpen(n *state.Node) bool {
	return n.Status == state.NodeStatusReady && n.Eligibility == state.NodeEligible
}

// stepNodes lets every node take one step. timer is when one will act although nothing else happens, or 0.
func (w *world) stepNodes() (changed bool, timer int64) {
	snap, report := w.snap, state.Report{Time: w.now}
	for n := range snap.Nodes() {
		if n.Status != state.NodeStatusReady {
			timer = earliest(timer, w.fence(n))
			continue
		}
		w.prepare(n)

		var allocs []state.AllocReport
		for a := range snap.AllocsByNode(n.ID) {
			next, at := w.advance(a)
			if next != nil {
				allocs = append(allocs, *next)
			}
			timer = earliest(timer, at)
		}
		if len(allocs) > 0 {
			report.Nodes = append(report.Nodes, w.reportOf(n.ID, allocs...))
		}
	}

	if len(report.Nodes) > 0 {
		w.must(report)
	} else if w.pool {
		w.stepPool()
	}
	return w.snap != snap, timer
}

func (w *world) reportOf(nodeID string, allocs ...state.AllocReport) state.NodeReport {
	return state.NodeReport{NodeID: nodeID, Boot: w.snap.Node(nodeID).Boot, Seq: w.snap.Index(), Allocs: allocs}
}

// fence ends the leases on a node that is down, or returns when they will end.
func (w *world) fence(n *state.Node) (timer int64) {
	for a := range w.snap.AllocsByNode(n.ID) {
		if !a.Leased() {
			continue
		}
		if at := n.StatusUpdatedAt + int64(fenceAfter); w.now < at {
			return at
		}
		w.must(state.FenceAllocs{Term: 1, AllocIDs: []string{a.ID}, Time: w.now})
	}
	return 0
}

func (w *world) canPull(jobID string, p program) bool {
	return jobID == rival || !(w.revoked || p.is(imageMissing))
}

// prepare reports the results of a node's preparations. A node retries those that fail.
func (w *world) prepare(n *state.Node) {
	for p := range w.snap.PreparationsOn(n.ID) {
		status := state.PreparationStatus{Ready: true}
		if !w.canPull(p.JobID, programOf(w.snap.JobVersion(namespace, p.JobID, p.JobVersion).Group(p.TaskGroup))) {
			status = state.PreparationStatus{Error: "pull access denied", Failed: true}
		}
		if !p.Status.Ready && p.Status != status {
			w.must(state.ReportPreparations{
				NodeID: n.ID, Status: map[string]state.PreparationStatus{p.ID: status}, Time: w.now,
			})
		}
	}
}

// advance returns the next report about an allocation, or nil and when there will be one. An allocation starts, passes
// its check and becomes healthy in three steps.
func (w *world) advance(a *state.Alloc) (next *state.AllocReport, timer int64) {
	switch {
	case a.TerminalClient():
		return nil, 0
	case a.TerminalDesired():
		return w.ended(a, state.ClientComplete, state.TaskEventKilled), 0
	case a.ClientStatus == state.ClientPending:
		return w.started(a), 0
	}

	g := groupOf(w.snap, a)
	p, check := programOf(g), checkStatus(g, a)
	switch {
	case p.is(imageCrashing), p.is(imageFailing) && w.answers(w.snap, a):
		return w.ended(a, state.ClientFailed, state.TaskEventTerminated), 0
	case w.migrates && a.JobID != subject: // the before_deploy command
		return w.ended(a, state.ClientComplete, state.TaskEventTerminated), 0
	case p.path == "":
		return nil, 0
	case p.path == wrongPath && check != state.CheckCritical:
		return w.running(a, state.CheckCritical, state.HealthStarting), 0
	case p.path == wrongPath:
		return w.missedDeadline(a)
	case check != state.CheckPassing:
		return w.running(a, state.CheckPassing, state.HealthStarting), 0
	case a.Health == state.HealthStarting, a.TaskStates.Map()["main"].AppliedIndex != a.VariablesIndex:
		return w.running(a, state.CheckPassing, state.HealthHealthy), 0
	}
	return nil, 0
}

// started returns the first report about an allocation, or nil while it waits for others to stop.
func (w *world) started(a *state.Alloc) *state.AllocReport {
	for _, id := range a.After() {
		if other := w.snap.Alloc(id); other != nil && !other.TerminalClient() && isUp(w.snap, other.NodeID) {
			return nil
		}
	}

	if !w.canPull(a.JobID, w.programOf(a)) {
		return w.ended(a, state.ClientFailed, state.TaskEventDriverFailure)
	}
	return w.running(a, state.CheckPending, state.HealthStarting)
}

// missedDeadline reports an allocation whose check fails as unhealthy, or returns when it will.
func (w *world) missedDeadline(a *state.Alloc) (next *state.AllocReport, timer int64) {
	if a.Health != state.HealthStarting {
		return nil, 0
	}
	if at := a.ClientModifyTime + int64(healthyDeadline); w.now < at {
		return nil, at
	}
	return w.running(a, state.CheckCritical, state.HealthUnhealthy), 0
}

func (w *world) running(a *state.Alloc, check string, health state.Health) *state.AllocReport {
	task := state.TaskState{State: state.TaskRunning, StartedAt: a.CreateTime, AppliedIndex: a.VariablesIndex}
	task.Unacknowledged = w.hasNeverAnswered(a)
	checks := groupOf(w.snap, a).Checks()
	for _, c := range checks {
		task.Checks = append(task.Checks, state.CheckState{ID: c.ID, Name: c.Name, Status: check})
	}
	if len(checks) == 0 {
		health = state.HealthUnsaid
	}

	return &state.AllocReport{
		ID: a.ID, Status: state.ClientRunning, Health: health, Tasks: map[string]state.TaskState{"main": task},
	}
}

// ended returns the last report about an allocation. event is the type of the event that ended its task.
func (w *world) ended(a *state.Alloc, status, event string) *state.AllocReport {
	task := state.TaskState{
		State: state.TaskDead, FinishedAt: w.now, AppliedIndex: a.VariablesIndex,
		Events: []state.TaskEvent{{Type: event, Time: w.now}},
	}
	if a.ClientStatus == state.ClientRunning {
		task.StartedAt, task.Unacknowledged = a.CreateTime, w.hasNeverAnswered(a)
	}
	if status == state.ClientFailed {
		task.Failed, task.Events[0].ExitCode = true, 1
		task.Events = append(task.Events, state.TaskEvent{Type: state.TaskEventNotRestarting, Time: w.now})
	}
	return &state.AllocReport{ID: a.ID, Status: status, Tasks: map[string]state.TaskState{"main": task}}
}

// hasNeverAnswered reports whether the node can tell that no client has had an answer from an allocation with a volume.
// That may cease to be true right after the report.
func (w *world) hasNeverAnswered(a *state.Alloc) bool {
	wasSilent := a.ClientStatus == state.ClientPending || a.TaskStates.Map()["main"].Unacknowledged
	return w.volume && wasSilent && !w.answers(w.snap, a)
}

// checkStatus returns the reported status of the group's check, or "" if the node has not run that check.
func checkStatus(g *state.TaskGroup, a *state.Alloc) string {
	reported := a.TaskStates.Map()["main"].Checks
	if len(reported) == 0 || reported[0].ID != g.Checks()[0].ID {
		return ""
	}
	return reported[0].Status
}
