package nomad

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestRouteMatching checks that the most specific path wins and that IDs may contain slashes.
func TestRouteMatching(t *testing.T) {
	all := sortedRoutes()
	for path, want := range map[string]string{
		"/v1/node/pools": "node-pool.list", "/v1/node/n1": "node.read", "/v1/node/pool/gpu": "node-pool.read",
		"/v1/node/n1/allocations": "node.allocations", "/v1/job/a%2Fb/summary": "job.summary",
		"/v1/job/a%2Fb": "job.read", "/v1/job/a/b": "job.read", "/v1/job/a/b/versions": "job.versions",
		"/v1/job/": "", "/v1/node/a/b": "", "/v1/nodes": "node.list", "/v1/nodes/": "",
		"/v1/var/a/b": "variable.read",
	} {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		got := ""
		for i := range all {
			if all[i].matches(r.Method, r.URL.EscapedPath()) {
				got = all[i].Name
				break
			}
		}
		if got != want {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
	for name := range translations() {
		if !strings.Contains(routeNames(), name+" ") {
			t.Errorf("route %s does not exist", name)
		}
	}
}

func routeNames() string {
	names := ""
	for _, r := range api.Routes() {
		names += r.Name + " "
	}
	return names
}

// TestResponses checks that errors become plain text, that HEAD responses omit the length of the untranslated body, and
// that routes without a translation are passed through.
func TestResponses(t *testing.T) {
	h := Layer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("region"):
			t.Errorf("%s still has the default region", r.URL)
		case r.URL.Path == "/v1/job/none":
			w.Header().Set(api.HeaderError, api.CodeNotFound)
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"Code": "not_found", "Message": "job not found", "Next": "list them"}`)
		case r.URL.Path == "/v1/job/web":
			w.Header().Set("Content-Length", "12")
			w.WriteHeader(http.StatusOK)
			if r.Method == http.MethodGet {
				_, _ = io.WriteString(w, `{"ID":"web"}`)
			}
		case r.URL.Path == "/v1/job/strange":
			_, _ = io.WriteString(w, `[]`)
		default:
			w.WriteHeader(http.StatusServiceUnavailable) // as agent.health does
			_, _ = io.WriteString(w, `{"server": {"ok": false}}`)
		}
	}))
	r := httptest.NewRequest(http.MethodGet, "/v1/job/web", nil)
	w := httptest.NewRecorder()
	r.Header.Set(api.HeaderClient, "go")
	h.ServeHTTP(w, r)
	if w.Body.String() != `{"ID":"web"}` {
		t.Errorf("Drover's own client got %s", w.Body)
	}
	for _, c := range []struct {
		method, path string
		status       int
		body, length string
	}{
		{"GET", "/v1/job/none?region=global", 404, "job not found; list them", "24"},
		{"GET", "/v1/job/strange", 500, "translate the response", ""},
		{"HEAD", "/v1/job/web", 200, "", ""},
		{"GET", "/v1/job/web", 200, `"ParentID":""`, ""},
		{"GET", "/v1/agent/health", 503, `{"server": {"ok": false}}`, ""},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(c.method, c.path, nil))
		if got := w.Header().Get("Content-Length"); w.Code != c.status || !strings.Contains(w.Body.String(), c.body) ||
			c.length != "" && got != c.length || c.method == "HEAD" && got != "" {
			t.Errorf("%s %s: %d %q with length %q", c.method, c.path, w.Code, w.Body, got)
		}
	}
}

// TestDeploymentOnLaggingServer checks that a stale read finds a deployment that only the leader has applied, and that
// it needs no leader otherwise.
func TestDeploymentOnLaggingServer(t *testing.T) {
	h := Layer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, stale := strings.TrimPrefix(r.URL.Path, "/v1/deployment/"), r.URL.Query().Has("stale")
		switch {
		case id == "old" && stale:
			w.Header().Set("X-Nomad-Index", "7")
		case id == "new" && !stale:
			w.Header().Set("X-Nomad-Index", "8")
		default:
			w.Header().Set(api.HeaderError, api.CodeNotFound)
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"Code": "not_found", "Message": "deployment not found"}`)
			return
		}
		_, _ = io.WriteString(w, `{"Status": "running"}`)
	}))
	for _, c := range []struct {
		id          string
		status      int
		body, index string
	}{
		{"old", 200, `"Status":"running"`, "7"},
		{"new", 200, `"Status":"running"`, "8"},
		{"none", 404, "deployment not found", ""},
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/deployment/"+c.id+"?stale=&wait=2000ms", nil))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.body) ||
			w.Header().Get("X-Nomad-Index") != c.index ||
			(w.Header().Get(api.HeaderError) == "") != (c.status == http.StatusOK) {
			t.Errorf("%s: %d %q with headers %v", c.id, w.Code, w.Body, w.Header())
		}
	}
}

