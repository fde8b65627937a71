package sched

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

// wantCauses checks the kinds and subjects of the problems. Consequences are indented.
func wantCauses(t *testing.T, o *state.Overview, want ...string) {
	t.Helper()

	var got []string
	var root string
	for _, p := range o.Problems {
		line := p.Kind + " " + p.Subject.Name
		switch p.Cause {
		case "":
			root = p.ID
		case root:
			line = "  " + line
		default:
			t.Errorf("%s does not follow its cause %s", p.ID, p.Cause)
		}
		got = append(got, line)
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func (w *world) overview() *state.Overview {
	return Overview(w.snap(), healthyServers(), allNamespaces, w.now)
}

func TestDeadNodeIsOneProblem(t *testing.T) {
	w := newHealthWorld(t, 1, func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 800 })
	w.allHealthy()
	w.node("n2", func(n *state.Node) { n.Resources.MemoryMB = 500 })
	w.register(job("big", func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 1 << 20 }))
	w.status("n1", state.NodeStatusDown)
	w.converge()
	w.wait(time.Minute)

	servers := healthyServers()
	servers.Servers = append(servers.Servers, state.ServerHealth{ID: "n1", Name: "n1", Voter: true})
	o := Overview(w.snap(), servers, allNamespaces, w.now)
	wantCauses(t, o, "node n1", "  server n1", "  unplaced web", "  failing web", "  service web", "unplaced big")
}

func TestConditionExplainsOnlyWhatItAffects(t *testing.T) {
	with := func(codes ...state.ConditionCode) func(*state.Node) {
		return func(n *state.Node) {
			for _, code := range codes {
				n.Conditions = append(n.Conditions, state.Condition{Code: code})
			}
		}
	}

	for name, tt := range map[string]struct {
		change func(*state.Node)
		want   []string
	}{
		"disk": {with(state.ConditionAccessLogFailing, state.ConditionDiskFailing),
			[]string{"node n1", "  node n1", "  failing web", "  service web"}},
		"access log":   {with(state.ConditionAccessLogFailing), []string{"node n1", "failing web", "  service web"}},
		"unknown code": {with("Newer"), []string{"node n1", "failing web", "  service web"}},
		"its driver": {func(n *state.Node) { n.Drivers["fake"] = state.DriverInfo{Detected: true} },
			[]string{"driver n1", "  failing web", "  service web"}},
		"another driver": {func(n *state.Node) { n.Drivers["other"] = state.DriverInfo{Detected: true} },
			[]string{"failing web", "  service web", "driver n1"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newHealthWorld(t, 1)
			w.node("n1", tt.change)
			w.wait(time.Minute)
			wantCauses(t, w.overview(), tt.want...)
		})
	}
}

func TestJobThatAlsoFailsOnAHealthyNodeIsIndependent(t *testing.T) {
	w := newHealthWorld(t, 0)
	w.node("n2")
	w.register(checkedJob(2))
	w.converge()
	w.node("n1", func(n *state.Node) { n.Conditions = []state.Condition{{Code: state.ConditionDiskFailing}} })
	w.wait(time.Minute)

	wantCauses(t, w.overview(), "node n1", "failing web", "  service web")
}

func TestManyDeadNodesHideNoOtherProblem(t *testing.T) {
	w := newHealthWorld(t, 1)
	for i := range 60 {
		w.node(fmt.Sprint("dead", i))
		w.status(fmt.Sprint("dead", i), state.NodeStatusDown)
	}
	w.wait(time.Minute)

	o := w.overview()
	if last := o.Problems[len(o.Problems)-1]; len(o.Problems) != 50 || o.More != 12 || last.Subject.Name != "web" {
		t.Errorf("%d problems and %d more, ending with %+v", len(o.Problems), o.More, last)
	}
}

func TestDeadNodeExplainsSleepingGroup(t *testing.T) {
	for _, settings := range []string{"volume=dir", "dc=dc1"} {
		s := newScalingStory(t, "node a; node b dc=dc2")
		s.run("volume create dir a; volume there dir")
		s.sleep(s.onDemand("update=default " + settings))
		s.w.status("a", state.NodeStatusDown)

		wantCauses(t, s.w.overview(), "node a", "  scaling web")
	}
}

// withDatabase adds a group that only a node with the driver "other" can run.
func withDatabase(j *state.Job) {
	db := group("db")
	db.Tasks[0].Driver = "other"
	j.TaskGroups = append(j.TaskGroups, db)
}

