package sched

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/sched/internal/garbage"
	"github.com/drover-io/drover/state"
)

// TestInvariants applies random histories to a real store and then reconciles repeatedly at a fixed time. No plan may
// be rejected, no node may be overcommitted, and every pass must make progress. Reconciliation must converge within the
// number of passes that the work requires, after which a fresh cursor must find nothing to do either.
func TestInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		opts := Options{
			PlanCopies: rapid.SampledFrom([]int{1, 3, 50}).Draw(t, "plan size"),
			Algorithm:  rapid.SampledFrom([]Algorithm{BinPack, Spread}).Draw(t, "algorithm"),
		}
		h := &history{t: t, w: newWorld(t, opts)}
		h.w.must(state.SetSchedulerConfig{Time: h.w.now, Config: state.SchedulerConfig{
			SchedulerAlgorithm: state.AlgorithmBinPack, PreemptionConfig: randomPreemption(t),
		}})
		for range rapid.IntRange(1, 6).Draw(t, "nodes") {
			h.addNode()
		}
		for range rapid.IntRange(5, 40).Draw(t, "events") {
			h.event()
			h.w.checkCapacity()
			h.checkSlots()
			h.checkPlatforms()
			checkCachedReservations(h.w)
		}
		h.checkConverges(opts)
		h.checkEveryNode()
		h.checkFleet()
		h.checkExplanations()
		h.checkRepeatable()
	})
}

// TestResizesConverge checks that updates in place, which count towards the size of a plan, are spread over plans.
func TestResizesConverge(t *testing.T) {
	check := rapid.MakeFuzz(func(t *rapid.T) {
		opts := Options{PlanCopies: 1}
		h := &history{t: t, w: newWorld(t, opts)}
		h.w.node("a")
		for _, cpu := range []int{50, 200} {
			h.w.register(job("once", func(j *state.Job) {
				j.Type = state.JobTypeBatch
				j.TaskGroups[0].Count, j.TaskGroups[0].Tasks[0].Resources.CPU = 3, cpu
			}))
			h.checkConverges(opts)
		}

		if n, cpu := h.w.snap().AllocCount(), h.w.snap().HeldOn("a").CPU; n != 3 || cpu != 600 {
			t.Fatalf("%d allocations hold %d MHz, want 3 and 600", n, cpu)
		}
	})
	check(t, nil) // nothing is random, so once is enough
}

// history generates random events.
type history struct {
	t     *rapid.T
	w     *world
	nodes int
	last  *state.ApplyPlan
	batch bool // the job being generated is a batch job

	allAtOnce bool // the job being generated sets all_at_once
}

func (h *history) addNode() {
	h.nodes++
	h.w.node(fmt.Sprintf("n%d", h.nodes), func(n *state.Node) {
		n.Resources.CPU = rapid.SampledFrom([]int{400, 1000, 4000}).Draw(h.t, "cpu")
		n.Resources.MemoryMB = rapid.SampledFrom([]int{500, 1000, 4000}).Draw(h.t, "memory")
		n.Resources.MaxDynamicPort = n.Resources.MinDynamicPort + rapid.IntRange(0, 4).Draw(h.t, "ports")
		n.Attributes["arch"] = rapid.SampledFrom([]string{"amd64", "arm64"}).Draw(h.t, "arch")
		n.Attributes["cpu.arch"] = n.Attributes["arch"]
		n.Datacenter = rapid.SampledFrom([]string{"dc1", "dc1", "dc2"}).Draw(h.t, "datacenter")
		n.Meta = map[string]string{"rack": rapid.SampledFrom([]string{"r1", "r2"}).Draw(h.t, "rack")}
		h.randomHardware(n)
	})
}