// TestUnsupportedEndpoints checks that an explanation is returned only for endpoints that exist in Nomad.
func TestUnsupportedEndpoints(t *testing.T) {
	for _, c := range []struct{ path, code, want string }{
		{"/v1/evaluations", api.CodeMethod, "deleting evaluations"},
		{"/v1/job/web/services", api.CodeNotFound, "listing services"}, // parsed as the job web/services
		{"/v1/job/services", api.CodeNotFound, ""},
		{"/v1/job/team%2Fservices", api.CodeNotFound, ""},
		{"/v1/job/web/deployment", api.CodeNoLeader, ""},
		{"/v1/system/gc", api.CodeNoLeader, ""},
		{"/v1/strange", api.CodeNoRoute, "/v1/strange"},
	} {
		if got := unsupportedReason(c.path, c.code); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s, %s: got %q, want %q", c.path, c.code, got, c.want)
		}
	}
}

// TestDiffs checks that changed fields are listed under their groups, whose names may contain dots.
func TestDiffs(t *testing.T) {
	got := diffOf("web", []state.DiffLine{
		{Path: "priority", Old: "50", New: "60"},
		{Path: "group.a.b", New: "present"},
		{Path: "group.a.b.count", New: "2"},
		{Path: "group.a.count", Old: "1"},
		{Path: "group.gone.count", Old: "1"},
	}, []string{"a", "a.b"})
	want := jobDiff{
		Type: diffEdited, ID: "web",
		Fields: []fieldDiff{{diffEdited, "priority", "50", "60"}, {diffDeleted, "group.gone.count", "1", ""}},
		TaskGroups: []groupDiff{
			{Type: diffAdded, Name: "a.b", Fields: []fieldDiff{{diffAdded, "count", "", "2"}}},
			{Type: diffEdited, Name: "a", Fields: []fieldDiff{{diffDeleted, "count", "1", ""}}},
		},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if none := diffOf("web", nil, nil); none.Type != diffNone {
		t.Errorf("no change is %q", none.Type)
	}
}

// TestEventPassthrough checks that heartbeats, gaps and errors are passed through unchanged.
func TestEventPassthrough(t *testing.T) {
	for _, line := range []string{`{}`, `{"Index":9,"Gap":{"From":1,"To":9,"Reason":"old"}}`,
		`{"Error":{"Code":"too_slow","Message":"x"}}`} {
		got, err := translator(eventsOf).json([]byte(line))
		if err != nil || string(got) != line {
			t.Errorf("%s became %s, %v", line, got, err)
		}
	}
	line := `{"Index":9,"Events":[{"Topic":"Job","Payload":{"Job":{"ID":"web"}}}]}`
	got, err := translator(eventsOf).json([]byte(line))
	var out events
	if err != nil || json.Unmarshal(got, &out) != nil ||
		!strings.Contains(string(out.Events[0].Payload["Job"]), "ParentID") {
		t.Errorf("%s became %s, %v", line, got, err)
	}
}

// TestListsAreComplete checks that pages are joined, unless the client pages itself.
func TestListsAreComplete(t *testing.T) {
	h := Layer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		pages := map[string][2]string{"": {"[1,2]\n", "a"}, "a": {"[]\n", "b"}, "b": {"[3]\n", ""}}
		page := pages[r.URL.Query().Get("next_token")]
		w.Header().Set(api.HeaderNextToken, page[1])
		_, _ = io.WriteString(w, page[0])
	}))
	for path, want := range map[string]string{"/v1/vars": "[1,2,3] ", "/v1/vars?per_page=2": "[1,2] a"} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if got := strings.TrimSpace(w.Body.String()) + " " + w.Header().Get(api.HeaderNextToken); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

func TestEncodeRequest(t *testing.T) {
	const text = `{"job": {"ID": "<a>", "New": 0}, "Unset": "", "Set": 1, "Submission": {"Source": "s", "New": null}}`
	const want = `{"Set":1,"Submission":{"Source":"s"},"job":{"ID":"\u003ca\u003e","New":0}}`
	fields := objectOf([]byte(text))
	for _, body := range []any{fields, json.RawMessage(text)} {
		got, err := encodeRequest(body, reflect.TypeFor[api.JobRegisterRequest]())
		if err != nil || string(got) != want {
			t.Errorf("%T: got %s, %v; want %s", body, got, err, want)
		}
	}
	if fields["Unset"] == nil {
		t.Error("the caller's object was modified")
	}
}
