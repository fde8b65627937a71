package apiserver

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

// access is the authorization result of a request.
type access string

const (
	allowed access = "allowed"
	denied  access = api.CodeForbidden
	hidden  access = api.CodeNotFound // reported as not found
)

// expected returns the result that a token must get, independently of the code under test.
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
		return denied
	case token == "viewer" && r.Name == "volume.export": // it also needs read-fs
		return denied
	case token == "elsewhere" && (r.Name == "backup.restore.list" || r.Name == "operator.orphans"):
		return allowed
	case token == "elsewhere" && strings.HasPrefix(r.Name, "backup.restore"),
		token == "elsewhere" && (r.Name == "volume.adopt" || r.Name == "volume.allow-empty"):
		return denied // the volume need not exist, so the request's namespace decides
	case r.Name == "acl.token.renew" && (token == "expired" || token == "revoked" || token == "unknown"):
		return denied
	case r.Capability == api.CapStatus && r.Name != "acl.self", slices.Contains(may[token], r.Capability):
		return allowed
	case r.Name == "acl.self" && (token == "" || token == "elsewhere" || len(may[token]) > 0):
		return allowed
	case token == "elsewhere" && (r.Name == "backup.list" || r.Name == "backup.status"):
		return allowed // for volumes in its namespace
	case token == "elsewhere" && strings.HasPrefix(r.Name, "csi.") &&
		(r.Request != nil || !strings.HasPrefix(r.Name, "csi.volume.")):
		return allowed // for volumes in its namespace
	case token == "elsewhere" && strings.HasPrefix(strings.TrimPrefix(r.Name, "csi."), "volume."):
		return map[bool]access{true: hidden, false: allowed}[strings.Contains(r.Path, "{id}")]
	case token != "elsewhere" || !slices.Contains(api.NamespaceCapabilities(), r.Capability),
		r.Scope == api.ScopeNamespace:
		return denied
	case r.Scope == api.ScopeObject && strings.Contains(r.Path, "{id}") && r.Name != "job.plan":
		return hidden
	}
	return allowed // for objects in its namespace
}

// probeRequest returns a request that changes nothing even if it is allowed. path is "" if there is no such request.
func (m *matrix) probeRequest(r *api.Route, fx fixture, want access) (path, body string, header http.Header) {
	path = r.Path
	if fx.id != nil {
		path = strings.Replace(path, "{id}", fx.id(m), 1)
	}
	if fx.query != "" {
		path += "?" + fx.query
	}
	header = http.Header{}
	if r.Upgrade {
		header = websocketHeaders()
	}
	if want != allowed || r.Method == http.MethodGet && !r.Upgrade {
		return path, "", header
	}
	switch {
	case r.Request != nil && !r.Stream:
		return path, "{", header // the body of an unauthorized request is not read
	case strings.Contains(r.Path, "{id}") && !r.Stream:
		return strings.Replace(r.Path, "{id}", "no-such-thing", 1), "", header
	}
	return "", "", header
}

// TestAccessMatrix sends every route with every token through every entry point. A denied request must change nothing.
func TestAccessMatrix(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		m, all := newMatrix(h), fixtures()
		user := func(ctx context.Context, addr string) (net.Conn, error) { return h.net.Dial(ctx, addr) }
		root := func(ctx context.Context, addr string) (net.Conn, error) { return h.dialAs(ctx, addr, "", false) }
		stolenKey := func(ctx context.Context, addr string) (net.Conn, error) {
			return h.dialAs(ctx, addr, "w9", false)
		}
		for _, r := range api.Routes() {
			if r.Capability.OfAgents() {
				continue
			}
			check := func(entry, addr, token string, want access, dial func(context.Context,
				string) (net.Conn, error)) {
				path, body, header := m.probeRequest(&r, all[r.Name], want)
				if path == "" {
					return
				}
				if r.Stale && strings.HasPrefix(addr, "s2") && r.Method == http.MethodGet {
					path = withParam(path, "stale") // the follower decides locally
				}
				if token != "" {
					header.Set("X-Nomad-Token", token)
				}
				if entry == "a forwarding worker" {
					header.Set(api.HeaderForwarded, "w9")
				}
				before := h.lastIndex()
				got, message := h.access(dial, addr, r.Method, path, body, header)
				// the request named an object that does not exist
				if got != want && !(want == allowed && got == hidden) {
					t.Errorf("%s %q by %s (%s): %s, want %s: %s", r.Name, token, entry, addr, got, want, message)
				}
				if want != allowed && h.lastIndex() != before {
					t.Errorf("%s %q by %s: denied, but the state changed", r.Name, token, entry)
				}
			}
			for _, token := range []string{"", "unknown", "expired", "revoked", "viewer", "developer", "elsewhere",
				"management"} {
				want := expected(&r, token)
				check("the leader", "s1:4646", token, want, user)
				check("a follower", "s2:4646", token, want, user)
				check("a worker", "c1:4646", token, want, user)
				if token != "" {
					check("a server's socket", "s2:1", token, want, root)
				}
			}
			check("a server's socket", "s2:1", "", allowed, root)
			check("a socket without root", "s1:1", "", expected(&r, ""), user)
			check("a forwarding worker", "s1:4647", "", expected(&r, ""), stolenKey)
			if r.Capability != api.CapStatus {
				check("a stolen key", "c1:4647", "management", denied, stolenKey)
				check("a non-member", "s1:4647", "management", denied, root)
			}
		}
	})
}

// lastIndex returns the index of the newest entry.
func (h *testCluster) lastIndex() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.index
}

// access sends a request and returns its authorization result.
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
