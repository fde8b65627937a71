package apiserver

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func (fixtureSets) VersionTags() map[string]fixture {
	return map[string]fixture{
		"job.tag": {id: jobID, unknown: api.CodeNotFound, query: "tag=stable",
			body: func(*matrix) any { return api.TagRequest{Description: "good"} }},
		"job.untag": {id: func(m *matrix) string {
			m.h.must(state.TagVersion{Namespace: "default", JobID: "web", Name: "old"})
			return "web"
		}, unknown: api.CodeNotFound, query: "tag=old"},
	}
}

// TestVersionDiffBase checks that each version is compared with its predecessor, or with the version that the request
// selects.
func TestVersionDiffBase(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		for count := range 3 {
			h.must(state.RegisterJob{Job: testJob("web", count+1)})
		}
		h.must(state.TagVersion{Namespace: "default", JobID: "web", JobVersion: 1, Name: "stable"})
		read := func(query string) (api.JobVersionsResponse, string) {
			res, data := h.raw("s1:4646", "GET", "/v1/job/web/versions"+query, nil, nil)
			var out api.JobVersionsResponse
			if res.StatusCode == http.StatusOK && json.Unmarshal(data, &out) != nil {
				t.Fatalf("%s: %s", query, data)
			}
			return out, res.Header.Get(api.HeaderError)
		}
		for query, old := range map[string]string{"?diff_tag=stable": "2", "?diff_version=0": "1", "": "2"} {
			if out, _ := read(query); len(out.Diffs) == 0 || len(out.Diffs[0]) != 1 || out.Diffs[0][0].Old != old {
				t.Errorf("versions%s: %+v", query, out.Diffs)
			}
		}
		for query, want := range map[string]string{"?diff_tag=none": api.CodeNotFound,
			"?diff_version=9": api.CodeNotFound, "?diff_version=stable": api.CodeInvalid} {
			if _, code := read(query); code != want {
				t.Errorf("versions%s: %q, want %q", query, code, want)
			}
		}
	})
}
