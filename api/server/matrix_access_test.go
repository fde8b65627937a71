package server

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

// access is how a request ends, as far as rights decide.
type access string

const (
	allowed access = "allowed"
	refused access = api.CodeForbidden
	hidden  access = api.CodeNotFound // as if it were not there
)

// expected is what somebody with a token must get, said without the code that decides.
func expected(r *api.Route, token string) access {
	read := []api.Capability{api.CapListJobs, api.CapParseJob, api.CapReadJob, api.CapReadLogs, api.CapNodeRead,
		api.CapAgentRead, api.CapImageRead, api.CapVolumeRead}
	may := map[string][]api.Capability{
		"viewer": append(slices.Clone(read), api.CapOperatorRead),
		"developer": slices.Concat(read, api.NamespaceCapabilities(),
			[]api.Capability{api.CapImageWrite, api.CapVariables, api.CapVolumeWrite}),
		"management": {r.Capability},
	}
	switch {
	case token == "developer" && (r.Name == "variable.read" || r.Name == "variable.delete"):
		return refused
	case r.Name == "acl.token.renew" && (token == "expired" || token == "revoked" || token == "unknown"):
		return refused
	case r.Capability == api.CapStatus && r.Name != "acl.self", slices.Contains(may[token], r.Capability):
		return allowed
	case r.Name == "acl.self" && (token == "" || token == "elsewhere" || len(may[token]) > 0):
		return allowed
	case token == "elsewhere" && strings.HasPrefix(r.Name, "volume."):
		return map[bool]access{true: hidden, false: allowed}[strings.Contains(r.Path, "{id}")]
	case token != "elsewhere" || !slices.Contains(api.NamespaceCapabilities(), r.Capability),
		r.Scope == api.ScopeNamespace:
		return refused
	case r.Scope == api.ScopeObject && strings.Contains(r.Path, "{id}") && r.Name != "job.plan":
		return hidden
	}
	return allowed // of what is in its namespace
}

// question is a request that changes nothing, also where it is allowed; "" where there is none.
func (m *matrix) question(r *api.Route, fx fixture, want access) (path, body string, header http.Header) {
	path = r.Path
	if fx.id != nil {
		path = strings.Replace(path, "{id}", fx.id(m), 1)
	}
	if fx.query != "" {
		path += "?" + fx.query
	}
	header = http.Header{}
	if r.Upgrade {
		header = handshake()
	}
	if want != allowed || r.Method == http.MethodGet && !r.Upgrade {
		return path, "", header
	}
	switch {
	case r.Request != nil && !r.Stream:
		return path, "{", header // who may not ask is not listened to
	case strings.Contains(r.Path, "{id}") && !r.Stream:
		return strings.Replace(r.Path, "{id}", "no-such-thing", 1), "", header
	}
	return "", "", header
}

// TestAccessMatrix asks every route for everybody, by every door. Refusals change nothing.
func TestAccessMatrix(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		m, all := newMatrix(h), fixtures()
		user := func(ctx context.Context, addr string) (net.Conn, error) { return h.net.Dial(ctx, addr) }
		root := func(ctx context.Context, addr string) (net.Conn, error) { return h.dialAs(ctx, addr, "", false) }
		thief := func(ctx context.Context, addr string) (net.Conn, error) { return h.dialAs(ctx, addr, "w9", false) }
		for _, r := range api.Routes() {
			if r.Capability.OfAgents() {
				continue
			}
			ask := func(door, addr, token string, want access, dial func(context.Context, string) (net.Conn, error)) {
				path, body, header := m.question(&r, all[r.Name], want)
				if path == "" {
					return
				}
				if r.Stale && strings.HasPrefix(addr, "s2") && r.Method == http.MethodGet {
					path = with(path, "stale") // it decides itself
				}
				if token != "" {
					header.Set("X-Nomad-Token", token)
				}
				if door == "a worker passes it on" {
					header.Set(api.HeaderForwarded, "w9")
				}
				before := h.at()
				got, said := h.access(dial, addr, r.Method, path, body, header)
				if got != want && !(want == allowed && got == hidden) { // what does not exist was asked for
					t.Errorf("%s %q by %s (%s): %s, want %s: %s", r.Name, token, door, addr, got, want, said)
				}
				if want != allowed && h.at() != before {
					t.Errorf("%s %q by %s: refused, and the state has changed", r.Name, token, door)
				}
			}
			for _, token := range []string{"", "unknown", "expired", "revoked", "viewer", "developer", "elsewhere",
				"management"} {
				want := expected(&r, token)
				ask("the leader", "s1:4646", token, want, user)
				ask("a follower", "s2:4646", token, want, user)
				ask("a worker", "c1:4646", token, want, user)
				if token != "" {
					ask("a server's socket", "s2:1", token, want, root)
				}
			}
			ask("a server's socket", "s2:1", "", allowed, root)
			ask("a socket without root", "s1:1", "", expected(&r, ""), user)
			ask("a worker passes it on", "s1:4647", "", expected(&r, ""), thief)
			if r.Capability != api.CapStatus {
				ask("a stolen key", "c1:4647", "management", refused, thief)
				ask("a stranger", "s1:4647", "management", refused, root)
			}
		}
	})
}

// at is the index of the newest entry.
func (h *testCluster) at() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.index
}

// access sends a request and says how it ended.
func (h *testCluster) access(dial func(context.Context, string) (net.Conn, error), addr, method, path, body string,
	header http.Header) (access, string) {
	tr := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return dial(ctx, addr)
	}}
	defer tr.CloseIdleConnections()
	req, err := http.NewRequestWithContext(h.t.Context(), method, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		h.t.Fatal(err)
	}
	req.Header = header
	res, err := tr.RoundTrip(req)
	if err != nil {
		return "", err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	data, err := io.ReadAll(res.Body)
	if err != nil {
		return "", err.Error()
	}
	switch code := res.Header.Get(api.HeaderError); code {
	case api.CodeForbidden, api.CodeNotFound:
		return access(code), string(data)
	case "", api.CodeInvalid, api.CodeConflict, api.CodeUnavailable:
		return allowed, ""
	default:
		return access(code), string(data)
	}
}
