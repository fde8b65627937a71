package sched

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// rolloutHistory generates histories in which one job is updated, migrated, scaled, paused and promoted. It checks that
// no plan exceeds count plus surge and canaries, or leaves fewer allocations available than the job allows.
type rolloutHistory struct {
	t *rapid.T
	w *world
	s story
}

// forced reports whether a stop was ordered by a user and is therefore exempt from the budget.
func forced(reason string) bool {
	return strings.HasPrefix(reason, "count of") || strings.HasPrefix(reason, "the drain deadline of") ||
		reason == "job was stopped"
}

// slotCounts counts a job's allocations in the slots that are in effect.
type slotCounts struct {
	slots, filled   int // filled counts slots that have had an allocation
	occupied        int // slots with a live allocation
	healthy, ready  int // slots with a healthy allocation, and with a ready one
	extra, canaries int
	maxPerSlot      int // largest number of allocations in one slot
}

func (r *rolloutHistory) countSlots(s *state.Snapshot) slotCounts {
	return r.countSlotsBelow(s, math.MaxInt)
}

func (r *rolloutHistory) countSlotsBelow(s *state.Snapshot, limit int) (c slotCounts) {
	j := s.Job("default", "web")
	c.slots = min(j.CountInForce(&j.TaskGroups[0]), limit)
	live := map[int]int{}
	serves := map[int]bool{}
	filled := map[int]bool{}
	ready := map[int]bool{}
	for a := range s.AllocsByJob("default", "web") {
		if a.Index >= c.slots {
			continue
		}
		filled[a.Index] = filled[a.Index] || !a.Canary
		switch {
		case !s.Live(a):
		case a.Canary && s.Ready(a) && !state.SameWork(s.JobVersion("default", "web", a.JobVersion), j, "web"):
			// The canary of an earlier version may stay until another allocation serves.
		case a.Canary:
			c.canaries++
		default:
			live[a.Index]++
			if s.Ready(a) && s.ClientStatus(a) == state.ClientRunning {
				ready[a.Index] = true
			}
			serves[a.Index] = serves[a.Index] || a.Serves() && s.ClientStatus(a) == state.ClientRunning
		}
	}
	for i, n := range live {
		c.extra, c.maxPerSlot = c.extra+n-1, max(c.maxPerSlot, n)
		if serves[i] {
			c.healthy++
		}
	}
	c.filled, c.occupied, c.ready = len(filled), len(live), len(ready)
	return c
}

// limits returns how many slots voluntary stops may make unavailable, and how many surge allocations may exist.
func limits(g *state.TaskGroup) (down, maxSurge int) {
	surge, strictSurge := g.Surge()
	if !strictSurge {
		down = max(g.Update.MaxParallel, g.Migrate.MaxParallel)
	}
	return down, max(surge, min(surge, 1)*g.Migrate.MaxParallel)
}

// pass reconciles and applies once, and reports whether there was a plan. between runs before the plan is applied.
func (r *rolloutHistory) pass(between func()) bool {
	w, before := r.w, r.w.snap()
	cmds, next, _ := Reconcile(before, w.cur, w.now)
	w.cur = next
	if len(cmds) == 0 {
		return false
	}
	plan := cmds[0].(state.ApplyPlan)
	r.t.Logf("%s: %s", time.Duration(w.now), strings.Join(planLines(before, &plan), "; "))
	r.checkBudget(before, plan)
	if between != nil {
		between()
	}
	if res := w.must(plan).(state.PlanResult); len(res.Dropped) > 0 && between == nil {
		r.t.Fatalf("plan for an unchanged snapshot was rejected: %+v", res.Dropped)
	}
	return true
}

// checkBudget applies the forced stops first, and then checks the rest of the plan against the limits.
func (r *rolloutHistory) checkBudget(before *state.Snapshot, plan state.ApplyPlan) {
	forcedPlan := state.ApplyPlan{Term: plan.Term, Seed: [16]byte{1}, Time: plan.Time}
	for _, rec := range plan.Records {
		for i, ref := range rec.Stop {
			if rec.Node[i] < 0 && forced(ref.Description) {
				forcedPlan.Records = append(forcedPlan.Records, state.PlanRecord{Namespace: rec.Namespace,
					JobID:          rec.JobID,
					JobModifyIndex: rec.JobModifyIndex, TaskGroup: rec.TaskGroup, Index: []int{-1}, Node: []int{-1},
					Stop: []state.StopRef{ref}})
			}
		}
	}
	afterForced, _ := before.With(before.Index()+1, plan.Term, forcedPlan)
	afterPlan, _ := before.With(before.Index()+1, plan.Term, plan)
	j := afterPlan.Job("default", "web")
	if j == nil || j.Stop || j.Version != before.Job("default", "web").Version {
		return
	}
	down, surge := limits(&j.TaskGroups[0])
	if old := before.FallbackVersion(before.Job("default", "web"), "web"); old != nil {
		d, b := limits(&old.TaskGroups[0])
		down, surge = max(down, d), max(surge, b)
	}
	// A promotion puts a lower count into force, which is exempt like any other.
	next := r.countSlots(afterPlan)
	prev := r.countSlotsBelow(afterForced, next.slots)
	if before.Job("default", "web").Blocked != nil { // an update does not wait for slots that have no node
		next.filled = min(next.filled, prev.occupied)
	}
	if next.ready < min(prev.ready, next.filled-down) {
		r.t.Fatalf("budget: %d of %d slots were ready, now %d, %d may be down", prev.ready, next.filled, next.ready,
			down)
	}
	canaries := j.Rollout.Groups["web"].Canaries
	promoted := j.Rollout.Groups["web"].Promoted && !before.Job("default", "web").Rollout.Groups["web"].Promoted
	if next.extra+next.canaries > max(prev.extra, surge)+max(prev.canaries, canaries) ||
		next.canaries > max(prev.canaries,
			canaries) || next.maxPerSlot > 2 && !promoted && next.maxPerSlot > prev.maxPerSlot {
		r.t.Fatalf("too many allocations: %+v, previously %+v, with surge %d and %d canaries", next, prev, surge,
			canaries)
	}
}

