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

// TestLeaveDuringUpgrade checks that a node is emptied even if the cluster does not support drains yet.
func TestLeaveDuringUpgrade(t *testing.T) {
	t.Parallel()
	var requested []string
	status := "running"
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var response any = struct{}{}
		switch path := r.URL.Path; {
		case path == "/v1/nodes":
			response = []api.NodeListItem{{ID: "n-1", Name: "n1", Status: "ready"}}
		case strings.HasSuffix(path, "/drain"):
			w.WriteHeader(http.StatusConflict)
			response = api.NewError(api.CodeConflict, "upgrade all servers first", "needs level 3, the cluster is at 2")
		case strings.HasSuffix(path, "/allocations"):
			response = []api.AllocListItem{{ID: "a-1", Name: "web.g[0]", ClientStatus: status, DesiredStatus: "run"}}
		default:
			requested = append(requested, path)
			if strings.HasSuffix(path, "/stop") {
				status = "complete"
			}
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(response); err != nil {
			t.Error(err)
		}
	}))
	defer old.Close()
	c, err := api.New(api.Config{Addr: old.URL})
	if err != nil {
		t.Fatal(err)
	}
	o := leaveOptions{deadline: time.Minute}
	if err := o.drainNode(t.Context(), cli.NewApp(nil, io.Discard, io.Discard), c,
		&api.AgentSelf{NodeID: "n-1"}); err != nil {
		t.Fatal(err)
	}
	if want := []string{"/v1/node/n-1/eligibility", "/v1/allocation/a-1/stop"}; !slices.Equal(requested, want) {
		t.Errorf("requested %q, want %q", requested, want)
	}
}
