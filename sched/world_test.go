package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/state"
)

// world is a real store with a manual clock, and helpers that simulate the nodes.
type world struct {
	t     rapid.TB
	store *state.Store
	index uint64
	term  uint64
	now   int64
	cur   Cursor
	guard nodes.Guard
	boots map[string]uint64
	seqs  uint64
	obs   map[string]nodes.Observation

	shrunk map[string]bool // nodes that may be overcommitted
	broken map[string]bool // images that can no longer start
	heals  bool            // unhealthy allocations with a good image recover

	editStop func(*state.StopRef) // if set, changes the stops of each plan before it is applied
}

func newWorld(t rapid.TB, opts Options) *world {
	w := &world{
		t: t, store: state.NewStore(), term: 1, now: int64(time.Hour), cur: NewCursor(opts),
		boots: map[string]uint64{}, obs: map[string]nodes.Observation{}, shrunk: map[string]bool{},
		broken: map[string]bool{},
	}
	w.must(state.InitCluster{ClusterID: "herd", Time: w.now})
	w.must(state.Lead{NodeID: "leader", Time: w.now})
	w.must(state.RaiseLevel{Term: w.term, Level: state.MaxLevel, Time: w.now})
	return w
}

func (w *world) snap() *state.Snapshot { return w.store.Snapshot() }

// must encodes and applies a command as the log would, and fails the test if it is rejected.
func (w *world) must(cmd state.Command) any {
	w.t.Helper()
	result := w.try(cmd)
	if err, bad := result.(error); bad {
		w.t.Fatalf("apply %T: %v", cmd, err)
	}
	return result
}

// try is like must, but returns the error of a rejected command.
func (w *world) try(cmd state.Command) any {
	w.t.Helper()
	if plan, ok := cmd.(state.ApplyPlan); ok && w.editStop != nil {
		for _, rec := range plan.Records {
			for i := range rec.Stop {
				w.editStop(&rec.Stop[i])
			}
		}
	}

	data, err := state.Encode(cmd)
	if err != nil {
		w.t.Fatalf("encode %T: %v", cmd, err)
	}
	w.index++
	return w.store.Apply(w.index, w.term, data)
}

// pass runs Reconcile once and applies the result. The returned plan is nil if there was nothing to do.
func (w *world) pass() (*state.ApplyPlan, state.PlanResult, int64) {
	w.t.Helper()
	cmds, next, wake := Reconcile(w.snap(), w.cur, w.now)
	w.cur = next
	if len(cmds) == 0 {
		return nil, state.PlanResult{}, wake
	}
	if len(cmds) > 1 {
		w.t.Fatalf("a pass returned %d commands", len(cmds))
	}
	plan := cmds[0].(state.ApplyPlan)
	return &plan, w.must(plan).(state.PlanResult), wake
}

// converge runs passes until nothing is left to do, and returns the number of plans.
func (w *world) converge() int {
	w.t.Helper()
	for n := range 1000 {
		plan, result, _ := w.pass()
		if plan == nil {
			return n
		}
		if len(result.Dropped) > 0 {
			w.t.Fatalf("plan for an unchanged snapshot was rejected: %+v", result.Dropped)
		}
	}
	w.t.Fatal("not converged after 1000 passes")
	return 0
}

// node registers a node with sensible defaults.
func (w *world) node(name string, change ...func(*state.Node)) {
	w.t.Helper()
	w.boots[name]++
	n := &state.Node{
		ID: name, Name: name, Datacenter: "dc1", NodePool: "default", PeerAddr: name + ":4647", HostIP: "10.0.0.1",
		Attributes: map[string]string{"kernel.name": "linux", "unique.hostname": name},
		Drivers:    map[string]state.DriverInfo{"fake": {Detected: true, Healthy: true}},
		Resources: state.NodeResources{CPU: 4000, MemoryMB: 4096, DiskMB: 10000, MinDynamicPort: 20000,
			MaxDynamicPort: 20099},
		Level: state.MaxLevel, Boot: w.boots[name], BootID: "boot",
	}
	for _, f := range change {
		f(n)
	}
	w.must(state.RegisterNode{Node: n, Time: w.now})
}

