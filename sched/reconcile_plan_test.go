package sched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestPlanSizeIsLimited builds the largest possible plans, with the longest names and the most ports.
func TestPlanSizeIsLimited(t *testing.T) {
	long := strings.Repeat("x", 120)
	for _, c := range []struct {
		name  string
		ports int
		count int
	}{{"plain", 0, 4500}, {"many ports", 60, 1200}} {
		t.Run(c.name, func(t *testing.T) {
			w := fleetWorld(t, 300)
			w.register(job(long, func(j *state.Job) {
				g := &j.TaskGroups[0]
				g.Count, g.Tasks[0].Resources.CPU = c.count, 10
				g.Tasks[0].Resources.MemoryMB = 20
				g.EphemeralDisk.SizeMB = 100
				g.Tasks[0].LogConfig.Disabled = true
				g.ReschedulePolicy.DelayFunction = state.DelayConstant
				if c.ports > 0 {
					g.Networks = []state.Network{{Mode: "host"}}
				}
				for i := range c.ports {
					g.Networks[0].DynamicPorts = append(g.Networks[0].DynamicPorts,
						state.Port{Label: fmt.Sprint("p", i)})
				}
			}))
			checkPlans(t, w)
			failed := state.Report{Time: w.now}
			for a := range w.snap().Allocs() { // fail every allocation
				failed.Nodes = append(failed.Nodes, state.NodeReport{
					NodeID: a.NodeID, Boot: 1, Seq: 1,
					Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientFailed}},
				})
			}
			w.must(failed)
			w.now += int64(time.Minute)
			checkPlans(t, w)
			w.must(state.StopJob{Namespace: "default", JobID: long, Time: w.now})
			checkPlans(t, w)
		})
	}
}

func checkPlans(t *testing.T, w *world) {
	t.Helper()
	total, estimate := 0, 0
	for {
		cmds, next, _ := Reconcile(w.snap(), w.cur, w.now)
		w.cur = next
		if len(cmds) == 0 {
			break
		}
		allocs := 0
		for _, r := range cmds[0].(state.ApplyPlan).Records {
			allocs += len(r.Index)
		}
		total += allocs
		data, err := state.Encode(cmds[0])
		if err != nil || len(data) > planBytes || allocs > 2000 {
			t.Fatalf("a plan of %d allocations has %d bytes: %v", allocs, len(data), err)
		}
		estimate = max(estimate, len(data))
		if r := w.must(cmds[0]).(state.PlanResult); len(r.Dropped) > 0 {
			t.Fatalf("refused: %s", r.Dropped[0].Reason)
		}
	}
	if total == 0 {
		t.Fatal("nothing was planned")
	}
	t.Logf("%d allocations, the largest plan has %d bytes", total, estimate)
}

// TestAllAtOnceGroupIsOneRecord checks that an all_at_once group is placed in one record if it fits into a log entry. A
// larger group is placed in parts, but only if all of it fits into the cluster.
func TestAllAtOnceGroupIsOneRecord(t *testing.T) {
	w := fleetWorld(t, 600)
	big := func(ports, count int) *state.Job {
		return job(fmt.Sprintf("whole%d", ports), func(j *state.Job) {
			j.AllAtOnce = true
			g := &j.TaskGroups[0]
			g.Count, g.Tasks[0].Resources.CPU = count, 10
			g.Networks = []state.Network{{Mode: "host"}}
			for i := range ports {
				g.Networks[0].DynamicPorts = append(g.Networks[0].DynamicPorts, state.Port{Label: fmt.Sprint("p", i)})
			}
		})
	}
	w.register(big(1, 3000))
	plan, result, _ := w.pass()
	if result.Placed != 3000 || len(plan.Records) != 1 || !plan.Records[0].Atomic {
		t.Fatalf("placed %d in %d records", result.Placed, len(plan.Records))
	}
	w.converge()
	w.register(big(60, 3000)) // a megabyte of ports
	if n := w.converge(); n < 2 {
		t.Fatalf("placed in %d passes", n)
	}
	if got := w.latest("whole60.whole60[2999]"); got.DesiredStatus != state.DesiredRun {
		t.Fatalf("the last allocation is %+v", got)
	}
	huge := big(41, 2000)
	huge.TaskGroups[0].Tasks[0].Resources.MemoryMB = 40000 // one per node
	w.register(huge)
	if plan, result, _ := w.pass(); plan == nil || result.Placed != 0 || len(plan.Blocked) != 1 {
		t.Fatalf("placed %d allocations of a group that does not fit completely", result.Placed)
	}
}

func TestBetterLiveAllocIsKept(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("n1")
	var node state.AllocNode
	for n := range w.snap().Nodes() {
		node.NodeID = n.ID
	}
	alloc := func(id, client string, health state.Health, created uint64) *state.Alloc {
		return &state.Alloc{ID: id, ClientStatus: client, Health: health, CreateIndex: created,
			DesiredStatus: state.DesiredRun, AllocGroup: &state.AllocGroup{}, AllocNode: &node}
	}
	far := alloc("2", "running", state.HealthHealthy, 5)
	for _, c := range []struct {
		name string
		a, b *state.Alloc // a is kept
	}{
		{"the healthy allocation", alloc("1", "running", state.HealthHealthy, 9),
			alloc("2", "running", state.HealthStarting, 5)},
		{"the running allocation", alloc("1", "running", state.HealthStarting, 9), alloc("2", "pending", 0, 5)},
		{"the reachable allocation", alloc("1", "pending", 0, 9), far},
		{"the older allocation", alloc("1", "running", 0, 5), alloc("2", "running", 0, 9)},
		{"the allocation with the lower ID", alloc("1", "running", 0, 5), alloc("2", "running", 0, 5)},
	} {
		d := diffJob(w.snap(), &state.Job{}, evacuations{}, w.now)
		d.markUnreachable(far)
		if d.better(c.a, c.b) != c.a || d.better(c.b, c.a) != c.a {
			t.Errorf("%s is not kept", c.name)
		}
	}
}

// TestSeedsNeverRepeat checks that two passes over the same snapshot, or over the same index in different histories,
// generate different allocation IDs.
func TestSeedsNeverRepeat(t *testing.T) {
	base := Cursor{cluster: "c", generation: 1, term: 2, index: 3, passes: 4, now: 5}
	seen := map[[16]byte]string{base.seed(): "base"}
	for name, c := range map[string]Cursor{
		"cluster": {cluster: "d", generation: 1, term: 2, index: 3, passes: 4, now: 5}, "generation": {cluster: "c",
			generation: 2, term: 2, index: 3, passes: 4, now: 5},
		"term":  {cluster: "c", generation: 1, term: 3, index: 3, passes: 4, now: 5},
		"index": {cluster: "c", generation: 1, term: 2, index: 4, passes: 4, now: 5},
		"pass":  {cluster: "c", generation: 1, term: 2, index: 3, passes: 5, now: 5},
		"time":  {cluster: "c", generation: 1, term: 2, index: 3, passes: 4, now: 6},
	} {
		if other, twice := seen[c.seed()]; twice {
			t.Errorf("changing the %s gives the same seed as %s", name, other)
		}
		seen[c.seed()] = name
	}
	if base.seed() != (Cursor{cluster: "c", generation: 1, term: 2, index: 3, passes: 4, now: 5}).seed() {
		t.Error("a seed is not repeatable")
	}
}