// event applies one random event to the cluster.
func (h *history) event() {
	w := h.w
	switch rapid.SampledFrom([]string{
		"register", "register", "pass", "pass", "pass", "obey", "report", "report", "node", "node", "wait", "stop",
		"move",
		"eligibility", "lost plan", "replay", "old cursor", "add node", "garbage", "config", "lead", "quota",
	}).Draw(h.t, "event") {
	case "quota":
		h.changeQuota()
	case "register":
		w.register(h.anyNewJob())
	case "pass":
		before := w.snap()
		plan, result, _ := w.pass()
		h.last = plan
		if plan != nil && len(result.Dropped) > 0 {
			h.t.Fatalf("plan for an unchanged snapshot was rejected: %+v", result.Dropped)
		}
		h.checkBatchLimit(h.last)
		h.checkVictims(before, plan)
		checkQuota(h.t, before, w.snap())
	case "obey":
		w.syncNodes()
	case "report":
		if a := h.anyAlloc(); a != nil && w.snap().Node(a.NodeID) != nil && !w.awaitsVictims(a) {
			w.report(a, rapid.SampledFrom([]string{"running", "failed", "complete"}).Draw(h.t, "status"))
		}
	case "node":
		h.changeNode(fmt.Sprintf("n%d", rapid.IntRange(1, h.nodes).Draw(h.t, "node")))
	case "wait":
		w.now += int64(rapid.SampledFrom([]time.Duration{time.Second, 40 * time.Second, time.Hour,
			25 * time.Hour}).Draw(h.t, "wait"))
	case "stop":
		if j := h.anyJob(); j != nil {
			w.must(state.StopJob{Namespace: j.Namespace, JobID: j.ID, Purge: rapid.Bool().Draw(h.t, "purge"),
				Time: w.now})
		}
	case "move":
		if a := h.anyAlloc(); a != nil && !a.TerminalClient() {
			w.must(state.StopAlloc{AllocID: a.ID, Time: w.now})
		}
	case "eligibility":
		name := fmt.Sprintf("n%d", rapid.IntRange(1, h.nodes).Draw(h.t, "node"))
		if w.snap().Node(name) != nil {
			e := rapid.SampledFrom([]string{state.NodeEligible, state.NodeIneligible}).Draw(h.t, "eligibility")
			w.must(state.SetEligibility{NodeID: name, Eligibility: e, Time: w.now})
		}
	default:
		h.leaderEvent()
	}
}

// leaderEvent applies one random event that affects the leader.
func (h *history) leaderEvent() {
	w := h.w
	switch rapid.SampledFrom([]string{"lost plan", "replay", "old cursor", "add node", "garbage", "lead"}).Draw(h.t,
		"mishap") {
	case "lost plan": // the entry never reached the log
		_, w.cur, _ = Reconcile(w.snap(), w.cur, w.now)
	case "replay": // the entry was presumed lost but is committed later
		if h.last != nil && h.last.Term == w.term {
			w.must(*h.last)
		}
	case "old cursor": // the plan is applied, but the next pass uses the previous cursor
		old := w.cur
		w.pass()
		w.cur = old
	case "add node":
		h.addNode()
	case "garbage":
		age := time.Duration(rapid.IntRange(0, 30).Draw(h.t, "age")) * time.Hour
		cmds, wake := Garbage(w.snap(), w.now+int64(age))
		plain, plainWake := garbage.Exhaustive(w.snap(), w.now+int64(age))
		if !reflect.DeepEqual(sortGarbage(cmds), sortGarbage(plain)) || wake != plainWake {
			h.t.Fatalf("Garbage returned %+v, wake %d; want %+v, wake %d", cmds, wake, plain, plainWake)
		}
		cmds, _ = Garbage(w.snap(), w.now)
		for _, cmd := range cmds {
			w.must(cmd)
		}
	case "config":
		w.must(state.SetSchedulerConfig{Time: w.now, Config: state.SchedulerConfig{
			SchedulerAlgorithm: rapid.SampledFrom([]string{state.AlgorithmBinPack,
				state.AlgorithmSpread}).Draw(h.t, "cluster's algorithm"),
			MemoryOversubscriptionEnabled: rapid.Bool().Draw(h.t, "oversubscription"),
			PreemptionConfig:              randomPreemption(h.t),
		}})
	case "lead":
		w.term++
		w.must(state.Lead{NodeID: "leader", Time: w.now})
		w.cur = NewCursor(w.cur.opts)
	}
}

