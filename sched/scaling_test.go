package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// scalingStory runs story commands from a test.
type scalingStory struct{ *story }

func newScalingStory(t *testing.T, script string) scalingStory {
	s := scalingStory{&story{t: t, w: newWorld(t, Options{})}}
	s.run(script)
	return s
}

// run runs commands that are separated by semicolons.
func (s scalingStory) run(script string) { s.play(strings.ReplaceAll(script, "; ", "\n")) }

// onDemand returns the job "web", whose groups scale between 0 and 10.
func (s scalingStory) onDemand(settings string, groups ...[]string) *state.Job {
	j := s.job(split("web "+settings), groups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		s.setPort(g, "http")
		g.Services = []state.Service{{
			Name: g.Name, Provider: "nomad", AddressMode: "auto", PortLabel: "http", OnUpdate: state.OnUpdateHealthy,
			Ingress: &state.Ingress{Hosts: []string{g.Name + ".example.com"}},
		}}
		g.Scaling = &state.Scaling{Max: 10, Enabled: true, Policy: &state.ScalingPolicy{CPU: 60}}
	}
	return j
}

func (s scalingStory) web() *state.Job { return s.w.snap().Job("default", "web") }

func (s scalingStory) scaleGroups(to int, by string) {
	for _, g := range s.web().TaskGroups {
		s.w.must(state.ScaleGroup{Term: s.w.term, Namespace: "default", JobID: "web", Group: g.Name,
			From: s.web().CountInForce(&g), To: to, By: by, Time: s.w.now})
	}
}

// sleep deploys a job and lets it fall asleep.
func (s scalingStory) sleep(j *state.Job) {
	s.w.register(j)
	s.run("play 5s")
	s.scaleGroups(0, state.ScaledByIdle)
	s.run("play 2s")
}

// wantServing checks for each of some seconds that the healthy allocations have the given images.
func (s scalingStory) wantServing(seconds int, want ...string) {
	s.t.Helper()
	for second := range seconds {
		var got []string
		for a := range s.w.snap().Allocs() {
			if a.Serves() {
				got = append(got, s.w.imageOf(a))
			}
		}
		if !slices.Equal(got, want) {
			s.t.Fatalf("after %d s, %q are serving, want %q: %s\n%q", second, got, want, s.availability(), s.show())
		}
		s.pass(time.Second)
	}
}

func TestBrokenVersionOfSleepingGroup(t *testing.T) {
	const nowhere = `constraint="${meta.rack} = none"`
	versions := map[string]bool{ // whether the version can be placed
		"image=crash1": true, "image=hang1": true, "image=gone1": true,
		"image=v2 mem=9000": false, "mem=9000": false, "image=v2 " + nowhere: false, nowhere: false,
	}
	for name, c := range map[string]struct {
		settings  string
		exclusive bool // the stable version returns only after the new one has failed
	}{
		"default":            {"update=default", false},
		"auto_revert":        {"update=auto_revert", false},
		"all_at_once":        {"update=default all_at_once=true", false},
		"canary":             {`update="canary=1 auto_promote"`, false},
		"canary and revert":  {`update="canary=1 auto_promote auto_revert"`, false},
		"static port":        {"update=default port=admin:8080", true},
		"single writer":      {"update=auto_revert volume=data access=single-node-single-writer", true},
		"singleton":          {"update=default", true},
		"canary has no room": {"update=canary=1 port=admin:8080", false},
		"surge has no room":  {"update=surge=1 port=admin:8080", false},
	} {
		for broken, placeable := range versions {
			t.Run(name+"/"+broken, func(t *testing.T) {
				s := newScalingStory(t, "node a volumes=data")
				version := func(change string) *state.Job {
					j := s.onDemand(c.settings + " " + change)
					j.TaskGroups[0].Singleton, j.TaskGroups[0].Scaling.Max = name == "singleton", 1
					return j
				}
				s.sleep(version(""))
				if plan := DryRun(s.w.snap(), version(broken), s.w.now); !placeable && plan.Groups[0].Unplaced != 1 {
					t.Errorf("the plan does not show the failure: %q", formatPlan(plan))
				}

				s.w.register(version(broken))
				s.run("play 2s")
				if c.exclusive && placeable {
					s.run("play 8s")
				}
				s.wantServing(70, "v1")

				if !strings.HasSuffix(name, "has no room") {
					s.w.register(version("image=v3"))
					s.run("play 8s")
					s.wantServing(1, "v3")

					s.sleep(version("image=v3"))
					s.w.register(version("image=v4"))
					s.run("play 4s")
					s.wantServing(1, "v4")
				}
			})
		}
	}
}

func TestTwoBrokenVersionsOfSleepingGroups(t *testing.T) {
	for _, between := range []string{"", "decide", "decide; starting web.a[0]", "play 3s", "play 70s"} {
		s := newScalingStory(t, "node a")
		version := func(image string) *state.Job {
			return s.onDemand("", split("a update=default image="+image), split("b update=default"))
		}
		s.sleep(version("v1"))
		s.run("wait 100h; garbage")

		s.w.register(version("hang1"))
		s.run(between)
		s.w.register(version("crash2"))
		s.run("play 2s")
		s.wantServing(70, "v1", "v1")
	}
}

