package sched

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

func TestFailingRouteIsVisibleOnlyInItsNamespace(t *testing.T) {
	w := newHealthWorld(t, 1, func(j *state.Job) { j.TaskGroups[0].Services[0].Ingress = &state.Ingress{Port: 7000} })
	w.allHealthy()
	subject := condition.RouteSubject(w.snap().ServiceName("default", "web").Number, &state.Route{}, 7000)
	w.node("n1", func(n *state.Node) {
		n.Conditions = []state.Condition{
			{Code: state.ConditionRouteFailing, Subject: subject},
			{Code: state.ConditionRouteFailing, Subject: "a removed route"},
		}
	})

	o := w.expect("no connections", "service: web all connections of a route fail")
	if len(o.Problems) == 1 && !slices.Equal(o.Problems[0].NodeIDs, []string{"n1"}) {
		t.Errorf("the problem occurs on %q, want n1", o.Problems[0].NodeIDs)
	}
	if got := Overview(w.snap(), o.Cluster, func(string) bool { return false }, w.now).Problems; len(got) > 0 {
		t.Errorf("a reader of another namespace sees %+v", got)
	}
}