func (h *history) changeNode(name string) {
	n := h.w.snap().Node(name)
	if n == nil {
		return
	}
	switch to := rapid.SampledFrom([]string{"ready", "down", "disconnected", "register", "shrink"}).Draw(h.t,
		"to"); to {
	case "register":
		h.w.rejoin(name)
	case "ready":
		if n.Status == state.NodeStatusDown {
			h.w.rejoin(name)
			return
		}
		h.w.status(name, to)
	case "shrink":
		m := *n
		m.Boot++
		m.Resources.ReservedPorts = []int{8080}
		m.Resources.CPU = max(100, m.Resources.CPU/2)
		m.Resources.Cores = m.Resources.Cores[:len(m.Resources.Cores)/2]
		m.Resources.Devices = nil
		h.w.shrunk[name] = true
		h.w.must(state.RegisterNode{Node: &m, Time: h.w.now})
	default:
		h.w.status(name, to)
	}
}

func (h *history) anyAlloc() *state.Alloc {
	all := slices.Collect(h.w.snap().Allocs())
	if len(all) == 0 {
		return nil
	}
	return rapid.SampledFrom(all).Draw(h.t, "allocation")
}

func (h *history) anyJob() *state.Job {
	all := slices.Collect(h.w.snap().Jobs())
	if len(all) == 0 {
		return nil
	}
	return rapid.SampledFrom(all).Draw(h.t, "job")
}

func (h *history) randomJob() *state.Job {
	t := h.t
	name := rapid.SampledFrom([]string{"j1", "j2", "j3", "j4"}).Draw(t, "name")
	return job(name, func(j *state.Job) {
		if h.batch = j.ID == "j4"; h.batch {
			j.Type = state.JobTypeBatch
		}
		j.Priority = rapid.SampledFrom([]int{1, 2, 10, 13, 30, 60}).Draw(t, "priority")
		j.AllAtOnce = rapid.IntRange(0, 4).Draw(t, "all at once") == 0
		h.allAtOnce = j.AllAtOnce
		j.Datacenters = rapid.SampledFrom([][]string{{"*"}, {"dc1"}}).Draw(t, "datacenters")
		j.TaskGroups[0].Name += rapid.SampledFrom([]string{"", "", "-renamed"}).Draw(t, "group suffix")
		if rapid.IntRange(0, 2).Draw(t, "two groups") == 0 {
			j.TaskGroups = append(j.TaskGroups, group("side"))
		}
		if rapid.IntRange(0, 5).Draw(t, "job limit") == 0 {
			j.Constraints = []state.Constraint{{Operand: state.OperandDistinctHosts}}
		}
		for i := range j.TaskGroups {
			h.randomGroup(&j.TaskGroups[i])
			h.randomPreferences(&j.TaskGroups[i])
			h.randomPlatform(j, &j.TaskGroups[i])
		}
		if on := rapid.SampledFrom([]string{"", "", "j1", "j2", "j3"}).Draw(t, "depends on"); on != "" && on < j.ID {
			j.DependsOn = []state.Dependency{{Job: on, Condition: rapid.SampledFrom([]string{state.DependsStarted,
				state.DependsHealthy, state.DependsCompleted}).Draw(t, "condition")}}
		}
		if rapid.IntRange(0, 5).Draw(t, "job spread") == 0 {
			j.Spreads = []state.Spread{randomSpread(t)}
		}
	})
}

