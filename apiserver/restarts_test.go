package apiserver

import (
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/state"
)

// Restarts returns the fixtures of the routes for restarts and rebalancings.
func (fixtureSets) Restarts() map[string]fixture {
	paused := func(m *matrix) string {
		r := state.Restart{ID: "paused", Namespace: "default", JobID: "web", BatchSize: 1, Timeout: time.Hour}
		m.h.must(state.BeginRestart{Restart: r})
		m.h.must(state.AdvanceRestart{
			Term: testTerm, ID: r.ID, Status: state.RestartPaused,
			ModifyIndex: m.h.agents["s1"].store.Snapshot().Restart(r.ID).ModifyIndex,
		})
		return r.ID
	}
	running := func(m *matrix) any {
		report := state.NodeReport{NodeID: "c1", Boot: 1, Seq: 1}
		report.Allocs = []state.AllocReport{{ID: m.alloc, Status: state.ClientRunning}}
		m.h.must(state.Report{Nodes: []state.NodeReport{report}})
		return api.JobRestartRequest{}
	}
	return map[string]fixture{
		"job.restart":     {id: jobID, unknown: api.CodeNotFound, body: running},
		"rebalance.start": {body: func(*matrix) any { return api.RebalanceRequest{} }},
		"restart.list":    {},
		"restart.read":    {id: paused, unknown: api.CodeNotFound},
		"restart.cancel":  {id: paused, unknown: api.CodeNotFound},
		"restart.resume":  {id: paused, unknown: api.CodeNotFound},
	}
}

func TestInvalidRestartRequests(t *testing.T) {
	j := testJob("web", 1)
	task := j.TaskGroups[0].Tasks[0].Name
	if err := checkRestartRequest(j, &api.JobRestartRequest{Tasks: []string{task}, BatchPercent: 100}); err != nil {
		t.Fatal(err)
	}

	for _, req := range []api.JobRestartRequest{
		{Tasks: []string{"other"}}, {Tasks: []string{task}, Groups: []string{"other"}},
		{Tasks: []string{task}, Reschedule: true}, {BatchSize: -1}, {BatchPercent: 101},
		{BatchSize: 1, BatchPercent: 1}, {Timeout: -1}, {BatchWait: maxRestartWait + 1},
	} {
		if err := checkRestartRequest(j, &req); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%+v: got %v", req, err)
		}
	}
}

func TestRestartsNeedRightsInTheirNamespaces(t *testing.T) {
	nobody := &call{grant: grant{Rights: auth.RightsOf()}}
	operator := &call{grant: grant{Rights: auth.AllRights()}}
	for _, r := range []*state.Restart{
		{Namespace: "shop"}, {Namespace: api.AllNamespaces, Steps: []state.RestartStep{{Namespace: "shop"}}},
	} {
		if nobody.allowsRestart(api.CapReadJob, r) || !operator.allowsRestart(api.CapReadJob, r) {
			t.Errorf("%+v: only the operator may read it", r)
		}
	}
}
