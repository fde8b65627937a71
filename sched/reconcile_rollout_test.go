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

// rolling plays histories of one job that is rolled out, moved, scaled and steered, and checks of every plan what must
// hold: never more allocations than count, surge and canaries, and never fewer that serve than the job allows.
type rolling struct {
	t *rapid.T
	w *world
	s story
}

// forced reports whether a stop is a user's word, which no budget holds up.
func forced(why string) bool {
	return strings.HasPrefix(why, "count of") || strings.HasPrefix(why, "the deadline of") || why == "job was stopped"
}

// census counts a job's allocations in the slots that are in force.
type census struct {
	slots, filled   int // filled: that had an allocation before
	serving, ready  int // slots with a healthy, and with a ready allocation
	extra, canaries int
	most            int // in one slot
}

func (r *rolling) census(s *state.Snapshot) (c census) {
	j := s.Job("default", "web")
	c.slots = j.CountInForce(&j.TaskGroups[0])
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
		c.extra, c.most = c.extra+n-1, max(c.most, n)
		if serves[i] {
			c.serving++
		}
	}
	c.filled, c.ready = len(filled), len(ready)
	return c
}

// limits are how many slots voluntary stops may leave without an allocation that serves, and how many allocations may
// stand beside another one.
func limits(g *state.TaskGroup) (down, beside int) {
	surge, promised := g.Surge()
	if !promised {
		down = max(g.Update.MaxParallel, g.Migrate.MaxParallel)
	}
	return down, max(surge, min(surge, 1)*g.Migrate.MaxParallel)
}

// pass decides and applies once. between happens while the plan is on its way. It reports whether there was a plan.
func (r *rolling) pass(between func()) bool {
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
		r.t.Fatalf("plan on an unchanged snapshot was refused: %+v", res.Dropped)
	}
	return true
}

// checkBudget applies what is forced first, and then holds the rest against the limits.
func (r *rolling) checkBudget(before *state.Snapshot, plan state.ApplyPlan) {
	must := state.ApplyPlan{Term: plan.Term, Seed: [16]byte{1}, Time: plan.Time}
	for _, rec := range plan.Records {
		for i, ref := range rec.Stop {
			if rec.Node[i] < 0 && forced(ref.Description) {
				must.Records = append(must.Records, state.PlanRecord{Namespace: rec.Namespace, JobID: rec.JobID,
					JobModifyIndex: rec.JobModifyIndex, TaskGroup: rec.TaskGroup, Index: []int{-1}, Node: []int{-1},
					Stop: []state.StopRef{ref}})
			}
		}
	}
	one, _ := before.With(before.Index()+1, plan.Term, must)
	two, _ := before.With(before.Index()+1, plan.Term, plan)
	j := two.Job("default", "web")
	if j == nil || j.Stop || j.Version != before.Job("default", "web").Version {
		return
	}
	down, beside := limits(&j.TaskGroups[0])
	if old := before.FallbackVersion(before.Job("default", "web"), "web"); old != nil {
		d, b := limits(&old.TaskGroups[0])
		down, beside = max(down, d), max(beside, b)
	}
	was, is := r.census(one), r.census(two)
	if is.ready < min(was.ready, is.filled-down) {
		r.t.Fatalf("budget: %d of %d slots were ready, now %d, %d may be down", was.ready, is.filled, is.ready, down)
	}
	canaries := j.Rollout.Groups["web"].Canaries
	promoted := j.Rollout.Groups["web"].Promoted && !before.Job("default", "web").Rollout.Groups["web"].Promoted
	if is.extra+is.canaries > max(was.extra, beside)+max(was.canaries, canaries) || is.canaries > max(was.canaries,
		canaries) || is.most > 2 && !promoted && is.most > was.most {
		r.t.Fatalf("too many: %+v, before %+v, %d may stand beside others, %d canaries", is, was, beside, canaries)
	}
}

func (r *rolling) settle() {
	for n := 0; r.pass(nil); n++ {
		if n > 20 {
			r.t.Fatalf("no end: still something to do after %d passes at one time", n)
		}
	}
}