func (h *history) randomGroup(g *state.TaskGroup) {
	t := h.t
	g.Count = rapid.IntRange(0, 5).Draw(t, "count")
	g.Update.MaxParallel = rapid.IntRange(0, 2).Draw(t, "max parallel")
	words := rapid.SampledFrom([]string{"", "default", "canary=1", "surge=0 auto_revert"}).Draw(t, "update")
	if words != "" && !h.batch {
		(&story{}).updateOf(g, words)
	}
	if h.batch && !h.allAtOnce {
		g.MaxParallel = rapid.IntRange(0, 2).Draw(t, "at once")
	}
	g.EphemeralDisk.Sticky = rapid.IntRange(0, 3).Draw(t, "sticky") == 3
	task := &g.Tasks[0]
	task.Resources.CPU = rapid.SampledFrom([]int{50, 200, 500}).Draw(t, "cpu")
	task.Resources.MemoryMB = rapid.SampledFrom([]int{50, 300, 900}).Draw(t, "memory")
	task.Config = map[string]any{"image": rapid.SampledFrom([]string{"v1", "v2"}).Draw(t, "image")}
	g.ReschedulePolicy = rapid.SampledFrom([]state.ReschedulePolicy{
		{},
		{Attempts: 2, Interval: time.Hour, Delay: 5 * time.Second, DelayFunction: state.DelayConstant},
		{Unlimited: true, Delay: 5 * time.Second, MaxDelay: time.Minute, DelayFunction: state.DelayFibonacci},
	}).Draw(t, "reschedule")
	switch rapid.IntRange(0, 6).Draw(t, "constraint") {
	case 0:
		g.Constraints = []state.Constraint{{LTarget: "${attr.arch}", Operand: "=", RTarget: "arm64"}}
	case 1:
		g.Constraints = []state.Constraint{{Operand: state.OperandDistinctHosts}}
	case 2:
		g.Constraints = []state.Constraint{{LTarget: "${meta.rack}", Operand: state.OperandDistinctProperty,
			RTarget: "2"}}
	case 3:
		g.Constraints = []state.Constraint{{LTarget: "${attr.unique.hostname}", Operand: "!=", RTarget: "n1"}}
	}
	g.Disconnect = rapid.SampledFrom([]*state.Disconnect{
		nil, nil, {Replace: false, Reconcile: state.ReconcileBestScore},
		{Replace: true, LostAfter: time.Hour, Reconcile: state.ReconcileBestScore},
		{Replace: true, LostAfter: time.Minute, Reconcile: state.ReconcileKeepReplacement},
		{Replace: true, StopOnClientAfter: time.Minute, Reconcile: state.ReconcileBestScore},
	}).Draw(t, "disconnect")
	switch rapid.IntRange(0, 4).Draw(t, "network") {
	case 0:
		g.Networks = []state.Network{{Mode: "host", ReservedPorts: []state.Port{{Label: "http", Value: 8080}}}}
	case 1:
		g.Networks = []state.Network{{Mode: "host", ReservedPorts: []state.Port{{Label: "a", Value: 20001}},
			DynamicPorts: []state.Port{{Label: "b"}, {Label: "c"}}}}
	}
}

// checkSlots fails if a slot has more than two live allocations: the current one and its replacement.
func (h *history) checkSlots() {
	seen := map[string]int{}
	s := h.w.snap()
	for a := range s.Allocs() {
		// these may have additional replacements
		if !s.Live(a) || a.Canary || s.ClientStatus(a) == state.ClientUnknown {
			continue
		}
		seen[a.Name]++
		if seen[a.Name] > 2 {
			h.t.Fatalf("%s has %d live allocations", a.Name, seen[a.Name])
		}
	}
}

