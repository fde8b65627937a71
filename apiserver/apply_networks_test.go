package apiserver

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/state"
)

func TestOnlyAConfirmedApplyClosesAProject(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		job := testJob("shop", 1)
		job.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkBridge}}
		job.TaskGroups[0].Services = []state.Service{{
			Name: "db", Provider: "nomad", Meta: map[string]string{state.MetaNetworkPrefix + "back": "db"},
		}}
		h.must(state.RaiseLevel{Term: testTerm, Level: 7})
		h.must(state.RegisterJob{Job: job})
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})

		for _, confirmed := range []bool{false, true} {
			req := &api.ApplyRequest{
				Jobs:  []api.ApplyJob{{Job: job, JobModifyIndex: h.current().Job("default", "shop").JobModifyIndex}},
				Allow: api.Allow{ClosedNetworks: confirmed},
			}
			got, err := h.client("s1").ApplyJobs(t.Context(), req, api.WriteOptions{})
			if err != nil {
				t.Fatal(err)
			}

			closed := h.current().Job("default", "shop").NetworksClosed
			if closed != confirmed || (len(got.Plan.OpenProjects) == 0) != confirmed {
				t.Errorf("confirmed %t: closed %t, open projects %v", confirmed, closed, got.Plan.OpenProjects)
			}
		}
	})
}

func TestGitCannotCloseAProject(t *testing.T) {
	c := &call{caller: Caller{source: &stacksource.Access{}}}
	if err := c.checkMayClose(api.Allow{ClosedNetworks: true}); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("got %v", err)
	}
}
