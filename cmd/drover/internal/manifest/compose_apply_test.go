package manifest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func TestProjectDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	for info, refused := range map[string]bool{`{}`: true, `{"Level": 5}`: true, `{"Level": 6}`: false} {
		mux := http.NewServeMux()
		mux.HandleFunc("/v1/status/access", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, info)
		})
		server := httptest.NewServer(mux)
		t.Cleanup(server.Close)
		c, err := api.New(api.Config{Addr: server.URL})
		if err != nil {
			t.Fatal(err)
		}

		a := cli.NewApp(nil, io.Discard, io.Discard)
		a.CachedClient = c
		o := applyOptions{projectJob: &state.Job{Namespace: "default", ID: "shop"}}
		if err := o.compareProject(t.Context(), a); strings.Contains(fmt.Sprint(err), "Finish the upgrade") != refused {
			t.Errorf("%s: got %v, want a refusal: %t", info, err, refused)
		}
	}
}

func TestKillTimeoutDoesNotHideUnplacedGroups(t *testing.T) {
	t.Parallel()
	list := checklist{prerequisites: []state.Prerequisite{{Kind: "kill timeout", Jobs: []state.JobKey{{ID: "shop"}}}}}
	group := state.GroupExplanation{Unplaced: 1, Reasons: []state.Reason{{Filter: "constraint"}}}

	list.addUnplaced(&state.Explanation{JobID: "shop", Groups: []state.GroupExplanation{group}})
	if len(list.prerequisites) != 2 {
		t.Errorf("got %+v, want an entry for the group", list.prerequisites)
	}
}