// checkBatchLimit fails if a plan started more allocations of a group than may run concurrently.
func (h *history) checkBatchLimit(plan *state.ApplyPlan) {
	if plan == nil {
		return
	}
	s := h.w.snap()
	for _, r := range plan.Records {
		j := s.Job(r.Namespace, r.JobID)
		if j == nil || j.Group(r.TaskGroup) == nil || !slices.ContainsFunc(r.Node, func(n int) bool { return n >= 0 }) {
			continue
		}
		most, running := j.Group(r.TaskGroup).MaxParallel, 0
		for a := range s.AllocsByJob(r.Namespace, r.JobID) {
			if a.TaskGroup == r.TaskGroup && s.Holds(a) {
				running++
			}
		}
		if most > 0 && running > most {
			h.t.Fatalf("%d allocations of job %s are running, want at most %d", running, j.ID, most)
		}
	}
}

// checkConverges reconciles at a fixed time until nothing is left to do.
func (h *history) checkConverges(opts Options) {
	w := h.w
	passes, work, extraPasses := 0, 0, 0
	updated, blocked := map[string]bool{}, map[string]bool{}
	for j := range w.snap().Jobs() {
		if j.AllAtOnce { // such a group ends the current plan and takes the next one
			extraPasses += 2 * len(j.TaskGroups)
		}
	}
	for {
		before := w.snap()
		plan, result, _ := w.pass()
		if plan == nil {
			break
		}
		h.t.Logf("pass %d: %s", passes, planLines(before, plan))
		if len(result.Dropped) > 0 {
			h.t.Fatalf("plan for an unchanged snapshot was rejected: %+v", result.Dropped)
		}
		h.checkVictims(before, plan)
		h.checkUpdates(plan, updated)
		allocs, victims := len(plan.Updates), 0
		for _, r := range plan.Records {
			allocs += len(r.Index)
			if r.JobVersion != nil { // the next plan tries to update what got an older version
				extraPasses++
			}
			for _, refs := range r.Evict {
				victims += len(refs)
			}
			for _, node := range r.Node { // a stop needs another plan for its replacement and the next slot
				if node < 0 {
					extraPasses++
				}
			}
		}
		allocs += victims
		if victims > 0 { // preempted jobs are rescheduled in the next plan
			extraPasses++
		}
		// An allocation that was replaced while its node was unreachable, and is now lost, is stopped with the slot's
		// next placement.
		changes := countChanges(plan) + countImplicitStops(before, w.snap(), plan)
		empty := allocs+len(plan.Blocked)+len(plan.Rollouts) == 0
		if result.Placed+result.Stopped != changes || empty {
			h.t.Fatalf("a pass of %d allocations placed %d and stopped %d", allocs, result.Placed, result.Stopped)
		}
		w.checkCapacity()
		h.checkSlots()
		h.checkBatchLimit(plan)
		passes = passes + 1
		work = work + allocs
		extraPasses = extraPasses + 2*len(plan.Rollouts)
		if limit := (work+opts.PlanCopies-1)/opts.PlanCopies + 1 + extraPasses + len(blocked); passes > limit {
			h.t.Fatalf("took %d passes for %d allocations at %d per plan", passes, work, opts.PlanCopies)
		}

		// Once a job is recorded as blocked, the next pass continues its update without the stranded slots.
		for _, change := range plan.Blocked {
			blocked[change.JobID] = true
		}
	}
	cmds, _, wake := Reconcile(w.snap(), NewCursor(opts), w.now)
	if len(cmds) != 0 {
		for j := range w.snap().Jobs() {
			h.t.Logf("job %s, blocked %+v, requeue entry %+v", j.ID, j.Blocked,
				w.cur.requeue.get(state.JobKey{Namespace: j.Namespace, ID: j.ID}))
		}
		h.t.Fatalf("a fresh cursor found more work: %v", planLines(w.snap(), ptr(cmds[0].(state.ApplyPlan))))
	}
	_, w.cur, _ = Reconcile(w.snap(), w.cur, w.now)
	if _, _, mine := Reconcile(w.snap(), w.cur, w.now); mine != wake {
		h.t.Fatalf("wake is %d, but %d with a fresh cursor: %+v", mine, wake, w.cur.requeue.entries.Items())
	}
}

