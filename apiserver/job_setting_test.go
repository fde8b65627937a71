package apiserver

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// A new version would run the job again.
func TestSettingOfBatchJobIsRefused(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		j := testJob("import", 1)
		j.Type = state.JobTypeBatch
		index := h.must(state.RegisterJob{Job: j}).(state.RegisterJobResult).JobModifyIndex

		body, _ := json.Marshal(deploy.SettingChange{Group: "web", AddHost: "web.test", JobModifyIndex: index})
		res, data := h.raw("s1:4646", http.MethodPut, "/v1/jobs/setting/import", nil, body)
		expectError(t, res, data, api.CodeConflict)
		if got := h.current().Job("default", "import").JobModifyIndex; got != index {
			t.Error("the job has a new version")
		}
	})
}
