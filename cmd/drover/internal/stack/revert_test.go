package stack

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestRevertSkipsFailedReleases(t *testing.T) {
	t.Parallel()
	const good, failed, none = state.RolloutSuccessful, state.RolloutFailed, -1
	for name, tc := range map[string]struct {
		statuses  []string // newest first
		isRelease bool
		want      int
	}{
		"after a retry":    {[]string{good, failed, good}, true, 0},
		"after a failure":  {[]string{failed, good, good}, true, 1},
		"no earlier one":   {[]string{good, failed}, true, none},
		"without x-drover": {[]string{good, failed, good}, false, 1},
	} {
		var history api.JobVersionsResponse
		stack := &api.StackView{Jobs: []api.JobListItem{{ID: "shop", Type: state.JobTypeService}}}
		for i, status := range tc.statuses {
			n := uint64(len(tc.statuses) - 1 - i)
			stack.Versions = append(stack.Versions, state.StackVersion{
				Version: n, Jobs: []state.StackJob{{ID: "shop", Version: n}},
			})
			history.Versions = append(history.Versions, &state.Job{
				ID: "shop", Type: state.JobTypeService, Version: n, Rollout: &state.Rollout{Status: status},
			})
		}

		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var response any = history
			if r.URL.Path == "/v1/job/shop" {
				response = api.JobView{Job: history.Versions[0], Release: &state.Release{Extended: tc.isRelease}}
			}
			w.Header().Set("Content-Type", "application/json")
			if err := json.NewEncoder(w).Encode(response); err != nil {
				t.Error(err)
			}
		}))
		t.Cleanup(server.Close)
		c, err := api.New(api.Config{Addr: server.URL})
		if err != nil {
			t.Fatal(err)
		}

		got := none
		if version, err := previousVersion(t.Context(), c, stack); err == nil {
			got = int(*version)
		}
		if got != tc.want {
			t.Errorf("%s: got version %d, want %d", name, got, tc.want)
		}
	}
}
