package sched

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// renameHistory generates histories in which the groups of one job are renamed, split and merged.
type renameHistory struct {
	rolloutHistory
	obstacle string // what keeps old and new allocations from running at the same time
	count    int
}

func (r *renameHistory) submit(image, update string, names ...string) {
	r.t.Logf("register %v: %s, %s", names, image, update)
	r.w.register(job("web", func(j *state.Job) {
		j.TaskGroups = nil
		for _, name := range names {
			g := group(name)
			g.Count = r.count
			g.Tasks[0].Config["image"] = image
			g.ReschedulePolicy = state.ReschedulePolicy{Unlimited: true, Delay: 5 * time.Second,
				DelayFunction: state.DelayConstant}
			r.s.updateOf(&g, "deadline=15s "+update)

			switch r.obstacle {
			case "system":
				j.Type, g.Count = state.JobTypeSystem, 1
				r.s.setPort(&g, "http:8080")
			case "port":
				r.s.setPort(&g, "http:8080")
			case "distinct":
				j.Constraints = []state.Constraint{{Operand: state.OperandDistinctHosts}}
			case "data":
				g.Tasks[0].Config["volumes"], g.Update.Canary = []any{"/data:/data"}, 0
			case "logs": // one writer at a time, but nothing that a version could migrate
				g.Tasks[0].Config["volumes"], g.Update.Canary = []any{"/var/log:/log"}, 0
			case "singleton":
				g.Singleton, g.Update.Canary = true, 0
			}
			j.TaskGroups = append(j.TaskGroups, g)
		}
	}))
}

// serving returns the number of healthy allocations other than canaries, and of all live ones.
func (r *renameHistory) serving() (healthy, live int) {
	for a := range r.w.snap().Allocs() {
		if r.w.snap().Live(a) {
			live++
			if a.Serves() && !a.Canary {
				healthy++
			}
		}
	}
	return healthy, live
}

// play advances the time, and checks each second that enough allocations are healthy and that no writers overlap.
func (r *renameHistory) play(seconds, minHealthy int) {
	w := r.w
	for range seconds {
		w.converge()
		w.checkCapacity()
		cmds, _, _ := Reconcile(w.snap(), NewCursor(Options{}), w.now)
		if len(cmds) > 0 && len(cmds[0].(state.ApplyPlan).Records) > 0 {
			r.t.Fatalf("a fresh cursor found more work: %v", planLines(w.snap(), ptr(cmds[0].(state.ApplyPlan))))
		}
		if healthy, _ := r.serving(); healthy < minHealthy {
			r.t.Fatalf("%d allocations are healthy, want at least %d: %q", healthy, minHealthy, r.s.show())
		}

		writers := map[int]bool{}
		for a := range w.snap().Allocs() {
			if w.snap().Holds(a) && (r.obstacle == "data" || r.obstacle == "singleton") {
				if writers[a.Index] {
					r.t.Fatalf("index %d has two writers: %q", a.Index, r.s.show())
				}
				writers[a.Index] = true
			}
		}

		w.now += int64(time.Second)
		w.tick()
	}
}

// change submits a random version, or steers the deployment.
func (r *renameHistory) change() {
	do := rapid.SampledFrom([]string{"run", "run", "run", "promote", "fail", "pause"}).Draw(r.t, "do")
	if do != "run" {
		r.s.steer(do, "web")
		return
	}

	groups := 1
	if r.obstacle == "none" {
		groups = 2
	}
	names := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "c"}), 1, groups, rapid.ID)
	r.submit(rapid.SampledFrom([]string{"v1", "v2", "crash", "hang"}).Draw(r.t, "image"),
		rapid.SampledFrom([]string{"", "canary=1", "auto_revert", "canary=1 auto_revert"}).Draw(r.t, "update"),
		names.Draw(r.t, "groups")...)
}

// TestAnyRename checks that renames keep a job available, that it recovers from those that fail, and that a working
// version finally replaces all other groups.
func TestAnyRename(t *testing.T) {
	obstacles := []string{"none", "port", "memory", "quota", "distinct", "data", "logs", "singleton", "system"}
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, Options{})
		r := &renameHistory{rolloutHistory: rolloutHistory{t: t, w: w, s: story{w: w}}}
		r.obstacle = rapid.SampledFrom(obstacles).Draw(t, "obstacle")
		r.count = rapid.IntRange(1, 3).Draw(t, "count")
		for i := range r.count {
			w.node(fmt.Sprint("n", i), func(n *state.Node) {
				if r.obstacle == "memory" {
					n.Resources.MemoryMB = 300
				}
			})
		}
		if r.obstacle == "quota" {
			w.setQuota(state.QuotaResources{Allocations: r.count})
		}
		r.submit("v1", "", "a")
		r.play(4, 0)

		minHealthy, recovered := r.count-1, r.count
		switch r.obstacle {
		case "none":
			minHealthy = r.count
		case "data": // a failed version keeps the slots in which it has started
			minHealthy, recovered = 0, 0
		}
		for range rapid.IntRange(1, 5).Draw(t, "changes") {
			r.change()
			r.play(rapid.SampledFrom([]int{0, 1, 3, 5, 8, 20}).Draw(t, "seconds"), minHealthy)
		}

		r.s.steer("fail", "web")
		r.play(25, minHealthy)
		r.play(1, recovered)

		last := rapid.SampledFrom([]string{"a", "b", "d"}).Draw(t, "last group")
		r.submit("v3", "", last)
		r.play(25, minHealthy)
		healthy, live := r.serving()
		other := func(a *state.Alloc) bool { return w.snap().Live(a) && a.TaskGroup != last }
		if j := w.snap().Job("default", "web"); j.Rollout.Status != state.RolloutSuccessful || j.Blocked != nil ||
			healthy != r.count || live != r.count || slices.ContainsFunc(slices.Collect(w.snap().Allocs()), other) {
			t.Fatalf("rollout %+v, blocked %+v: %q", j.Rollout, j.Blocked, r.s.show())
		}
	})
}

