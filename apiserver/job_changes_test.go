package apiserver

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestStartAndRevertRequireCSICapabilities(t *testing.T) {
	for token, want := range map[string]bool{"management": true, "custom": false} {
		runSecure(t, func(t *testing.T, h *testCluster) {
			h.must(state.PutACLPolicy{Policy: granting("default", api.CapSubmitJob)})
			h.token("custom")
			ctx, client := t.Context(), h.as("s1", token)

			h.must(state.RegisterJob{Job: jobWithVolume("default", h.csiVolume("data"), false)})
			h.must(state.RegisterJob{Job: testJob("data", 1)})
			wantAllowed(t, "revert to a volume", errOf(client.RevertJob(ctx, "data", 0, nil, api.WriteOptions{})), want)

			h.must(state.StopJob{Namespace: "default", JobID: h.csiPlugin()})
			wantAllowed(t, "start a plugin", errOf(client.StartJob(ctx, h.csiPlugin(), api.WriteOptions{})), want)
		})
	}
}
