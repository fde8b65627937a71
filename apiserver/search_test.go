package apiserver

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestSearch(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		for i := range 30 {
			h.must(state.RegisterJob{Job: testJob(fmt.Sprintf("many-%02d", i), 1)})
		}
		elsewhere := testJob("many-elsewhere", 1)
		elsewhere.Namespace = "elsewhere"
		h.must(state.RegisterJob{Job: elsewhere})
		a := h.place("web", "n1")
		for _, at := range []string{"s1", "s2", "c1"} {
			c := h.client(at)
			res, err := c.Search(t.Context(), api.SearchRequest{Prefix: a.ID[:6]}, "")
			if err != nil || len(res.Matches) != 5 ||
				cmp.Diff(res.Matches[api.ContextAllocs], []string{a.ID}) != "" || res.Truncations[api.ContextAllocs] {
				t.Errorf("at %s: an allocation: %+v, %v", at, res, err)
			}
		}
		c := h.client("s1")
		res, err := c.Search(t.Context(), api.SearchRequest{Prefix: "many", Context: api.ContextJobs}, "")
		if err != nil || len(res.Matches) != 1 || len(res.Matches[api.ContextJobs]) != maxMatches ||
			!res.Truncations[api.ContextJobs] {
			t.Errorf("many jobs: %d, truncated %v, %v", len(res.Matches[api.ContextJobs]), res.Truncations, err)
		}
		res, err = c.Search(t.Context(), api.SearchRequest{Prefix: "many-e"}, "*")
		if err != nil || cmp.Diff(res.Matches[api.ContextJobs], []string{"many-elsewhere"}) != "" {
			t.Errorf("of another namespace: %+v, %v", res, err)
		}
		if res, err = c.Search(t.Context(), api.SearchRequest{Prefix: "many-e"}, ""); err != nil ||
			len(res.Matches[api.ContextJobs]) != 0 {
			t.Errorf("of the default namespace: %+v, %v", res, err)
		}
		fuzzy, err := c.SearchFuzzy(t.Context(), api.FuzzySearchRequest{Text: "WEB"}, "")
		if err != nil {
			t.Fatal(err)
		}
		want := map[string][]api.FuzzyMatch{
			api.ContextJobs:   {{ID: "web", Scope: []string{"default"}}},
			api.ContextAllocs: {{ID: "web.web[0]", Scope: []string{"default", a.ID}}},
			api.ContextNodes:  {}, api.ContextTasks: {}, api.ContextImages: {}, api.ContextCommands: {},
		}
		want[api.ContextGroups] = fuzzy.Matches[api.ContextGroups] // one per job
		if diff := cmp.Diff(want, fuzzy.Matches); diff != "" || len(fuzzy.Matches[api.ContextGroups]) != maxMatches ||
			!fuzzy.Truncations[api.ContextGroups] {
			t.Errorf("fuzzy, groups truncated %v:\n%s", fuzzy.Truncations, diff)
		}
		fuzzy, err = c.SearchFuzzy(t.Context(), api.FuzzySearchRequest{Text: "bin/tr", Context: api.ContextCommands},
			"elsewhere")
		if err != nil || cmp.Diff(fuzzy.Matches[api.ContextCommands], []api.FuzzyMatch{{ID: "/bin/true",
			Scope: []string{"elsewhere", "many-elsewhere", "web", "server"}}}) != "" {
			t.Errorf("task commands: %+v, %v", fuzzy, err)
		}
		_, err = c.SearchFuzzy(t.Context(), api.FuzzySearchRequest{Text: "w"}, "")
		wantCode(t, err, api.CodeInvalid)
		_, err = c.SearchFuzzy(t.Context(), api.FuzzySearchRequest{Text: "web", Context: api.ContextNodePools}, "")
		wantCode(t, err, api.CodeInvalid)
		_, err = c.Search(t.Context(), api.SearchRequest{Prefix: strings.Repeat("x", maxSearch+1)}, "")
		wantCode(t, err, api.CodeInvalid)
		_, err = c.Search(t.Context(), api.SearchRequest{Context: "job"}, "")
		if e := wantCode(t, err, api.CodeInvalid); !strings.Contains(e.Next, "did you mean jobs?") {
			t.Errorf("a misspelt context: next is %q", e.Next)
		}
	})
}

func TestFuzzyOrder(t *testing.T) {
	b := bestMatches{text: "web"}
	for i := range 10 * maxMatches {
		b.add(api.FuzzyMatch{ID: fmt.Sprintf("my-web-%03d", i)})
	}
	b.add(api.FuzzyMatch{ID: "Web"})
	b.add(api.FuzzyMatch{ID: "website"})
	b.add(api.FuzzyMatch{ID: "other"})
	list, truncated := b.list()
	if len(list) != maxMatches || !truncated || list[0].ID != "Web" || list[1].ID != "website" ||
		list[2].ID != "my-web-000" {
		t.Errorf("got %d, more %v: %+v", len(list), truncated, list[:3])
	}
}

func TestStatuses(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		a := h.place("web", "n1")
		res, data := h.raw("c1:4646", "GET", "/v1/jobs/statuses?filter=ID+%3D%3D+%22web%22", nil, nil)
		var list []api.JobStatusItem
		if err := decodeStrict(data, &list); err != nil || len(list) != 1 || list[0].GroupCountSum != 1 ||
			len(list[0].Allocs) != 1 || list[0].Allocs[0].ID != a.ID {
			t.Errorf("%s: %+v, %v", res.Status, list, err)
		}
	})
}
