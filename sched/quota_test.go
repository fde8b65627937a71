package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// setQuota sets the quota of the default namespace.
func (w *world) setQuota(r state.QuotaResources) {
	w.must(state.PutQuota{Quota: &state.Quota{Name: "team", Limits: []state.QuotaLimit{{RegionLimit: r}}}, Time: w.now})
	w.must(state.PutNamespace{Namespace: &state.Namespace{Name: "default", Quota: "team"}, Time: w.now})
}

// quota parses allocations=2 cpu=500 cores=1 mem=500 mem_max=900 device=gpu:1.
func (s *story) quota(args map[string]string) {
	r := state.QuotaResources{
		Allocations: number(s.t, args["allocations"]), CPU: number(s.t, args["cpu"]), Cores: number(s.t, args["cores"]),
		MemoryMB: number(s.t, args["mem"]), MemoryMaxMB: number(s.t, args["mem_max"]),
	}
	if name, count, given := strings.Cut(args["device"], ":"); given {
		r.Devices = []state.QuotaDevice{{Name: name, Count: number(s.t, count)}}
	}
	s.w.setQuota(r)
}

func (h *history) changeQuota() {
	amount := func(name string, some ...int) int { return rapid.SampledFrom(append(some, 0, 0)).Draw(h.t, name) }
	h.w.setQuota(state.QuotaResources{
		Allocations: amount("quota of allocations", 1, 3, 6), CPU: amount("quota of cpu", 300, 1500),
		MemoryMB: amount("quota of memory", 400, 2000), Cores: amount("quota of cores", state.QuotaNone, 2),
		Devices: []state.QuotaDevice{{Name: "gpu", Count: amount("quota of devices", 1)}},
	})
}

// checkQuota fails if usage has grown beyond a limit.
func checkQuota(t *rapid.T, before, after *state.Snapshot) {
	q := after.QuotaOf("default")
	if q == nil {
		return
	}
	prev := before.QuotaUsage(q).Lines
	for i, l := range after.QuotaUsage(q).Lines {
		if !prev[i].Allows(l.Used - prev[i].Used) {
			t.Fatalf("%s grew from %d to %d, the limit is %d", l.Resource, prev[i].Used, l.Used, l.Limit)
		}
	}
}

func TestQuotaIsSetWhileDataNodeIsDown(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	w.register(job("db", func(j *state.Job) { j.TaskGroups[0].EphemeralDisk.Sticky = true }))
	w.settle()
	w.status("a", state.NodeStatusDown)
	w.converge()

	w.setQuota(state.QuotaResources{Allocations: 1})
	checkCachedReservations(w)
}

// A decision that has read the quota is outdated once another job uses more of it, even if nothing waits yet.
func TestJobThatReadItsQuotaIsEvaluatedWhenThatChanges(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	w.setQuota(state.QuotaResources{Allocations: 10})
	w.register(job("web"))
	w.pass()

	entry := w.cur.requeue.get(state.JobKey{Namespace: "default", ID: "web"})
	if want := quotaKey(w.snap().QuotaOf("default")); !slices.Contains(entry.awaited, want) {
		t.Errorf("the job awaits %v, want %v", entry.awaited, want)
	}
}

// TestUpdateFillsQuota updates a job that uses all of its quota, while a job of higher priority waits for the same
// quota. The deployment finishes, the quota holds, and no more allocations are unavailable than the job allows.
func TestUpdateFillsQuota(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(rt, Options{})
		s := &story{t: t, w: w}
		for i := range rapid.IntRange(1, 3).Draw(rt, "nodes") {
			w.node(fmt.Sprintf("n%d", i), func(n *state.Node) { n.Resources.MemoryMB = 4000 })
		}
		count := rapid.IntRange(1, 5).Draw(rt, "count")
		parallel := rapid.IntRange(1, 3).Draw(rt, "max_parallel")
		canaries := rapid.IntRange(0, count-1).Draw(rt, "canaries")
		update := fmt.Sprintf("update=parallel=%d", parallel)
		if canaries > 0 {
			update += fmt.Sprintf(" canary=%d auto_promote", canaries)
		} else if surge := rapid.IntRange(-1, 2).Draw(rt, "max_surge"); surge >= 0 {
			update += fmt.Sprintf(" surge=%d", surge)
		}
		w.setQuota(rapid.SampledFrom([]state.QuotaResources{
			{Allocations: count}, {MemoryMB: 200 * count}, {MemoryMB: 200*count + 199},
		}).Draw(rt, "quota"))
		web := func(image string) {
			w.register(s.job([]string{"web", "mem=200", fmt.Sprintf("count=%d", count), image, update}, nil))
		}
		web("image=v1")
		s.pass(5 * time.Second)
		w.register(s.job([]string{"rival", "mem=200", "priority=90", "image=v1"}, nil))
		web("image=v2")
		for range 50 {
			before := w.snap()
			s.pass(0)
			checkQuota(rt, before, w.snap())
			if up := w.snap().AllocsServing(keyOf(w.snap().Job("default", "web"))); count-up > max(parallel, canaries) {
				rt.Fatalf("only %d of %d allocations are healthy: %s", up, count, s.availability())
			}
			w.now += int64(time.Second)
			w.tick()
		}
		want := fmt.Sprintf("web: %d healthy (%d of version 1); version 1 is successful", count, count)
		if got := s.availability(); !strings.Contains(got, want) {
			rt.Fatalf("got %q, want %q", got, want)
		}
	})
}