// checkUpdates fails if an update in place had no effect, or repeats one in seen, to which it adds the plan's updates.
func (h *history) checkUpdates(plan *state.ApplyPlan, seen map[string]bool) {
	for _, u := range plan.Updates {
		a, key := h.w.snap().Alloc(u.AllocID), fmt.Sprintf("%s/%d", u.AllocID, u.JobVersion)
		if seen[key] || a.JobVersion != u.JobVersion || a.InPlace != h.w.snap().Index() {
			h.t.Fatalf("the update of %s was rejected or repeated: %+v", a.Name, u)
		}
		seen[key] = true
	}
}

func ptr[T any](v T) *T { return &v }

// countChanges returns the number of placements and new stops in a plan, as the store counts them.
func countChanges(plan *state.ApplyPlan) int {
	n := 0
	for _, r := range plan.Records {
		for c := range r.Index {
			if r.Node[c] >= 0 {
				n++
			}
			if len(r.Stop) > 0 && r.Stop[c].AllocID != "" {
				n++
			}
			if len(r.Evict) > 0 {
				n += len(r.Evict[c])
			}
		}
	}
	return n
}

// countImplicitStops counts the lost allocations that the store stopped although the plan does not list them.
func countImplicitStops(before, after *state.Snapshot, plan *state.ApplyPlan) (n int) {
	named := map[string]bool{}
	for _, r := range plan.Records {
		for _, ref := range r.Stop {
			named[ref.AllocID] = true
		}
	}
	for a := range before.Allocs() {
		if !named[a.ID] && before.ClientStatus(a) == state.ClientLost && !a.TerminalDesired() &&
			after.Alloc(a.ID).TerminalDesired() {
			n++
		}
	}
	return n
}

// checkFleet fails if the incrementally updated fleet differs from one built from scratch.
func (h *history) checkFleet() {
	got, want := h.w.cur.fleet, newFleet(h.w.snap())
	if len(got.nodes) != len(want.nodes) {
		h.t.Fatalf("the fleet has %d nodes, want %d", len(got.nodes), len(want.nodes))
	}
	for i := range got.nodes {
		a, b := got.nodeAt(i), want.nodeAt(i)
		if a.node != b.node || a.available != b.available || a.powers != b.powers || a.schedulable != b.schedulable ||
			a.flappingUntil != b.flappingUntil || !slices.Equal(a.overflow, b.overflow) ||
			!a.claims.covers(b.claims) || !b.claims.covers(a.claims) ||
			!a.ports.Covers(b.ports) || !b.ports.Covers(a.ports) {
			h.t.Fatalf("node %s: got %+v, want %+v", a.node.ID, a, b)
		}
		if got.classes[classKey(a.node)] != int(a.freeResources.class) || got.position(a.node.ID) != i {
			h.t.Fatalf("node %s has the wrong class or position", a.node.ID)
		}
	}
	if !slices.Equal(got.flapping, want.flapping) || !slices.Equal(got.shrunk, want.shrunk) {
		h.t.Fatalf("flapping and shrunk nodes are %v and %v, want %v and %v", got.flapping, got.shrunk, want.flapping,
			want.shrunk)
	}
}

// checkExplanations fails if an explanation disagrees with placement.
func (h *history) checkExplanations() {
	s := h.w.snap()
	for j := range s.Jobs() {
		e := Explain(s, j.Namespace, j.ID, h.w.now)
		for _, g := range e.Groups {
			if g.Unplaced > 0 && g.NodesFeasible > 0 {
				h.t.Fatalf("job %s group %s: %d allocations unplaced, %d nodes feasible",
					j.ID, g.TaskGroup, g.Unplaced, g.NodesFeasible)
			}
			if g.Unplaced > 0 && g.NodesEvaluated > 0 && (len(g.Reasons) == 0 || g.NearestMiss == nil ||
				len(g.Suggestions) == 0) {
				h.t.Fatalf("job %s group %s is unplaced without a reason: %+v", j.ID, g.TaskGroup, g)
			}
			if j.Blocked != nil && j.Blocked.Groups[g.TaskGroup] > g.Unplaced {
				h.t.Fatalf("job %s group %s: blocked %d, explained %d", j.ID, g.TaskGroup,
					j.Blocked.Groups[g.TaskGroup], g.Unplaced)
			}
		}
		h.checkFilters(j)
	}
}

