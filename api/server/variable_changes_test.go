package server

import (
	"testing"

	"github.com/drover-io/drover/api"
)

// A developer may write variables, but must not test guesses of their values with a plan.
func TestAppliedVariablesNeedReadAccess(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		_, err := h.as("s1", "developer").PlanApply(t.Context(), &api.ApplyRequest{Variables: []api.ApplyVariable{
			{Namespace: "default", Path: "secrets/db", Items: map[string]string{"password": "guess"}},
		}})
		wantCode(t, err, api.CodeForbidden)
	})
}
