package apiserver

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// matrixCase is a test that runs against every route.
type matrixCase struct {
	name string
	// except returns why a route is skipped, or "" to test it.
	except func(r *api.Route, fx fixture) string
	// A harmless case changes nothing, so all routes share one cluster.
	harmless bool
	run      func(t *testing.T, m *matrix, r *api.Route, fx fixture)
}

// matrixCases returns the columns of the matrix. The routes are its rows.
func matrixCases() []matrixCase {
	always := func(*api.Route, fixture) string { return "" }
	return []matrixCase{
		{"success", always, false, successAt("s1")},
		{"forwarded from a follower", always, false, successAt("s2")},
		{"forwarded from a worker", exceptServerOnly, false, successAt("c1")},
		{"bad input", always, true, badInput},
		{"too large", always, true, tooLarge},
		{"unknown ID", func(r *api.Route, fx fixture) string {
			if !strings.Contains(r.Path, "{id}") {
				return "the path has no ID"
			}
			return fx.anyID
		}, true, unknownID},
		{"wrong method", always, true, wrongMethod},
		{"user on an agent route", func(r *api.Route, _ fixture) string {
			if !r.Capability.OfAgents() {
				return "it is a user route"
			}
			return ""
		}, true, userOnAgentRoute},
	}
}

// TestMatrix runs every case against every route. A route that is added without a fixture fails here by name.
func TestMatrix(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	for _, c := range matrixCases() {
		t.Run(strings.ReplaceAll(c.name, " ", "-"), func(t *testing.T) {
			run := runMatrix
			if c.harmless {
				run = runInSharedCluster
			}
			run(t, func(t *testing.T, m *matrix, r *api.Route, fx fixture) {
				if reason := c.except(r, fx); reason != "" {
					return
				}
				c.run(t, m, r, fx)
			})
		})
	}
}

func runMatrix(t *testing.T, f func(t *testing.T, m *matrix, r *api.Route, fx fixture)) {
	t.Helper()
	all := fixtures()
	for _, r := range api.Routes() {
		fx, ok := all[r.Name]
		if !ok && (strings.Contains(r.Path, "{id}") || r.Request != nil) {
			t.Errorf("route %s (%s %s) has no fixture: add one to the fixtures of its resource", r.Name, r.Method,
				r.Path)
			continue
		}
		t.Run(r.Name, func(t *testing.T) {
			runCluster(t, func(t *testing.T, h *testCluster) { f(t, newMatrix(h), &r, fx) })
		})
	}
}

// runInSharedCluster is like runMatrix, with one cluster for all routes.
func runInSharedCluster(t *testing.T, f func(t *testing.T, m *matrix, r *api.Route, fx fixture)) {
	t.Helper()
	all := fixtures()
	runCluster(t, func(t *testing.T, h *testCluster) {
		m := newMatrix(h)
		for _, r := range api.Routes() {
			failed := t.Failed()
			f(t, m, &r, all[r.Name])
			if t.Failed() && !failed {
				t.Fatalf("failed at route %s", r.Name)
			}
		}
	})
}

// newMatrix populates a cluster with the objects that the fixtures refer to.
func newMatrix(h *testCluster) *matrix {
	h.t.Helper()
	m := &matrix{h: h}
	h.deadMember = true
	h.must(state.RegisterNode{Node: testNode("n1")})
	h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	h.must(state.UpsertNodePool{Pool: &state.NodePool{Name: "gpu"}})
	h.must(state.PutTraefikConfig{Config: state.TraefikConfig{Name: "a.yml"}})
	m.alloc = h.place("web", "c1").ID
	h.importTestImage()
	var b bytes.Buffer
	if err := h.agents["s1"].store.Snapshot().Save(&b); err != nil {
		h.t.Fatal(err)
	}
	m.snap = b.Bytes()
	return m
}

func exceptServerOnly(r *api.Route, _ fixture) string {
	if serverOnly(r) {
		return "served only by servers"
	}
	return ""
}

