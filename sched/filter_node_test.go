package sched

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// TestIdentityOnOldAgents checks that a service with an identity waits for an upgraded agent, whereas a system job runs
// with a warning.
func TestIdentityOnOldAgents(t *testing.T) {
	withIdentity := func(j *state.Job) {
		j.TaskGroups[0].Tasks[0].Identities = []state.WorkloadIdentity{{Name: state.DefaultIdentity, Env: true}}
	}
	w := newWorld(t, DefaultOptions())
	w.node("old", func(n *state.Node) { n.Level = 3 })
	w.register(job("web", withIdentity))
	w.converge()
	if b := w.snap().Job("default", "web").Blocked; b == nil || !strings.Contains(b.Reason, "workload identities") {
		t.Errorf("blocked: %+v", b)
	}
	system := job("logs", withIdentity, func(j *state.Job) {
		j.Type, j.TaskGroups[0].ReschedulePolicy = state.JobTypeSystem, state.ReschedulePolicy{}
	})
	w.register(system)
	w.node("new")
	w.converge()
	if a := w.latest("web.web[0]"); a == nil || a.NodeName != "new" {
		t.Errorf("the service runs as %+v", a)
	}
	if b, warnings := w.snap().Job("default", "logs").Blocked, Warnings(w.snap(), system); b != nil ||
		len(warnings) != 1 || !strings.Contains(warnings[0], "such as old") {
		t.Errorf("system job: blocked %+v, warnings %q", b, warnings)
	}
}