func otherDriver(healthy bool) func(*state.Node) {
	return func(n *state.Node) { n.Drivers["other"] = state.DriverInfo{Detected: true, Healthy: healthy} }
}

// newWorldWithLostDatabase runs the group web on n1, and has lost the group db with n2.
func newWorldWithLostDatabase(t *testing.T, change ...func(*state.Job)) healthWorld {
	w := newHealthWorld(t, 1, append(change, withDatabase)...)
	w.node("n2", otherDriver(true))
	w.converge()
	w.allHealthy()
	w.wait(time.Minute)
	w.converge()

	w.status("n2", state.NodeStatusDown)
	w.converge()
	return w
}

func TestDeadNodeDoesNotExplainAnotherGroupsService(t *testing.T) {
	w := newWorldWithLostDatabase(t)
	w.task(w.latest("web.web[0]"), state.HealthHealthy, checked(state.CheckCritical))

	wantCauses(t, w.overview(), "node n2", "  unplaced web", "failing web", "  service web")
}

func TestDeadNodeDoesNotExplainBrokenVersion(t *testing.T) {
	w := newWorldWithLostDatabase(t)
	w.register(checkedJob(1, withDatabase, func(j *state.Job) {
		j.TaskGroups[0].Update.Canary = 1
		j.TaskGroups[0].Tasks[0].Config["image"] = "v2"
	}))
	w.converge()
	w.task(w.latest("web.web[0]"), state.HealthUnhealthy, checked(state.CheckCritical))
	w.wait(time.Hour)
	w.converge()

	wantCauses(t, w.overview(), "node n2", "  unplaced web", "  failing web", "rollout web")
}

func TestDeadNodeDoesNotExplainBrokenTemplate(t *testing.T) {
	w := newWorldWithLostDatabase(t, func(j *state.Job) {
		j.TaskGroups[0].Tasks[0].Templates = []state.Template{{EmbeddedTmpl: `{{ nomadVar "app/db" }}`,
			DestPath: "secrets/db", ChangeMode: state.ChangeRestart, Perms: "0644"}}
	})
	task := checked(state.CheckPassing)
	task.Variables = []state.VariableDependency{{Path: "app/db", Failed: true}}
	w.task(w.latest("web.web[0]"), state.HealthHealthy, task)

	wantCauses(t, w.overview(), "node n2", "  unplaced web", "  failing web", "variable web")
}

func TestDeadNodeDoesNotExplainSystemJobOnAnotherNode(t *testing.T) {
	w := newHealthWorld(t, 0)
	w.node("n2", func(n *state.Node) { n.Resources.MemoryMB = 100 })
	w.register(job("logs", func(j *state.Job) {
		j.Type, j.TaskGroups[0].ReschedulePolicy = state.JobTypeSystem, state.ReschedulePolicy{}
	}))
	w.converge()
	w.allHealthy()
	w.status("n1", state.NodeStatusDown)
	w.converge()

	wantCauses(t, w.overview(), "node n1", "unplaced logs")
}

func TestDriverDoesNotExplainAnotherGroup(t *testing.T) {
	w := newHealthWorld(t, 1, withDatabase)
	w.node("n2", otherDriver(true))
	w.converge()
	w.task(w.latest("web.db[0]"), state.HealthHealthy, checked(state.CheckPassing))
	w.node("n1", otherDriver(false))
	w.wait(time.Minute)

	wantCauses(t, w.overview(), "failing web", "  service web", "driver n1")
}

func TestShareExplainsOnlyJobsWithShares(t *testing.T) {
	for volume, want := range map[string]string{"dir": "failing web", "share": "  failing web"} {
		s := newScalingStory(t, "node a")
		s.run("volume create dir a; volume there dir; volume nfs share")
		nfs := func(n *state.Node) { n.Attributes[state.AttrShareProblem] = "no response" }
		s.run("job web volume=" + volume + "; decide")
		s.w.node("a", nfs)
		s.w.now += int64(time.Minute)

		wantCauses(t, s.w.overview(), "volume a", want)
	}
}

func TestDegradedNetworkDoesNotExplainReachableAllocation(t *testing.T) {
	w := newHealthWorld(t, 0)
	w.node("n1", reporting(1500, state.AttrPodsFault, "a kernel module is missing"))
	w.register(checkedJob(1, func(j *state.Job) { j.TaskGroups[0].Networks = []state.Network{{Mode: "bridge"}} }))
	w.converge()
	w.wait(time.Minute)

	wantCauses(t, w.overview(), "failing web", "  service web", "network n1")
}