func successAt(at string) func(t *testing.T, m *matrix, r *api.Route, fx fixture) {
	return func(t *testing.T, m *matrix, r *api.Route, fx fixture) {
		if fx.success != nil {
			fx.success(t, m, r, port(r, at))
			return
		}
		path, body, header := m.request(r, fx)
		res, data := m.h.raw(port(r, at), r.Method, path, header, body)
		if res.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %s: %s", r.Method, path, res.Status, data)
		}
		checkResponse(t, r, res, data)
		if got, want := res.Header.Get(api.HeaderAgent), servingAgent(r, at); got != want {
			t.Errorf("served by %q, want %q", got, want)
		}
		if r.Write && r.Where == api.AtLeader && !r.Capability.OfAgents() {
			if res.Header.Get(api.HeaderRequestID) == "" {
				t.Error("the response to a write has no request ID")
			}
		}
		if r.Method == http.MethodGet && !r.Stream {
			m.head(t, r, at, path, header, res, data)
		}
	}
}

// checkResponse checks a response's content type and Go type against the route table, and its body against the OpenAPI
// schema.
func checkResponse(t *testing.T, r *api.Route, res *http.Response, data []byte) {
	t.Helper()
	media, _, _ := strings.Cut(res.Header.Get("Content-Type"), ";")
	if !slices.Contains(r.Media, media) {
		t.Errorf("content type is %q, want one of %q", media, r.Media)
	}
	if r.Response == nil || media != "application/json" && media != api.MediaLines {
		return
	}
	for item := range bytes.Lines(data) {
		if media != api.MediaLines {
			item = data
		}
		v := reflect.New(r.Response)
		dec := json.NewDecoder(bytes.NewReader(item))
		dec.DisallowUnknownFields()
		if err := dec.Decode(v.Interface()); err != nil {
			t.Errorf("the response is not a %s: %v: %s", r.Response, err, item)
		}
		if err := validateResponse(r, media, item); err != nil {
			t.Errorf("the response does not match the OpenAPI document: %v: %s", err, item)
		}
		if media != api.MediaLines {
			return
		}
	}
}

// head checks a HEAD request and a conditional GET.
func (m *matrix) head(t *testing.T, r *api.Route, at, path string, header http.Header, res *http.Response,
	data []byte) {
	t.Helper()
	head, nothing := m.h.raw(port(r, at), http.MethodHead, path, header, nil)
	if head.StatusCode != http.StatusOK || len(nothing) != 0 {
		t.Errorf("HEAD: %s with %d bytes", head.Status, len(nothing))
	}
	etag := res.Header.Get("Etag")
	if etag == "" {
		t.Error("the response has no ETag")
	}
	header.Set("If-None-Match", etag)
	again, body := m.h.raw(port(r, at), http.MethodGet, path, header, nil)
	switch {
	case again.StatusCode == http.StatusNotModified && len(body) == 0:
	case again.StatusCode == http.StatusOK && !bytes.Equal(body, data): // the response changes over time
	default:
		t.Errorf("If-None-Match %s: %s with %d bytes, want 304", etag, again.Status, len(body))
	}
}

func unknownID(t *testing.T, m *matrix, r *api.Route, fx fixture) {
	if fx.unknown == "" {
		t.Fatal("the fixture must set either the error code for an unknown ID (unknown) or why any ID is accepted " +
			"(anyID)")
	}
	fx.id = func(*matrix) string { return "no-such-thing" }
	for _, at := range []string{"s1", "s2", "c1"} {
		path, body, header := m.request(r, fx)
		res, data := m.h.raw(port(r, at), r.Method, path, header, body)
		expectError(t, res, data, fx.unknown)
	}
}

// withParam appends a query parameter to a path that may already have some.
func withParam(path, param string) string {
	if strings.Contains(path, "?") {
		return path + "&" + param
	}
	return path + "?" + param
}

func badInput(t *testing.T, m *matrix, r *api.Route, fx fixture) {
	at := port(r, "s1")
	path, body, header := m.request(r, fx)
	res, data := m.h.raw(at, r.Method, withParam(path, "prety=1"), header, body)
	if e := expectError(t, res, data, api.CodeInvalid); !strings.Contains(e.Next, "pretty") {
		t.Errorf("a misspelled parameter: next is %q, want a suggestion", e.Next)
	}
	wrong := map[string][]string{"pretty=perhaps": nil, "region=elsewhere": nil, "%zz": nil}
	if r.Blocking {
		wrong["index=x"], wrong["wait=soon"] = nil, nil
	}
	if r.Stale && r.Where == api.AtLeader && !r.Write {
		wrong["stale&consistent"] = nil
	}
	if r.List {
		for _, param := range []string{
			"per_page=-1", "next_token=%25zz", "reverse=x", "filter=Nme+is+empty", "filter=(",
		} {
			wrong[param] = nil
		}
	}
	for param := range wrong {
		res, data = m.h.raw(at, r.Method, withParam(path, param), header, body)
		expectError(t, res, data, api.CodeInvalid)
	}
	if r.Request != nil {
		m.badBodies(t, r, at, path, header)
	}
}