func TestNewVersionRepairsSleepingGroup(t *testing.T) {
	for _, fault := range []string{"breaks v1", "ineligible a"} {
		s := newScalingStory(t, "node a; node b dc=dc2")
		s.sleep(s.onDemand("update=default dc=dc1"))
		s.run(fault)

		s.w.register(s.onDemand("update=default image=v2"))
		s.run("play 2s")
		s.wantServing(5, "v2")
	}
}

func TestStableVersionSpreadsByCurrentCount(t *testing.T) {
	for _, c := range []struct{ settings, image, want string }{
		{"update=canary=1", "v2", "map[a:2 b:2]"},
		{"update=default", "gone2", "map[a:2 b:2]"},
		{`update=default spread="${node.datacenter} dc1=25 dc2=75"`, "gone2", "map[a:1 b:3]"},
	} {
		s := newScalingStory(t, "node a; node b dc=dc2")
		for _, image := range []string{"v1", c.image} {
			s.w.register(s.onDemand(c.settings + " image=" + image))
			s.run("play 70s")
		}
		s.scaleGroups(4, state.ScaledByAutoscaler)
		s.run("play 3s")

		nodes := map[string]int{}
		for a := range s.w.snap().Allocs() {
			if a.Serves() && !a.Canary {
				nodes[a.NodeID]++
			}
		}
		if got := fmt.Sprint(nodes); got != c.want {
			t.Errorf("%s: got %s, want %s", c.settings, got, c.want)
		}
		if why := fmt.Sprint(s.do("why-alloc", []string{"web.web[3]"}, nil)); !strings.Contains(why, "count 4") {
			t.Errorf("%s: the explanation has another count: %s", c.settings, why)
		}
	}
}

func TestLowerCountWaitsForPromotion(t *testing.T) {
	s := newScalingStory(t, "node a; job web count=3 update=canary=1; play 3s; job web image=v2 update=canary=1")
	if !s.w.snap().WantsSlot(s.web(), s.w.latest("web.web[2]")) {
		t.Error("a slot of the stable version is not wanted before the promotion")
	}
}

func TestQuotaWarningUsesCurrentCount(t *testing.T) {
	s := newScalingStory(t, "node a; quota allocations=3")
	s.w.register(s.onDemand("update=canary=1"))
	s.scaleGroups(3, state.ScaledByAutoscaler)

	got := fmt.Sprint(Warnings(s.w.snap(), s.onDemand("update=canary=1 image=v2")))
	if !strings.Contains(got, "each canary starts only after an old allocation has stopped") {
		t.Errorf("got the warnings %s", got)
	}
}

func TestManualCountBoundsAutoscaler(t *testing.T) {
	for _, c := range []struct{ from, to, low, high int }{
		{0, 0, 0, 0}, {0, 2, 2, 10}, {2, 0, 0, 0}, {2, 1, 0, 1}, {2, 2, 2, 10}, {2, 3, 3, 10},
	} {
		s := newScalingStory(t, "node a")
		s.w.register(s.onDemand("update=default"))
		s.scaleGroups(c.from, state.ScaledByAutoscaler)
		for range 2 {
			s.scaleGroups(c.to, state.ScaledByUser)
			if low, high := s.web().ScalingBounds(s.web().Group("web"), s.w.now); low != c.low || high != c.high {
				t.Errorf("%+v: the bounds are %d to %d", c, low, high)
			}
		}
	}
}

func TestDrainOfSleepingGroupsNode(t *testing.T) {
	for settings, want := range map[string]int{"": 0, "volume=host": 1, "volume=dir": 1, "dc=dc1": 1} {
		s := newScalingStory(t, "node a volumes=host; node b dc=dc2 volumes=host")
		s.run("volume create dir a; volume there dir")
		s.sleep(s.onDemand("update=default " + settings))
		s.run("wait 100h; garbage")
		check := func(wantProblems int) {
			t.Helper()
			for node, steps := range map[string]int{"a": want, "b": 0} {
				plan := Options{}.PlanDrain(s.w.snap(), node, state.Drain{}, s.w.now)
				if len(plan.Allocs) != steps && (want > 0 || node == "a") {
					t.Errorf("%q: the drain of %s has the steps %+v, want %d", settings, node, plan.Allocs, steps)
				}
			}
			o := Overview(s.w.snap(), state.ClusterHealth{Leader: "a"}, func(string) bool { return true }, s.w.now)
			if len(o.Problems) != wantProblems {
				t.Errorf("%q: got %+v, want %d problems", settings, o.Problems, wantProblems)
			}
		}

		check(0)
		s.run("drain a; play 1s")
		check(want)
	}
}

