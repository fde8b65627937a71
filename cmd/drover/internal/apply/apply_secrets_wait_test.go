package apply

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestSecretsWait follows an allocation through a restart for the variable "ours".
func TestSecretsWait(t *testing.T) {
	w := secretsWait{paths: []string{"ours"}, seen: map[string]bool{}}
	for i, step := range []struct {
		status, stale         string
		healthy, waits, fails bool
	}{
		{status: state.ClientFailed, stale: "ours"},
		{status: state.ClientRunning, stale: "theirs"},
		{status: state.ClientRunning, stale: "ours", healthy: true, waits: true},
		{status: state.ClientPending, waits: true},
		{status: state.ClientRunning, healthy: true},
		{status: state.ClientFailed, fails: true},
	} {
		name, err := w.pending([]api.AllocListItem{{
			ID: "1", Name: "web", DesiredStatus: state.DesiredRun, ClientStatus: step.status, Healthy: step.healthy,
			StaleVariables: []string{step.stale},
		}})
		if (name != "") != step.waits || (err != nil) != step.fails {
			t.Errorf("step %d: got %q, %v, want %+v", i, name, err, step)
		}
	}
}
