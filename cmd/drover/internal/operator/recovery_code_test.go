package operator

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestRotationSaysWhichCodeOpensBackups(t *testing.T) {
	lagging := []state.Problem{{Kind: state.ProblemBackup, Subject: state.Subject{ID: "code"}}}
	for want, response := range map[string]map[string]any{
		"":                           {},
		"now require the new code":   {"Configured": true},
		"still require the old code": {"Disabled": true},
		"Keep both codes":            {"Configured": true, "Problems": lagging},
		"drover backup resume":       {"Configured": true, "Paused": true},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(response) // serves as the status and as the overview
		}))
		t.Cleanup(server.Close)
		c, err := api.New(api.Config{Addr: server.URL})
		if err != nil {
			t.Fatal(err)
		}

		if got := backupCodeNote(t.Context(), c, 0); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
