package apiserver

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestEnvChangeLastsOnceReleasesAreRecorded(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.client("s1")
		for _, level := range []int{feature.MinLevel, feature.ReleaseRecords} {
			h.must(state.RaiseLevel{Term: testTerm, Level: level})
			id, isRecorded := fmt.Sprint("web", level), level >= feature.ReleaseRecords
			register := func() *api.JobRegisterResponse {
				resp, err := c.RegisterJob(ctx, &api.JobRegisterRequest{Job: testJob(id, 1)}, api.WriteOptions{})
				if err != nil {
					t.Fatal(err)
				}
				return resp
			}

			register()
			change := api.EnvFileChange{Set: map[string]string{"A": "b"}}
			set, err := c.ChangeEnvFile(ctx, id, change, api.WriteOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if warns := strings.Contains(fmt.Sprint(set.Warnings), "next release replaces"); warns == isRecorded {
				t.Errorf("level %d: got the warnings %q", level, set.Warnings)
			}
			if got, want := register().Changed, !isRecorded; got != want {
				t.Errorf("level %d: the unchanged job file changes the job: got %t, want %t", level, got, want)
			}
		}
	})
}
