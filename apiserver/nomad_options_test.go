package apiserver

import (
	"net/http"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestNomadOptions checks that Nomad-only parameters and fields are ignored where that is harmless, and rejected where
// ignoring them would change the result.
func TestNomadOptions(t *testing.T) {
	const every = `"Region": "global", "Namespace": "", "SecretID": "x"`
	runCluster(t, func(t *testing.T, h *testCluster) {
		a := h.place("web", "c1")
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		restart := "/v1/client/allocation/" + a.ID + "/restart"
		for _, c := range []struct{ path, body, refused string }{
			{"/v1/job/web/scale", `{"Count": 2, "Target": {"Job": "web", "Group": "web"}, "Message": "m", ` +
				`"Meta": null, "Error": false, "PolicyOverride": false, "JobModifyIndex": 0, ` + every + `}`, ""},
			{"/v1/job/web/scale", `{"Count": 2, "Target": {"Job": "api"}}`, `job "web" in the path does not match`},
			{"/v1/job/web/scale", `{"Count": 2, "JobModifyIndex": 1}`, "not 1"},
			{"/v1/job/web/scale", `{"Count": 2, "Error": true}`, "Error: failed scaling attempts are not recorded"},
			{"/v1/job/web/scale", `{"Count": 2, "Region": "mars"}`, `not "mars"`},
			{"/v1/job/web/scale?namespace=default", `{"Count": 2, "Namespace": "shop"}`, `does not match "shop" in the request body`},
			{"/v1/job/web/scale?wait=10s&stale&idempotency_token=again", `{"Count": 3}`, ""},
			{"/v1/job/web/scale?idempotency_token=again", `{"Count": 1}`, ""}, // returns the first response
			{restart + "?stale", `{"TaskName": "", "AllTasks": true}`, ""},
			{"/v1/search", `{"Prefix": "w", "Context": "jobs", "PerPage": 0, "Params": null, "WaitIndex": 0}`, ""},
			{"/v1/search", `{"Prefix": "w", "Filter": "ID == 1"}`, "Filter: not supported in a search"},
			{"/v1/operator/scheduler/configuration", `{"SchedulerAlgorithm": "spread", "PauseEvalBroker": false, ` +
				`"PreemptionConfig": {"BatchSchedulerEnabled": true}}`, ""},
			{"/v1/operator/scheduler/configuration", `{"PauseEvalBroker": true}`, "the scheduler cannot be paused"},
		} {
			res, data := h.raw("s1:4646", http.MethodPut, c.path, nil, []byte(c.body))
			if c.refused == "" && res.StatusCode != http.StatusOK {
				t.Errorf("%s %s: %s %s", c.path, c.body, res.Status, data)
			}
			if c.refused != "" && !strings.Contains(errorIn(t, res, data).Message, c.refused) {
				t.Errorf("%s %s: %s, want %s", c.path, c.body, data, c.refused)
			}
		}
		if j := h.agents["s1"].store.Snapshot().Job("default", "web"); j.TaskGroups[0].Count != 3 {
			t.Errorf("a write with a reused idempotency token was applied: the count is %d, want 3",
				j.TaskGroups[0].Count)
		}
		for path, ok := range map[string]bool{
			"/v1/jobs?meta=true": true, "/v1/job/web/allocations?all=false": true,
			"/v1/job/web/versions?diffs=false": true,
			"/v1/job/web/versions?diff_tag=v1": false, "/v1/jobs?task_states=true": false,
		} {
			if res, data := h.raw("s1:4646", http.MethodGet, path, nil, nil); (res.StatusCode == http.StatusOK) != ok {
				t.Errorf("%s: %s %s", path, res.Status, data)
			}
		}
	})
}

// TestPreserveResources checks that registering a job again can keep its tasks' resources.
func TestPreserveResources(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		c := h.client("s1")
		job := testJob("web", 1)
		job.TaskGroups[0].Tasks[0].Resources.MemoryMB = 64
		for _, preserve := range []bool{false, true} {
			req := &api.JobRegisterRequest{Job: job, PreserveResources: preserve}
			if _, err := c.RegisterJob(t.Context(), req, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			job = testJob("web", 5)
			job.TaskGroups[0].Tasks[0].Resources.MemoryMB = 99
		}
		got := h.agents["s1"].store.Snapshot().Job("default", "web").TaskGroups[0]
		if got.Count != 5 || got.Tasks[0].Resources.MemoryMB != 64 {
			t.Errorf("count %d with %d MiB, want 5 with 64", got.Count, got.Tasks[0].Resources.MemoryMB)
		}
	})
}