func (r *rolling) register() {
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

// event is one thing that may happen.
func (r *rolling) event() {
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
			w.say(a, state.ClientComplete, 0)
		case h < 4 && strings.HasPrefix(w.imageOf(a), "v"):
			w.say(a, state.ClientRunning, state.HealthHealthy)
		case h < 5:
			w.say(a, state.ClientRunning, state.HealthUnhealthy)
		default:
			w.say(a, state.ClientFailed, 0)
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

func (r *rolling) nodeEvent(name string) {
	w := r.w
	does := rapid.SampledFrom([]string{"down", "returns", "drain", "disconnected", "undrain"}).Draw(r.t, "does")
	r.t.Logf("%s: %s", name, does)
	switch does {
	case "returns":
		w.comeBack(name)
	case "drain":
		deadline := w.now + int64(rapid.IntRange(0, 30).Draw(r.t, "deadline"))*int64(time.Second)
		w.must(state.SetDrain{NodeID: name, Drain: &state.Drain{Deadline: deadline}, Time: w.now})
	case "undrain":
		w.must(state.SetDrain{NodeID: name, Time: w.now})
	default:
		w.status(name, does)
	}
}

// TestAnyRollout plays random histories, and then lets the faults end: every roll-out ends, what has ended stays so,
// and the service is whole where any version can serve.
func TestAnyRollout(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, Options{})
		r := &rolling{t: t, w: w, s: story{t: nil, w: w}}
		for i := range rapid.IntRange(1, 4).Draw(t, "nodes") {
			w.node(fmt.Sprintf("n%d", i+1), func(n *state.Node) {
				n.Resources.MemoryMB = 300 * rapid.IntRange(1, 4).Draw(t, "room")
			})
		}
		r.register()
		ended := map[uint64]string{}
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			switch rapid.IntRange(0, 5).Draw(t, "leader") {
			case 0: // slow
			case 1: // the state moves on while a plan is on its way
				r.pass(r.event)
			default:
				r.settle()
			}
			r.event()
			w.checkCapacity()
			for d := range w.snap().Deployments(w.snap().Job("default", "web")) {
				if was := ended[d.Job.Version]; was != "" && was != d.Rollout.Status {
					t.Fatalf("version %d was %s and is %s", d.Job.Version, was, d.Rollout.Status)
				}
				if d.Rollout.Ended() {
					ended[d.Job.Version] = d.Rollout.Status
				}
			}
		}
		r.ends()
	})
}

// ends lets the faults end.
func (r *rolling) ends() {
	w := r.w
	w.node("spare", func(n *state.Node) { n.Resources.MemoryMB = 300 * 12 })
	for n := range w.snap().Nodes() {
		if n.Drain != nil {
			w.must(state.SetDrain{NodeID: n.ID, Time: w.now})
		}
		if n.Status != state.NodeStatusReady {
			w.comeBack(n.ID)
		}
	}
	r.s.steer("resume", "web")
	if ro := w.snap().Job("default", "web").Rollout.Groups["web"]; ro.Canarying() && ro.Count == 0 {
		r.s.scale("web", 1) // scaling never promotes, so the deployment waits while there is no place for a canary
	}
	r.t.Log("calm")
	w.heals = true
	for quiet, n := 0, 0; quiet < 20 && n < 600; n++ {
		index := w.snap().Index()
		r.settle()
		w.now += int64(time.Second)
		w.live()
		if j := w.snap().Job("default", "web"); awaits(j) {
			r.s.steer("promote", "web")
		}
		quiet++
		if w.snap().Index() != index {
			quiet = 0
		}
	}
	j := w.snap().Job("default", "web")
	if !j.Rollout.Ended() {
		r.t.Fatalf("the roll-out never ends: %+v", j.Rollout)
	}
	proven := w.snap().StableVersion(j, "web") != nil || !j.Rollout.Groups["web"].Canarying() &&
		strings.HasPrefix(j.TaskGroups[0].Tasks[0].Config["image"].(string), "v")
	if c := r.census(w.snap()); proven && (c.serving < c.slots || c.extra+c.canaries > 0) {
		r.t.Fatalf("in the end there are %+v", c)
	}
}

func awaits(j *state.Job) bool { return j.Rollout.Groups["web"].Ready }
