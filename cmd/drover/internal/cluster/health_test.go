package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/health/affected"
	"github.com/drover-io/drover/state"
)

func TestHealthShowsWarnings(t *testing.T) {
	o := &state.Overview{Nodes: state.NodeCounts{Ready: 2}, Warnings: []state.Problem{{
		Subject: state.Subject{Name: "n1"}, What: "is at risk", Why: "A reason.",
		Suggestions: []state.Suggested{{Text: "Inspect the node", Command: "drover node status n1"}},
	}}}
	const want = "Cluster is healthy: 0 of 0 allocations running on 2 nodes.\n\nWarning: n1 is at risk\n  A " +
		"reason.\n  Inspect the node: drover node status n1\n"
	var got strings.Builder
	if err := writeHealth(&got, o); err != nil || got.String() != want {
		t.Errorf("got %q, %v, want %q", got.String(), err, want)
	}
}

func TestHeadline(t *testing.T) {
	for _, c := range []struct{ kind, name, what, want string }{
		{"server", "m1", "server is unreachable", "Server m1 is unreachable"},
		{"server", "m1", "server's disk is nearly full", "Server m1's disk is nearly full"},
		{"node", "n1", "pod network is degraded", "n1: pod network is degraded"},
		{"node", "n1", "nodes are unreachable", "n1: nodes are unreachable"},
		{"job", "web", "a canary failed", "web: a canary failed"},
	} {
		p := &state.Problem{Subject: state.Subject{Type: c.kind, Name: c.name}, What: c.what}
		if got := affected.Title(p); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestHealthShowsConsequencesBeneathTheirCause(t *testing.T) {
	remove := []state.Suggested{{Text: "Remove it", Command: "drover node remove n1"}}
	o := &state.Overview{Problems: []state.Problem{
		{ID: "a", Subject: state.Subject{Type: "node", Name: "n1"}, What: "node is down", Why: "A.",
			Suggestions: remove},
		{ID: "b", Cause: "a", Subject: state.Subject{Name: "db"}, What: "is lost", Why: "B.", Suggestions: remove},
		{ID: "c", Subject: state.Subject{Name: "web"}, What: "crashes", Why: "C."},
	}}
	const want = `2 problems, listed below. 0 of 0 allocations running on 0 nodes.

Node n1 is down
  A.
  Remove it: drover node remove n1
  Consequences:
  - db is lost
    B.

web: crashes
  C.
`
	var got strings.Builder
	if err := writeHealth(&got, o); err != nil || got.String() != want {
		t.Errorf("got %q, %v, want %q", got.String(), err, want)
	}
}

func TestHealthWithoutLeaderBelievesOnlyProblems(t *testing.T) {
	for stale, want := range map[string]error{`{"Problems":[{}]}`: nil, `{"Problems":[]}`: api.ErrNoLeader} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(api.HeaderAgent, "n1")
			w.Header().Set("Content-Type", "application/json")
			if !r.URL.Query().Has("stale") {
				w.Header().Set(api.HeaderError, api.CodeNoLeader)
				w.WriteHeader(http.StatusServiceUnavailable)
				_ = json.NewEncoder(w).Encode(api.ErrNoLeader) // the client reports a failure
				return
			}
			fmt.Fprint(w, stale)
		}))
		t.Cleanup(server.Close)
		c, err := api.New(api.Config{Addr: server.URL})
		if err != nil {
			t.Fatal(err)
		}

		if _, err := fetchHealth(t.Context(), c); !errors.Is(err, want) {
			t.Errorf("with the stale overview %s: %v, want %v", stale, err, want)
		}
	}
}