// vertical runs a job whose task has 300 MiB and may grow.
func (s scalingStory) vertical(line string) *state.Job {
	j := s.job(split(line), nil)
	j.TaskGroups[0].Tasks[0].ScalingPolicies = []state.TaskScaling{
		{Type: state.ScaleMemory, Min: 100, Max: 5000, Enabled: true},
		{Type: state.ScaleCPU, Min: 100, Max: 5000, Enabled: true},
	}
	s.w.register(j)
	s.run("decide; obey")
	return j
}

// grow requests an amount of 1000 for the task of a job, and applies what the planner grants.
func (s scalingStory) grow(gp *GrowthPlanner, j *state.Job, resource string) (amount int, obstacle string) {
	from, unit := j.TaskGroups[0].Tasks[0].Resources.Amount(resource)
	cmd := state.ScaleTask{Term: s.w.term, Namespace: "default", JobID: j.ID, Group: j.ID, Time: s.w.now,
		Resize: state.TaskResize{Task: "main", Resource: resource, From: from, To: 1000, Unit: unit}}
	cmd.Resize.To, obstacle = gp.Grant(cmd)
	s.w.must(cmd)
	return cmd.Resize.To, obstacle
}

func (s scalingStory) planner() *GrowthPlanner {
	return Options{}.NewGrowthPlanner(s.w.snap(), s.w.now)
}

func TestGrowthUsesPlacementFilters(t *testing.T) {
	for name, c := range map[string]struct {
		job, then   string
		memory, cpu int
	}{
		"moves":           {"", "node b", 1000, 1000},
		"constraint":      {`constraint="${node.unique.name} = a"`, "node b", 700, 500},
		"datacenter":      {"dc=dc1", "node b dc=dc2", 700, 500},
		"pool":            {"", "pool gpu; node b pool=gpu", 700, 500},
		"driver":          {"", "node b drivers=exec", 700, 500},
		"volume":          {"volume=data", "node b volumes=data", 700, 500},
		"port":            {"port=http:80", "node b reserved=80", 700, 500},
		"ineligible":      {"", "node b; ineligible b", 700, 500},
		"own ineligible":  {"", "ineligible a", 700, 500},
		"unreachable":     {"", "disconnected a", 700, 500},
		"other resource":  {"", "node b cpu=50; node c mem=200", 700, 500},
		"two replicas":    {"count=2", "", 350, 250},
		"one moves":       {"count=2", "node b mem=600 cpu=400", 600, 400},
		"distinct_hosts":  {"count=2 constraint=distinct_hosts", "node b; decide; obey", 700, 500},
		"never placed":    {"count=2 constraint=distinct_hosts", "", 700, 500},
		"system":          {"type=system", "node b; decide; obey", 700, 500},
		"restart":         {"count=2 resize=restart", "", 350, 250},
		"millicores":      {"cpu=100m", "", 700, 250},
		"failed":          {"", "says web.web[0] failed", 700, 500},
		"scaled to zero":  {"count=0", "", 700, 500},
		"full":            {"", "job other mem=400 cpu=400; decide", 300, 100},
		"quota":           {"count=2", "node b; quota mem=900 cpu=600", 450, 300},
		"quota, restarts": {"count=2 resize=restart", "quota mem=640 cpu=300", 320, 150},
	} {
		for resource, want := range map[string]int{state.ScaleMemory: c.memory, state.ScaleCPU: c.cpu} {
			t.Run(name+"/"+resource, func(t *testing.T) {
				s := newScalingStory(t, "node a mem=700 cpu=500 mhz=2000 volumes=data")
				j := s.vertical("web " + c.job)
				s.run(c.then)

				got, obstacle := s.grow(s.planner(), j, resource)
				if got != want || (obstacle == growthLacksQuota) != strings.HasPrefix(name, "quota") {
					t.Fatalf("got %d because %s, want %d", got, obstacle, want)
				}

				s.run("returns a; eligible a; play 40s")
				blocked := s.web().Blocked
				s.run("stop web; play 2s")
				s.w.register(j)
				s.run("play 2s")
				if name != "never placed" && (blocked != nil || s.web().Blocked != nil) {
					t.Errorf("the job is blocked: %+v, and after a restart: %+v", blocked, s.web().Blocked)
				}
			})
		}
	}
}

func TestGrowingJobsShareCapacity(t *testing.T) {
	for _, cluster := range []string{"node a mem=1400", "node a; quota mem=1400"} {
		for _, resize := range []string{state.ResizeInPlace, state.ResizeRestart} {
			for _, nextRound := range []bool{false, true} {
				s := newScalingStory(t, cluster)
				web, db := s.vertical("web resize="+resize), s.vertical("db")
				gp := s.planner()
				first, _ := s.grow(gp, web, state.ScaleMemory)
				if nextRound {
					gp = s.planner()
				}

				if second, _ := s.grow(gp, db, state.ScaleMemory); first != 1000 || second != 400 {
					t.Errorf("%s, %s, next round %t: got %d and %d", cluster, resize, nextRound, first, second)
				}
			}
		}
	}
}
