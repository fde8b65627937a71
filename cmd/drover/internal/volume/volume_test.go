package volume

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func TestDeleteWaitsUntilTheVolumeIsGone(t *testing.T) {
	const goneAt = 4 // after a read, the deletion, and another read
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(api.HeaderAgent, "n1")
		w.Header().Set("Content-Type", "application/json")
		if requests.Add(1) < goneAt {
			fmt.Fprint(w, `{"Name": "pg", "Deleted": true}`)
			return
		}

		w.Header().Set(api.HeaderError, api.CodeNotFound)
		w.WriteHeader(http.StatusNotFound)
		_ = json.NewEncoder(w).Encode(api.ErrNotFound) // the client reports a failure
	}))
	defer server.Close()
	c, err := api.New(api.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	err = deleteVolume(t.Context(), &cli.App{Out: &out}, c, "pg", false)
	if err != nil || requests.Load() != goneAt || out.String() != "Deleted volume \"pg\".\n" {
		t.Errorf("after %d requests: %q, %v", requests.Load(), out.String(), err)
	}
}
