package apiserver

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/drover-io/drover/api"
)

// recoveryFake implements Recovery for a surviving server.
type recoveryFake struct{ a *agent }

func (f recoveryFake) Survey(context.Context) (*api.RecoveryView, error) {
	return &api.RecoveryView{NodeID: f.a.id, LastIndex: 7, LastTerm: 2, Risks: []string{"kept: everything"}}, nil
}

func (f recoveryFake) Recover(_ context.Context, req *api.RecoverRequest) (*api.RecoverResponse, error) {
	return &api.RecoverResponse{Index: req.LastIndex}, nil
}

func TestRecoverTargetsSurveyedServer(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		c := h.client("s2")
		v, err := c.SurveyRecovery(t.Context())
		if err != nil || v.NodeID != "s2" {
			t.Fatalf("survey on s2: %+v, %v", v, err)
		}
		resp, err := c.Recover(t.Context(), &api.RecoverRequest{NodeID: "s2", LastIndex: 7, LastTerm: 2})
		if err != nil || resp.Index != 7 {
			t.Errorf("recover: %+v, %v", resp, err)
		}
		_, err = c.Recover(t.Context(), &api.RecoverRequest{NodeID: "s1", LastIndex: 7, LastTerm: 2})
		wantCode(t, err, api.CodeConflict)
	})
}

// recoverAt surveys a server and recovers from the result.
func recoverAt(t *testing.T, m *matrix, r *api.Route, addr string) {
	res, data := m.h.raw(addr, http.MethodGet, r.Path, nil, nil)
	var v api.RecoveryView
	if err := json.Unmarshal(data, &v); err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", res.Status, data, err)
	}
	body, err := json.Marshal(api.RecoverRequest{NodeID: v.NodeID, LastIndex: v.LastIndex, LastTerm: v.LastTerm})
	if err != nil {
		t.Fatal(err)
	}
	res, data = m.h.raw(addr, http.MethodPut, r.Path, nil, body)
	if res.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", res.Status, data)
	}
	checkResponse(t, r, res, data)
}