func TestRetainedGroupKeepsTheVersionThatWorks(t *testing.T) {
	s := newScalingStory(t, "node n0; node n1; node n2")
	submit := func(group, settings string) {
		j := s.job([]string{"web"}, [][]string{split(group + " count=3 update=default " + settings)})
		j.Constraints = []state.Constraint{{Operand: state.OperandDistinctHosts}}
		s.w.register(j)
	}

	submit("a", "")
	s.run("play 4s")
	submit("b", "image=v2")
	s.run("play 3s")
	submit("b", "image=crash")
	submit("a", "")

	if p := s.w.snap().Job("default", "web").Predecessor("b"); !p.Retained() || p.Version != 1 {
		t.Errorf("got %+v, want version 1", p)
	}
}

func TestRenameDoesNotRollBackTheRetainedGroup(t *testing.T) {
	s := newScalingStory(t, "node n0; node n1; node n2")
	submit := func(group, image string) {
		s.w.register(s.job([]string{"web"}, [][]string{split(group + " count=3 update=default image=" + image)}))
	}

	submit("a", "v1")
	s.run("play 4s")
	submit("a", "v2")
	s.run("play 3s")
	updated := s.w.latest("web.a[0]")

	submit("b", "hang")
	s.run("play 5s")
	s.steer("fail", "web")
	s.run("play 5s")
	if got := s.w.latest("web.a[0]"); updated.JobVersion != 1 || got.ID != updated.ID {
		t.Errorf("a healthy allocation was replaced: %q", s.show())
	}
}

func TestFailedRenameReservesNoQuota(t *testing.T) {
	s := newScalingStory(t, "node n0")
	for _, group := range []string{"a update=default", `b update="canary=1"`} {
		s.w.register(s.job([]string{"web"}, [][]string{split(group)}))
		s.run("play 4s")
	}
	s.steer("fail", "web")
	s.run("play 4s")

	if got := describeReservations(newFleet(s.w.snap())); len(got) > 0 {
		t.Errorf("got the reservations %q, want none", got)
	}
}

func TestRenameDuringSystemCanariesRetainsOlderAllocations(t *testing.T) {
	s := newScalingStory(t, "node n0; node n1; node n2")
	submit := func(group string) {
		j := s.job([]string{"web"}, [][]string{split(group)})
		j.Type = state.JobTypeSystem
		s.w.register(j)
	}

	submit("a update=default")
	s.run("play 4s")
	submit("b update=default")
	s.run("play 3s")
	submit(`b update="canary=1" image=v2`)
	submit("c update=default")

	if p := s.w.snap().Job("default", "web").Predecessor("b"); !p.Retained() {
		t.Errorf("got %+v, want it retained: %q", p, s.show())
	}
}

func TestCanaryTakesTheQuotaOfAHungRename(t *testing.T) {
	s := newScalingStory(t, "node n0; node n1; node n2")
	s.w.setQuota(state.QuotaResources{Allocations: 3})
	for _, group := range []string{"a update=default", "b update=default image=hang", `b update="canary=1"`} {
		s.w.register(s.job([]string{"web"}, [][]string{split(group + " count=3")}))
		s.run("play 4s")
	}

	serving := map[string]int{}
	for a := range s.w.snap().Allocs() {
		if s.w.snap().Live(a) && a.Serves() {
			serving[a.TaskGroup]++
		}
	}
	if serving["a"] != 2 || serving["b"] != 1 {
		t.Errorf("want two old allocations and the canary: %q", s.show())
	}
}

// TestServiceMoveEndsWithSurplus completes the move of a service by scaling down, so that the update of its old group
// and a stop in that group become due together.
func TestServiceMoveEndsWithSurplus(t *testing.T) {
	w := newWorld(t, Options{})
	s := story{w: w}
	deploy := func(names ...string) {
		w.register(job("web", func(j *state.Job) {
			j.TaskGroups = nil
			for _, name := range names {
				g := group(name)
				g.Count = 2
				s.updateOf(&g, "parallel=2")
				j.TaskGroups = append(j.TaskGroups, g)
			}
			j.TaskGroups[0].Services = []state.Service{{Name: "api", Provider: "nomad"}}
		}))
		w.converge()
	}
	w.node("a")
	deploy("x")
	w.syncNodes()
	w.converge()

	deploy("y", "x")
	w.reportHealth(w.latest("web.y[0]"), state.ClientRunning, state.HealthHealthy)
	s.scale("web", 1)
	w.converge() // fails if a stop is rejected

	for a := range w.snap().Allocs() {
		if a.IsToRun() != (a.Index == 0) || a.Name == "web.x[0]" && a.JobVersion != 2 {
			t.Fatalf("got %q, want one allocation in each group, and x updated to version 2", s.show())
		}
	}
}