func (w *world) status(name, status string) {
	w.t.Helper()
	n := w.snap().Node(name)
	w.must(state.SetNodeStatus{Term: w.term, Time: w.now, Changes: []state.NodeStatusChange{
		{NodeID: name, Boot: n.Boot, Status: status, Description: "set by the test"},
	}})
}

// rejoin registers a node again, as its agent does after an outage.
func (w *world) rejoin(name string) {
	w.t.Helper()
	n := *w.snap().Node(name)
	w.must(state.RegisterNode{Node: &n, Time: w.now})
}

// job returns a job of one group with sensible defaults.
func job(name string, change ...func(*state.Job)) *state.Job {
	j := &state.Job{
		Namespace: "default", ID: name, Name: name, Type: state.JobTypeService, Datacenters: []string{"*"},
		NodePool: "default",
		Priority: 50, TaskGroups: []state.TaskGroup{group(name)},
	}
	for _, f := range change {
		f(j)
	}
	return j
}

func group(name string) state.TaskGroup {
	restart := state.RestartPolicy{Attempts: 2, Interval: 30 * time.Minute, Delay: 15 * time.Second,
		Mode: state.RestartModeFail}
	return state.TaskGroup{
		Name: name, Count: 1, RestartPolicy: restart,
		ReschedulePolicy: state.ReschedulePolicy{
			Delay: 30 * time.Second, DelayFunction: state.DelayExponential, MaxDelay: time.Hour, Unlimited: true,
		},
		Update:        state.UpdateStrategy{MaxParallel: 1},
		EphemeralDisk: state.EphemeralDisk{SizeMB: 300},
		Tasks: []state.Task{{
			Name: "main", Driver: "fake", Config: map[string]any{"image": "v1"}, RestartPolicy: restart,
			Resources: state.Resources{CPU: 100, MemoryMB: 300}, LogConfig: state.LogConfig{MaxFiles: 2,
				MaxFileSizeMB: 10},
			KillTimeout: 5 * time.Second,
		}},
	}
}

func (w *world) register(j *state.Job) {
	w.t.Helper()
	w.must(state.RegisterJob{Job: j, Time: w.now})
}

// report sends a node's status report for one allocation.
func (w *world) report(a *state.Alloc, status string) {
	w.t.Helper()
	w.reportHealth(a, status, state.HealthUnsaid)
}

// reportHealth is like report, but includes the allocation's health.
func (w *world) reportHealth(a *state.Alloc, status string, health state.Health) {
	w.t.Helper()
	w.seqs++
	var tasks map[string]state.TaskState
	if status == state.ClientRunning || a.ClientStatus == state.ClientRunning {
		main := state.TaskState{State: state.TaskRunning, StartedAt: w.now, AppliedIndex: a.VariablesIndex}
		if status != state.ClientRunning {
			main.State = state.TaskDead
		}
		w.fillTaskState(a, &main, health)
		tasks = map[string]state.TaskState{"main": main}
	}
	w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
		NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs,
		Allocs: []state.AllocReport{{ID: a.ID, Status: status, Tasks: tasks, Health: health}},
	}}})
}

// fillTaskState adds what a real node would report: a task with templates has read app/db as of the allocation's index,
// and the checks pass unless the allocation is unhealthy.
func (w *world) fillTaskState(a *state.Alloc, main *state.TaskState, health state.Health) {
	j := w.snap().JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if j == nil {
		return
	}
	g := j.Group(a.TaskGroup)
	main.ImageVolumes = g.Tasks[0].Env["IMAGE_VOLUMES"]
	if len(g.Tasks[0].Templates) > 0 {
		read := state.VariableDependency{Path: "app/db"}
		if v := w.snap().VariableAt(a.Namespace, read.Path, a.ReadsAt()); v != nil {
			read.Index, read.Count = v.ModifyIndex, 1
		}
		main.Variables = []state.VariableDependency{read}
	}
	for _, c := range g.Checks() {
		status := state.CheckPassing
		if health == state.HealthUnhealthy {
			status = state.CheckCritical
		}
		main.Checks = append(main.Checks, state.CheckState{ID: c.ID, Name: c.Name, Status: status})
	}
}

