package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/drover-io/drover/api"
)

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