func (m *matrix) badBodies(t *testing.T, r *api.Route, at, path string, header http.Header) {
	t.Helper()
	for _, bad := range []string{"{", `{"a":`, "[]", `"x"`, "{} {}", "\x00", `{"Job":` + strings.Repeat("[", 100)} {
		res, data := m.h.raw(at, r.Method, path, header, []byte(bad))
		if e := errorIn(t, res, data); e.Code != api.CodeInvalid && e.Code != api.CodeTooLarge {
			t.Errorf("body %q: %+v", bad, e)
		}
	}
	if !r.Capability.OfAgents() {
		name := listing.FieldNames(r.Request)[0]
		res, data := m.h.raw(at, r.Method, path, header, []byte(`{"`+name+`x": 1}`))
		if e := expectError(t, res, data, api.CodeInvalid); !strings.Contains(e.Next, name) {
			t.Errorf("an unknown field near %s: next is %q", name, e.Next)
		}
	}
}

// tooLarge sends a body one byte over the route's limit, and oversized headers to every route.
func tooLarge(t *testing.T, m *matrix, r *api.Route, fx fixture) {
	at := port(r, "s1")
	path, _, header := m.request(r, fx)
	if r.MaxBody > 0 {
		res, data := m.h.upload(at, r.Method, path, header, r.MaxBody+1)
		expectError(t, res, data, api.CodeTooLarge)
	} else if r.Method == http.MethodPut {
		t.Error("the route accepts a body without a limit")
	}
	header.Set("X-Large", strings.Repeat("x", 2*api.MaxHeaderBytes))
	res, data := m.h.raw(at, r.Method, path, header, nil)
	if res.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("%d bytes of header: %s: %.100s", 2*api.MaxHeaderBytes, res.Status, data)
	}
}

// upload sends size zero bytes, or as many as the server reads.
func (h *testCluster) upload(at, method, path string, header http.Header, size int64) (*http.Response, []byte) {
	h.t.Helper()
	tr := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn,
		error) {
		return h.net.Dial(ctx, addr)
	}}
	defer tr.CloseIdleConnections()
	req, err := http.NewRequestWithContext(h.t.Context(), method, "http://"+at+path, io.LimitReader(zeros{}, size))
	if err != nil {
		h.t.Fatal(err)
	}
	req.Header, req.ContentLength = header.Clone(), size
	res, err := tr.RoundTrip(req)
	if err != nil {
		h.t.Fatalf("%s %s with %d bytes: %v", method, path, size, err)
	}
	defer func() { _ = res.Body.Close() }()
	data, err := io.ReadAll(res.Body)
	if err != nil {
		h.t.Fatal(err)
	}
	return res, data
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func wrongMethod(t *testing.T, m *matrix, r *api.Route, fx fixture) {
	at := port(r, "s1")
	path, _, header := m.request(r, fx)
	res, data := m.h.raw(at, http.MethodPatch, path, header, nil)
	expectError(t, res, data, api.CodeMethod)
	allowed := strings.Split(res.Header.Get("Allow"), ", ")
	for _, want := range append(r.Methods(), http.MethodOptions) {
		if !slices.Contains(allowed, want) {
			t.Errorf("Allow is %q, want %s in it", allowed, want)
		}
	}
	res, data = m.h.raw(at, http.MethodOptions, path, header, nil)
	if res.StatusCode != http.StatusNoContent || len(data) != 0 ||
		!slices.Equal(strings.Split(res.Header.Get("Allow"), ", "), allowed) {
		t.Errorf("OPTIONS: %s, Allow %q, %d bytes", res.Status, res.Header.Get("Allow"), len(data))
	}
}

func userOnAgentRoute(t *testing.T, m *matrix, r *api.Route, fx fixture) {
	path, body, header := m.request(r, fx)
	res, data := m.h.raw("s1:4646", r.Method, path, header, body)
	expectError(t, res, data, api.CodeForbidden)
}
