package manifest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/convert/kubernetes"
	"github.com/drover-io/drover/state"
)

func TestOlderLeaderRepeatsNoJob(t *testing.T) {
	seed := func(image string) *state.Job {
		groups := []state.TaskGroup{{Tasks: []state.Task{{Driver: "docker", Config: map[string]any{"image": image}}}}}
		return &state.Job{Namespace: "default", ID: "seed", Type: state.JobTypeBatch, TaskGroups: groups}
	}
	o := applyOptions{converted: &kubernetes.Result{}}
	o.converted.Manifests.Origins = map[string]*state.Origin{"default/seed": {}}

	for _, tc := range []struct {
		image   string
		place   int
		refused bool
	}{{"app:1", 1, true}, {"app:1", 0, false}, {"app:2", 1, false}} {
		plan := state.PlanView{Diff: state.DiffJobs(seed("a"), seed("b")), Groups: []state.GroupPlan{{Place: tc.place}}}
		leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(api.ApplyPlanResponse{Jobs: []api.JobPlanResponse{{PlanView: plan}}})
		}))
		t.Cleanup(leader.Close)
		c, err := api.New(api.Config{Addr: leader.URL})
		if err != nil {
			t.Fatal(err)
		}

		s := &jobSet{stored: map[string]*state.Job{"default/seed": seed("app:1")}}
		s.Jobs = []api.ApplyJob{{Job: seed(tc.image)}}
		if err := o.checkRepeats(t.Context(), c, s); (err != nil) != tc.refused {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}
