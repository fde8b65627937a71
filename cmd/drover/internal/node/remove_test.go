package node

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// TestRemoveWarnsOfOldAgent checks that the plan warns that a removed agent at feature level 3 leaves its tasks
// running.
func TestRemoveWarnsOfOldAgent(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		level     int
		reachable bool
		want      string
	}{
		{3, false, "does NOT stop its tasks"},
		{3, true, "exits with an error"},
		{4, false, "Its agent stops its tasks"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			var response any = api.NodeView{Node: &state.Node{ID: "id", Level: tc.level}}
			if strings.HasSuffix(r.URL.Path, "/removal") {
				response = api.RemovalPlan{NodeID: "id", Name: "n1", Client: true, Reachable: tc.reachable}
			}
			if err := json.NewEncoder(w).Encode(response); err != nil {
				t.Error(err)
			}
		}))
		t.Cleanup(server.Close)
		c, err := api.New(api.Config{Addr: server.URL})
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		r := &remover{App: cli.NewApp(nil, &out, io.Discard), client: c, dryRun: true, deadline: time.Hour}
		if err := r.run(t.Context(), "n1"); err != nil || !strings.Contains(out.String(), tc.want) {
			t.Errorf("%+v: %v\n%s", tc, err, out.String())
		}
	}
}

func TestRemovalPlanSaysThatADrainMovesPoolVolumes(t *testing.T) {
	p := &api.RemovalPlan{Volumes: []api.RemovalVolume{{Name: "pg", Namespace: "default", Type: api.VolumeTypePool}}}
	for _, drains := range []bool{true, false} {
		text := strings.Join(volumeLines(p, drains), "\n")
		if !strings.Contains(text, "pg (namespace default)") || strings.Contains(text, "The drain moves") != drains ||
			strings.Contains(text, "cannot run") == drains {
			t.Errorf("with a drain: %t; got %q", drains, text)
		}
	}
}

func TestRemoveListsLogins(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	logins := []api.RegistryLoginView{{Namespace: "shop", Host: "ghcr.io", Username: "ci"}}
	writeExposed(&out, &api.RemovalPlan{Logins: logins, HiddenLogins: 2})
	for _, want := range []string{"3 registry logins", "ci at ghcr.io (namespace shop)", "2 that you are not"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("missing %q in:\n%s", want, out.String())
		}
	}
}
