package failover

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/drover-io/drover/api"
)

// server is a fake server that passes probes and fails requests in a configurable way. Failures of real agents are
// tested in cmd/drover.
type server struct {
	*httptest.Server
	mu       sync.Mutex
	requests []string // request IDs
}

func newServer(t *testing.T, cluster string, fail func(http.ResponseWriter)) *server {
	s := &server{}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(api.HeaderKnownLeader, "true")
		switch {
		case r.URL.Path == "/v1/status/access" && r.Header.Get(api.TokenHeader) != "":
			t.Error("a probe carries the token")
		case r.URL.Path == "/v1/status/access":
			_ = json.NewEncoder(w).Encode(api.AccessInfo{ClusterID: cluster})
		default:
			s.mu.Lock()
			s.requests = append(s.requests, r.Header.Get(api.HeaderRequestID))
			s.mu.Unlock()
			if fail != nil {
				fail(w)
				return
			}
			_, _ = io.WriteString(w, "{}")
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *server) seen() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.requests)
}

func hangUp(http.ResponseWriter) { panic(http.ErrAbortHandler) }

func respondWithError(code string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		e := api.NewError(code, "", "refused")
		w.Header().Set(api.HeaderError, code)
		w.WriteHeader(e.Status())
		_ = json.NewEncoder(w).Encode(e)
	}
}

func newClient(t *testing.T, cfg Config) *api.Client {
	cfg.Base = &http.Transport{DisableKeepAlives: true}
	c, err := api.New(api.Config{Addr: cfg.Given[0], Token: "secret", HTTPClient: &http.Client{Transport: New(cfg)}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRetriesOnlySafeRequests(t *testing.T) {
	create := func(c *api.Client) error { _, err := c.CreateACLToken(t.Context(), &api.ACLTokenRequest{}); return err }
	revoke := func(c *api.Client) error {
		_, err := c.RevokeACLToken(t.Context(), "a", api.WriteOptions{})
		return err
	}
	exec := func(c *api.Client) error {
		_, err := c.Exec(t.Context(), api.ExecRequest{AllocID: "a", Command: []string{"rm"}}, api.ExecIO{})
		return err
	}
	noLeader := respondWithError(api.CodeNoLeader)
	unknown := respondWithError(api.CodeUnknownOutcome)
	for name, c := range map[string]struct {
		call          func(*api.Client) error
		first, second func(http.ResponseWriter)
		repeated      bool
		want          error
	}{
		"create, connection lost": {create, hangUp, nil, false, api.ErrUnknownOutcome},
		"create, outcome unknown": {create, unknown, nil, false, api.ErrUnknownOutcome},
		"create, nothing done":    {create, noLeader, nil, true, nil},
		"exec, connection lost":   {exec, hangUp, nil, false, api.ErrUnreachable},
		"revoke, connection lost": {revoke, hangUp, nil, true, nil},
		"revoke, outcome unknown": {revoke, unknown, nil, true, nil},
		"revoke, then no leader":  {revoke, unknown, noLeader, true, api.ErrUnknownOutcome},
	} {
		a := newServer(t, "c", c.first)
		b := newServer(t, "c", c.second)
		if err := c.call(newClient(t, Config{Given: []string{a.URL, b.URL}})); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
		if len(a.seen()) != 1 || c.repeated && !slices.Equal(a.seen(), b.seen()) || !c.repeated && len(b.seen()) > 0 {
			t.Errorf("%s: the servers got %q and %q", name, a.seen(), b.seen())
		}
	}
}

func TestLearnedAddressOfAnotherCluster(t *testing.T) {
	dead := newServer(t, "c", nil)
	foreign := newServer(t, "other", nil)
	own := newServer(t, "c", nil)
	dead.Close()
	c := newClient(t, Config{Given: []string{dead.URL}, Learned: []string{foreign.URL, own.URL}, ClusterID: "c"})
	if _, err := c.Keys(t.Context()); err != nil || len(foreign.seen()) > 0 || len(own.seen()) != 1 {
		t.Errorf("%v; the other cluster got %d requests", err, len(foreign.seen()))
	}
}

func TestShortDeadlinesReachTheNextServer(t *testing.T) {
	hung := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer hung.Close()
	c := newClient(t, Config{Given: []string{hung.URL, newServer(t, "c", nil).URL}})
	var err error
	for range 100 {
		ctx, cancel := context.WithTimeout(t.Context(), headStart/2)
		_, err = c.Keys(ctx)
		cancel()
		if err == nil {
			return
		}
	}
	t.Error(err)
}

func TestUsable(t *testing.T) {
	advertised := []string{"https://a:1", "http://b:1", "unix:///x", "https://c:1/path", "https://u@d:1", ""}
	if got := Usable("https://x:1", advertised); !slices.Equal(got, advertised[:1]) {
		t.Errorf("from HTTPS: %q", got)
	}
	if got := Usable("http://x:1", advertised); !slices.Equal(got, advertised[:2]) {
		t.Errorf("from HTTP: %q", got)
	}
}
