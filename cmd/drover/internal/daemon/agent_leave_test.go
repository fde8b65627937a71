package daemon

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// TestLeaveDuringAnUpgrade: the cluster knows no drains before all of its servers are upgraded. The node is emptied all
// the same.
func TestLeaveDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	var asked []string
	status := "running"
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any = struct{}{}
		switch path := r.URL.Path; {
		case path == "/v1/nodes":
			answer = []api.NodeListItem{{ID: "n-1", Name: "n1", Status: "ready"}}
		case strings.HasSuffix(path, "/drain"):
			w.WriteHeader(http.StatusConflict)
			answer = api.NewError(api.CodeConflict, "upgrade all servers first", "needs level 3, the cluster is at 2")
		case strings.HasSuffix(path, "/allocations"):
			answer = []api.AllocListItem{{ID: "a-1", Name: "web.g[0]", ClientStatus: status, DesiredStatus: "run"}}
		default:
			asked = append(asked, path)
			if strings.HasSuffix(path, "/stop") {
				status = "complete"
			}
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			t.Error(err)
		}
	}))
	defer old.Close()
	c, err := api.New(api.Config{Addr: old.URL})
	if err != nil {
		t.Fatal(err)
	}
	l := leaving{deadline: time.Minute}
	if err := l.empty(t.Context(), cli.NewApp(nil, io.Discard, io.Discard), c,
		&api.AgentSelf{NodeID: "n-1"}); err != nil {
		t.Fatal(err)
	}
	if want := []string{"/v1/node/n-1/eligibility", "/v1/allocation/a-1/stop"}; !slices.Equal(asked, want) {
		t.Errorf("asked for %q, want %q", asked, want)
	}
}