// syncNodes makes every reachable node start its pending allocations and stop those that should stop.
func (w *world) syncNodes() {
	w.t.Helper()
	for _, a := range slices.Collect(w.snap().Allocs()) {
		n := w.snap().Node(a.NodeID)
		if n == nil || n.Status != state.NodeStatusReady || a.TerminalClient() {
			continue
		}
		switch {
		case a.TerminalDesired():
			w.report(a, state.ClientComplete)
		case w.awaitsVictims(a):
		case a.ClientStatus == state.ClientPending:
			health := state.HealthUnsaid
			if a.Health != state.HealthUnsaid {
				health = state.HealthHealthy
			}
			w.reportHealth(a, state.ClientRunning, health)
		}
	}
}

// awaitsVictims reports whether an allocation cannot start because the allocations that it preempts have not stopped.
func (w *world) awaitsVictims(a *state.Alloc) bool {
	return slices.ContainsFunc(a.After(), func(id string) bool {
		before := w.snap().Alloc(id)
		return before != nil && w.snap().Holds(before)
	})
}

// allocsNamed returns the allocations of a slot such as "web.web[0]", newest last.
func (w *world) allocsNamed(name string) []*state.Alloc {
	var out []*state.Alloc
	for a := range w.snap().Allocs() {
		if a.Name == name {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, func(a, b *state.Alloc) int { return sign(newer(b, a), newer(a, b)) })
	return out
}

// latest returns the newest allocation of a slot.
func (w *world) latest(name string) *state.Alloc {
	w.t.Helper()
	all := w.allocsNamed(name)
	if len(all) == 0 {
		w.t.Fatalf("allocation %s does not exist", name)
	}
	return all[len(all)-1]
}

// checkCapacity fails if a node is overcommitted, or if two allocations hold the same port, core or device.
func (w *world) checkCapacity() {
	w.t.Helper()
	s := w.snap()
	for n := range s.Nodes() {
		var used resources
		ports := map[int]string{}
		cores := map[int]string{}
		devices := map[string]string{}
		for a := range s.AllocsByNode(n.ID) {
			if !s.Holds(a) || w.awaitsVictims(a) {
				continue
			}
			used = plus(used, allocResources(&a.Resources))
			for _, c := range a.Resources.Cores {
				if other, taken := cores[c]; taken {
					w.t.Fatalf("core %d of %s is held by %s and %s", c, n.ID, other, a.ID)
				}
				cores[c] = a.ID
			}
			for _, id := range coresAndDevicesOf(&a.Resources).devices {
				d, _ := n.Resources.Device(id)
				if other, taken := devices[id]; taken && d != nil && !d.Shared {
					w.t.Fatalf("device %s of %s is held by %s and %s", id, n.ID, other, a.ID)
				}
				devices[id] = a.ID
			}
			for _, p := range a.Ports {
				if other, taken := ports[p.HostPort]; taken {
					w.t.Fatalf("port %d of %s is held by %s and %s", p.HostPort, n.ID, other, a.ID)
				}
				ports[p.HostPort] = a.ID
			}
		}
		if !w.shrunk[n.ID] && !fitsIn(used, nodeResources(&n.Resources)) {
			w.t.Fatalf("node %s has %+v and holds %+v", n.ID, n.Resources, used)
		}
	}
}

// planLines describes the changes of a plan.
func planLines(s *state.Snapshot, plan *state.ApplyPlan) []string {
	var out []string
	for _, r := range plan.Records {
		ports, next := 0, 0
		j := s.Job(r.Namespace, r.JobID)
		if r.JobVersion != nil {
			j = s.JobVersion(r.Namespace, r.JobID, *r.JobVersion)
		}
		if j != nil && j.Group(r.TaskGroup) != nil &&
			len(j.Group(r.TaskGroup).Networks) > 0 {
			ports = len(j.Group(r.TaskGroup).Networks[0].DynamicPorts)
		}
		for c := range r.Index {
			line := ""
			if r.Node[c] >= 0 {
				line = fmt.Sprintf("place %s.%s[%d] on %s", r.JobID, r.TaskGroup, r.Index[c], plan.Nodes[r.Node[c]].ID)
				if ports > 0 {
					line += fmt.Sprintf(" with ports %v", r.Ports[next:next+ports])
					next += ports
				}
			}
			if len(r.Stop) > 0 && r.Stop[c].AllocID != "" {
				a := s.Alloc(r.Stop[c].AllocID)
				if line != "" {
					line += ", "
				}
				line += fmt.Sprintf("stop %s on %s: %s", a.Name, a.NodeID, withoutIDs(s, r.Stop[c].Description))
			}
			if len(r.Beside) > 0 {
				line += ", replacing the allocation on " + s.Alloc(r.Beside[c]).NodeID
			}
			if len(r.Evict) > 0 {
				line += formatVictims(s, r.Evict[c])
			}
			if r.Canary {
				line += " as a canary"
			}
			if r.JobVersion != nil {
				line += fmt.Sprintf(" with version %d", *r.JobVersion)
			}
			if r.Atomic {
				line += " (all at once)"
			}
			out = append(out, line)
		}
	}
	for _, c := range plan.Rollouts {
		line := fmt.Sprintf("rollout of job %s is %s", c.JobID, c.Rollout.Status)
		if c.Rollout.Description != "" {
			line += ": " + c.Rollout.Description
		}
		if c.Revert {
			line = fmt.Sprintf("job %s is reverted", c.JobID)
		}
		out = append(out, line)
	}
	for _, b := range plan.Blocked {
		if b.Blocked == nil {
			out = append(out, fmt.Sprintf("job %s is no longer blocked", b.JobID))
			continue
		}
		out = append(out, fmt.Sprintf("job %s is blocked, %v: %s", b.JobID, b.Blocked.Groups, b.Blocked.Reason))
	}
	return out
}

func formatVictims(s *state.Snapshot, refs []state.StopRef) string {
	if len(refs) == 0 {
		return ", after the stopping allocations have stopped"
	}
	var names []string
	for _, ref := range refs {
		a := s.Alloc(ref.AllocID)
		names = append(names, fmt.Sprintf("%s (priority %d)", a.Name, s.PriorityOf(jobOf(a))))
	}
	return ", which preempts " + strings.Join(names, " and ")
}

func withoutIDs(s *state.Snapshot, text string) string {
	for a := range s.Allocs() {
		text = strings.ReplaceAll(text, a.ID, "another")
	}
	return text
}

// fleetWorld returns a world with n nodes in several classes.
func fleetWorld(b testing.TB, n int) *world {
	w := newWorld(b, Options{})
	for i := range n {
		w.index++
		result := w.store.ApplyCommand(w.index, w.term, state.RegisterNode{Time: w.now, Node: &state.Node{
			ID: fmt.Sprintf("00000000-0000-4000-8000-%012d", i), Name: fmt.Sprintf("n%d", i),
			Datacenter: fmt.Sprintf("dc%d", i%2), NodePool: "default",
			PeerAddr: fmt.Sprintf("n%d:4647", i), Boot: 1, Level: state.MaxLevel,
			Attributes: map[string]string{
				"kernel.name": "linux", "cpu.numcores": fmt.Sprint(4 << (i % 4)), "unique.hostname": fmt.Sprint(i),
			},
			Meta:    map[string]string{"rack": fmt.Sprintf("r%d", i%100), "zone": fmt.Sprintf("z%d", i%25)},
			Drivers: map[string]state.DriverInfo{"fake": {Detected: true, Healthy: true}},
			Resources: state.NodeResources{
				CPU: 16000, MemoryMB: 65536, DiskMB: 500000, MinDynamicPort: 20000, MaxDynamicPort: 32000,
			},
		}})
		if err, bad := result.(error); bad {
			b.Fatal(err)
		}
	}
	return w
}
