package apiserver

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestSortedLists(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		for i := range 25 {
			j := testJob(fmt.Sprintf("job-%d", i), 1)
			j.Priority = 10 * (1 + i%3)
			h.must(state.RegisterJob{Job: j})
		}
		h.place("web", "n1")
		for _, c := range []struct{ path, sort, first, last string }{
			{"/v1/jobs", "ID", "job-0", "web"},
			{"/v1/jobs", "-ID", "web", "job-0"},
			{"/v1/jobs", "Priority,-ID", "job-24", "web"},
			{"/v1/jobs", "-Priority,ID", "web", "job-24"},
			{"/v1/jobs", "Standing,ID", "job-0", "web"},
			{"/v1/jobs", "JobModifyIndex", "job-0", "web"},
			{"/v1/nodes", "Resources.MemoryMB", "n1", "n1"},
			{"/v1/nodes", "-Allocated.MemoryMB,Name", "n1", "n1"},
		} {
			res, data := h.raw("s2:4646", "GET", c.path+"?sort="+url.QueryEscape(c.sort), nil, nil)
			var got []struct{ ID string }
			if err := decodeLenient(data, &got); err != nil || res.StatusCode != 200 || len(got) == 0 {
				t.Errorf("%s by %s: %s, %v: %.300s", c.path, c.sort, res.Status, err, data)
				continue
			}
			if got[0].ID != c.first || got[len(got)-1].ID != c.last {
				t.Errorf("%s by %s: from %s to %s, want %s to %s", c.path, c.sort, got[0].ID, got[len(got)-1].ID,
					c.first, c.last)
			}
			if total := res.Header.Get(api.HeaderTotal); total != fmt.Sprint(len(got)) {
				t.Errorf("%s by %s: total %q of %d", c.path, c.sort, total, len(got))
			}
		}
		client := h.client("c1")
		page, meta, err := client.Jobs(t.Context(), api.QueryOptions{Sort: "-ID", PerPage: 10, Filter: `ID != "web"`})
		if err != nil || len(page) != 10 || meta.Total != 25 || page[0].ID != "job-24" {
			t.Fatalf("first page: %v of %d, %v", ids(page), meta.Total, err)
		}
		h.must(state.StopJob{Namespace: "default", JobID: "job-24", Purge: true}) // shifts all other jobs
		rest, _, err := api.All(t.Context(), client.Jobs,
			api.QueryOptions{Sort: "-ID", PerPage: 10, Filter: `ID != "web"`, NextToken: meta.NextToken})
		if err != nil || len(rest) != 15 || rest[0].ID != "job-14" || rest[14].ID != "job-0" {
			t.Errorf("remaining pages: %v, %v", ids(rest), err)
		}
		page, _, err = client.Jobs(t.Context(), api.QueryOptions{Sort: "ID", PerPage: 2, NextToken: "3"})
		if err != nil || !slices.Equal(ids(page), []string{"job-3", "job-4"}) {
			t.Errorf("after 3: %v, %v", ids(page), err)
		}
		for query, want := range map[string]string{
			"sort=Statu": "did you mean Status?", "sort=Meta": "cannot be sorted by Meta",
			"sort=A,B,C,D,E":           "the limit is 4",
			"sort=JobSummary.Nonsense": "unknown field", "sort=ID.x": "cannot be sorted by ID.x",
			"sort=ID&next_token=x": "or a number of items to skip",
		} {
			res, data := h.raw("s1:4646", "GET", "/v1/jobs?"+query, nil, nil)
			if e := expectError(t, res, data, api.CodeInvalid); !strings.Contains(e.Error(), want) {
				t.Errorf("%s: %q, want %q", query, e.Error(), want)
			}
		}
	})
}

func TestListsAreCompressedOnce(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		for i := range 50 {
			h.must(state.RegisterJob{Job: testJob(fmt.Sprintf("job-%d", i), 1)})
		}
		send := func(agent, tag string) (*http.Response, []byte) {
			t.Helper()
			header := http.Header{"Accept-Encoding": {"br, gzip;q=0.8"}, "If-None-Match": {tag}}
			return h.raw(agent, "GET", "/v1/jobs?sort=ID&per_page=20", header, nil)
		}
		unzip := func(data []byte) []byte {
			t.Helper()
			r, err := gzip.NewReader(bytes.NewReader(data))
			if err != nil {
				t.Fatal(err)
			}
			text, err := io.ReadAll(r)
			if err != nil {
				t.Fatal(err)
			}
			return text
		}
		plain, text := h.raw("s1:4646", "GET", "/v1/jobs?sort=ID&per_page=20", nil, nil)
		first, small := send("s1:4646", "")
		if first.Header.Get("Content-Encoding") != "gzip" || len(small)*5 > len(text) ||
			!bytes.Equal(unzip(small), text) {
			t.Fatalf("%v: %d bytes of %d", first.Header, len(small), len(text))
		}
		for _, agent := range []string{"s1:4646", "c1:4646"} { // also through a forwarding agent
			again, data := send(agent, "")
			for _, name := range []string{"Etag", api.HeaderTotal, api.HeaderNextToken} {
				if want := first.Header.Get(name); again.Header.Get(name) != want || plain.Header.Get(name) != want {
					t.Errorf("%s of %s: %v, %v, %v", name, agent, again.Header, first.Header, plain.Header)
				}
			}
			if !bytes.Equal(data, small) {
				t.Errorf("%s: the response differs", agent)
			}
		}
		if res, _ := send("s1:4646", first.Header.Get("Etag")); res.StatusCode != http.StatusNotModified {
			t.Errorf("with If-None-Match: %s", res.Status)
		}
		h.must(state.RegisterJob{Job: testJob("job-0", 7)})
		if res, data := send("s1:4646", first.Header.Get("Etag")); res.StatusCode != 200 || bytes.Equal(data, small) {
			t.Errorf("after a change: %s", res.Status)
		}
	})
}