// checkFilters fails if explanations and placement disagree about a node.
func (h *history) checkFilters(j *state.Job) {
	p := newDryPass(h.w.snap(), h.w.now, BinPack)
	out := p.prepare(diffJob(h.w.snap(), j, p.evacuations, h.w.now))
	for _, g := range out.groups {
		for pos, n := range p.capacity.fleet.nodes {
			reasons := g.spec.rejections(g.search.candidateAt(pos))
			possible := g.search.feasible(pos)
			if possible != (len(reasons) == 0) {
				h.t.Fatalf("job %s on %s: feasible is %v, but the reasons are %v", j.ID, n.node.ID, possible, reasons)
			}
		}
	}
}

// checkRepeatable fails if the same input gives different results, or if a dry run changes the state.
func (h *history) checkRepeatable() {
	w := h.w
	j := h.anyNewJob()
	if old := w.snap().Job(j.Namespace, j.ID); old != nil {
		j.Type = old.Type
	}
	before := w.snap().Hash()
	view := w.cur.opts.DryRun(w.snap(), j, w.now)
	if !reflect.DeepEqual(view, w.cur.opts.DryRun(w.snap(), j, w.now)) {
		h.t.Fatal("two dry runs returned different results")
	}
	if !reflect.DeepEqual(w.snap().Hash(), before) {
		h.t.Fatal("a dry run changed the state")
	}
	w.register(j)
	a, nextA, wakeA := Reconcile(w.snap(), w.cur, w.now)
	b, nextB, wakeB := Reconcile(w.snap(), w.cur, w.now)
	if !reflect.DeepEqual(a, b) || wakeA != wakeB || nextA.requeue.entries.Len() != nextB.requeue.entries.Len() {
		h.t.Fatal("the same snapshot, cursor and time gave different results")
	}
	h.checkDryRun(view, a, j)
}

// checkDryRun fails if a dry run predicted other numbers than the real pass produced. It skips cases in which the
// plan's size limit or other jobs affect the result, and those in which the dry run omits a fallback to show why the
// new version does not fit (placeFallbacks).
func (h *history) checkDryRun(view *state.PlanView, cmds []state.Command, j *state.Job) {
	if h.w.cur.opts.PlanCopies < 50 {
		return
	}
	places, stops := 0, 0
	for _, cmd := range cmds {
		for _, r := range cmd.(state.ApplyPlan).Records {
			if r.JobID != j.ID {
				if slices.ContainsFunc(r.Node, func(n int) bool { return n >= 0 }) { // the change unblocked another job
					return
				}
				continue
			}

			isUnplaced := func(g state.GroupPlan) bool { return g.TaskGroup == r.TaskGroup && g.Unplaced > 0 }
			if r.JobVersion != nil && slices.ContainsFunc(view.Groups, isUnplaced) {
				return
			}
			for c := range r.Index {
				if r.Node[c] >= 0 {
					places++
				}
				if len(r.Stop) > 0 && r.Stop[c].AllocID != "" {
					stops++
				}
			}
		}
	}
	if len(view.Placements) != places || len(view.Stops) != stops {
		for _, cmd := range cmds {
			h.t.Logf("%s", strings.Join(planLines(h.w.snap(), ptr(cmd.(state.ApplyPlan))), "\n"))
		}
		h.t.Logf("foretold: %+v", view)
		h.t.Fatalf("the dry run predicted %d placements and %d stops, got %d and %d", len(view.Placements),
			len(view.Stops), places, stops)
	}
}
