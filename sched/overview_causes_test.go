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
