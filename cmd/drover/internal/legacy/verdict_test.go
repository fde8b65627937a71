package legacy

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/health/verdict"
	"github.com/drover-io/drover/state"
)

func TestDeploymentVerdict(t *testing.T) {
	ready := map[string]api.DeploymentGroup{"a": {DesiredCanaries: 1, Ready: true}}
	partly := map[string]api.DeploymentGroup{"a": ready["a"], "b": {DesiredCanaries: 1}}

	for want, d := range map[state.VerdictCode]api.DeploymentView{
		state.VerdictInProgress:        {Status: state.RolloutRunning, TaskGroups: partly},
		state.VerdictAwaitingPromotion: {Status: state.RolloutRunning, TaskGroups: ready},
		state.VerdictFailed:            {Status: state.RolloutFailed},
		state.VerdictRecovered:         {Status: state.RolloutFailed, Recovered: true},
	} {
		if got := DeploymentVerdict(&d).Code; got != want {
			t.Errorf("%+v: got %s, want %s", d, got, want)
		}
	}
}

func allocs(group, desired, client string) []api.AllocListItem {
	return []api.AllocListItem{{ID: "a", TaskGroup: group, DesiredStatus: desired, ClientStatus: client}}
}

func TestVerdictReadsWhatTheListsOmit(t *testing.T) {
	const run, running = state.DesiredRun, state.ClientRunning
	failed := allocs("g", run, state.ClientFailed)
	attempts := func(used int) api.AllocView {
		a := &state.Alloc{
			ID: "a", AllocGroup: &state.AllocGroup{JobID: "j", TaskGroup: "g"},
			AllocNode: &state.AllocNode{NodeID: "n"},
		}
		a.RescheduleEvents = make([]state.RescheduleEvent, used)
		return api.AllocView{Alloc: a}
	}
	targets := func(n int) state.Explanation {
		return state.Explanation{Groups: []state.GroupExplanation{{TaskGroup: "g", Wanted: n}}}
	}

	for name, c := range map[string]struct {
		jobType  string
		unplaced int
		allocs   []api.AllocListItem
		response any // to the only further request
		want     state.VerdictCode
	}{
		"runs on every node": {"system", 0, allocs("g", run, running), targets(1), state.VerdictSucceeded},
		"a node is left":     {"system", 0, allocs("g", run, running), targets(2), state.VerdictInProgress},
		"an attempt is left": {"batch", 0, failed, attempts(0), state.VerdictInProgress},
		"no attempt is left": {"batch", 0, failed, attempts(1), state.VerdictAllocsFailed},
		"a removed group keeps running": {
			"service", 1, allocs("old", run, running), allocs("old", run, running), state.VerdictUnplaced,
		},
		"a removed group has stopped since": {
			"service", 1, allocs("old", run, running), allocs("old", state.DesiredStop, state.ClientComplete),
			state.VerdictInProgress,
		},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				_ = json.NewEncoder(w).Encode(c.response)
			}))
			defer server.Close()
			client, err := api.New(api.Config{Addr: server.URL})
			if err != nil {
				t.Fatal(err)
			}

			policy := state.ReschedulePolicy{Attempts: 1, Interval: time.Hour}
			view := &api.JobView{Job: &state.Job{
				ID: "j", Type: c.jobType, Blocked: &state.Blocked{Groups: map[string]int{"g": c.unplaced}},
				TaskGroups: []state.TaskGroup{{Name: "g", Count: 1, ReschedulePolicy: policy}},
			}}
			j, err := ReadJob(t.Context(), client, view, c.allocs)
			if err != nil {
				t.Fatal(err)
			}

			if got := j.Verdict(t.Context(), nil, verdict.Query{Goal: verdict.Deployed}); got.Code != c.want {
				t.Errorf("got %s (%s), want %s", got.Code, got.Reason, c.want)
			}
		})
	}
}