func (r *rolloutHistory) converge() {
	for n := 0; r.pass(nil); n++ {
		if n > 20 {
			r.t.Fatalf("not converged after %d passes", n)
		}
	}
}

func (r *rolloutHistory) register() {
	t := r.t
	words := fmt.Sprintf("parallel=%d migrate=%d canary=%d deadline=%s", rapid.IntRange(1, 3).Draw(t, "parallel"),
		rapid.IntRange(1, 2).Draw(t, "migrate"), max(0, rapid.IntRange(-2, 3).Draw(t, "canary")),
		rapid.SampledFrom([]string{"6s", "8s"}).Draw(t, "deadline"))
	if surge := rapid.IntRange(-1, 2).Draw(t, "surge"); surge >= 0 {
		words += fmt.Sprintf(" surge=%d", surge)
	}
	for _, flag := range []string{"auto_promote", "auto_revert"} {
		if rapid.Bool().Draw(t, flag) && (flag != "auto_promote" || !strings.Contains(words, "canary=0")) {
			words += " " + flag
		}
	}
	r.w.register(job("web", func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Count = rapid.IntRange(0, 4).Draw(t, "count")
		g.Tasks[0].Config["image"] = rapid.SampledFrom([]string{"v1", "v2", "crash", "hang"}).Draw(t, "image")
		g.ReschedulePolicy = state.ReschedulePolicy{Unlimited: true, Delay: 5 * time.Second,
			DelayFunction: state.DelayConstant}
		r.s.updateOf(g, words)
		r.t.Logf("register %s, count %d, %s", g.Tasks[0].Config["image"], g.Count, words)
	}))
}

// event applies one random event.
func (r *rolloutHistory) event() {
	t, w := r.t, r.w
	switch k := rapid.IntRange(0, 19).Draw(t, "event"); {
	case k < 9:
		all := slices.Collect(w.snap().Allocs())
		if len(all) == 0 {
			return
		}
		a := rapid.SampledFrom(all).Draw(t, "allocation")
		if n := w.snap().Node(a.NodeID); a.TerminalClient() || n.Status != state.NodeStatusReady {
			return
		}
		switch h := rapid.IntRange(0, 5).Draw(t, "health"); {
		case a.TerminalDesired():
			w.reportHealth(a, state.ClientComplete, 0)
		case h < 4 && strings.HasPrefix(w.imageOf(a), "v"):
			w.reportHealth(a, state.ClientRunning, state.HealthHealthy)
		case h < 5:
			w.reportHealth(a, state.ClientRunning, state.HealthUnhealthy)
		default:
			w.reportHealth(a, state.ClientFailed, 0)
		}
	case k < 11:
		r.nodeEvent(fmt.Sprintf("n%d", rapid.IntRange(1, w.snap().NodeCount()).Draw(t, "node")))
	case k == 11:
		r.register()
	case k == 12:
		r.s.scale("web", rapid.IntRange(0, 4).Draw(t, "count"))
	case k < 16:
		do := rapid.SampledFrom([]string{"promote", "promote", "pause", "resume", "resume", "fail"}).Draw(t, "do")
		r.t.Logf("%s: %v", do, r.s.steer(do, "web"))
	default:
		w.now += int64(rapid.IntRange(1, 5).Draw(t, "wait")) * int64(time.Second)
	}
}

func (r *rolloutHistory) nodeEvent(name string) {
	w := r.w
	does := rapid.SampledFrom([]string{"down", "returns", "drain", "disconnected", "undrain"}).Draw(r.t, "does")
	r.t.Logf("%s: %s", name, does)
	switch does {
	case "returns":
		w.rejoin(name)
	case "drain":
		deadline := w.now + int64(rapid.IntRange(0, 30).Draw(r.t, "deadline"))*int64(time.Second)
		w.must(state.SetDrain{NodeID: name, Drain: &state.Drain{Deadline: deadline}, Time: w.now})
	case "undrain":
		w.must(state.SetDrain{NodeID: name, Time: w.now})
	default:
		w.status(name, does)
	}
}

// TestAnyRollout applies random histories and then clears all faults. Every rollout must finish, a finished rollout
// must keep its status, and the service must be fully available if any version can become healthy.
func TestAnyRollout(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, Options{})
		r := &rolloutHistory{t: t, w: w, s: story{t: nil, w: w}}
		for i := range rapid.IntRange(1, 4).Draw(t, "nodes") {
			w.node(fmt.Sprintf("n%d", i+1), func(n *state.Node) {
				n.Resources.MemoryMB = 300 * rapid.IntRange(1, 4).Draw(t, "room")
			})
		}
		r.register()
		ended := map[uint64]string{}
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			switch rapid.IntRange(0, 5).Draw(t, "leader") {
			case 0: // the leader is slow
			case 1: // the state changes while a plan is in flight
				r.pass(r.event)
			default:
				r.converge()
			}
			r.event()
			w.checkCapacity()
			for d := range w.snap().Deployments(w.snap().Job("default", "web")) {
				if prev := ended[d.Job.Version]; prev != "" && prev != d.Rollout.Status {
					t.Fatalf("version %d was %s and is %s", d.Job.Version, prev, d.Rollout.Status)
				}
				if d.Rollout.Ended() {
					ended[d.Job.Version] = d.Rollout.Status
				}
			}
		}
		r.checkRecovers()
	})
}

// checkRecovers clears all faults and checks that the job recovers.
func (r *rolloutHistory) checkRecovers() {
	w := r.w
	w.node("spare", func(n *state.Node) { n.Resources.MemoryMB = 300 * 12 })
	for n := range w.snap().Nodes() {
		if n.Drain != nil {
			w.must(state.SetDrain{NodeID: n.ID, Time: w.now})
		}
		if n.Status != state.NodeStatusReady {
			w.rejoin(n.ID)
		}
	}
	r.s.steer("resume", "web")
	if ro := w.snap().Job("default", "web").Rollout.Groups["web"]; ro.Canarying() && ro.Count == 0 {
		r.s.scale("web", 1) // scaling never promotes, so the deployment needs a slot for its canary
	}
	r.t.Log("calm")
	w.heals = true
	for quiet, n := 0, 0; quiet < 20 && n < 600; n++ {
		index := w.snap().Index()
		r.converge()
		w.now += int64(time.Second)
		w.tick()
		if j := w.snap().Job("default", "web"); canariesReady(j) {
			r.s.steer("promote", "web")
		}
		quiet++
		if w.snap().Index() != index {
			quiet = 0
		}
	}
	j := w.snap().Job("default", "web")
	if !j.Rollout.Ended() {
		r.t.Fatalf("the rollout did not finish: %+v", j.Rollout)
	}

	// The stable version does not return once a user has emptied the group.
	stable := w.snap().StableVersion(j, "web")
	mayReturn := stable != nil && !slices.ContainsFunc(w.snap().JobVersions("default", "web"), func(v *state.Job) bool {
		return v.Version >= stable.Version && v.TaskGroups[0].Count == 0
	})
	proven := mayReturn || !j.Rollout.Groups["web"].Canarying() &&
		strings.HasPrefix(j.TaskGroups[0].Tasks[0].Config["image"].(string), "v")

	// A failed deployment then takes no slot from a version in between, even if that one does not work.
	kept := map[int]bool{}
	for a := range w.snap().AllocsByJob("default", "web") {
		isBroken := !a.TerminalDesired() && !a.Canary && !strings.HasPrefix(w.imageOf(a), "v")
		if isBroken && j.Rollout.Failed() && stable != nil && !mayReturn && a.JobVersion > stable.Version {
			kept[a.Index] = true
		}
	}

	if c := r.countSlots(w.snap()); proven && (c.healthy+len(kept) < c.slots || c.extra+c.canaries > 0) {
		r.t.Fatalf("unexpected final counts: %+v", c)
	}
}

func canariesReady(j *state.Job) bool { return j.Rollout.Groups["web"].Ready }

func TestPlacementEndsTheExtensionOfADeadline(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	w.node("b")
	run := func(image string) {
		w.register(job("web", func(j *state.Job) {
			g := &j.TaskGroups[0]
			g.Count, g.Tasks[0].KillTimeout, g.Tasks[0].Config["image"] = 1, time.Hour, image
			(&story{w: w}).updateOf(g, "deadline=10s")
		}))
		w.converge()
	}
	run("v1")
	w.must(state.StopJob{Namespace: "default", JobID: "web", Time: w.now})
	w.converge()

	run("v2") // while v1 is stopping
	want := w.now + int64(10*time.Second)
	if _, _, wake := Reconcile(w.snap(), w.cur, w.now); wake != want {
		t.Errorf("the deadline is in %s, want 10s", time.Duration(wake-w.now))
	}
}
