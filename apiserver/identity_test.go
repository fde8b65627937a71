package apiserver

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func jobWithIdentity() *state.Job {
	job := testJob("caller", 1)
	job.TaskGroups[0].Tasks[0].Identities = []state.WorkloadIdentity{{Name: state.DefaultIdentity, Env: true}}
	return job
}

// Identities returns the fixtures of the routes for workload identities.
func (fixtureSets) Identities() map[string]fixture {
	return map[string]fixture{
		"identity.jwks":      {},
		"identity.discovery": {},
		"node-protocol.identity": {as: "c1", body: func(m *matrix) any {
			m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
			id := ""
			for a := range m.h.current().AllocsByJob(api.DefaultNamespace, "caller") {
				id = a.ID
			}
			if id == "" {
				id = m.h.placeJob(jobWithIdentity(), "c1").ID
			}
			return api.IdentityRequest{NodeID: "c1", AllocID: id, Task: "server", Name: state.DefaultIdentity}
		}},
	}
}

func TestTaskAPIRequiresToken(t *testing.T) {
	const jwt = "eyJh.b.c"
	for _, c := range []struct {
		secure bool
		header http.Header
		want   int
	}{
		{true, http.Header{}, http.StatusUnauthorized},
		{true, http.Header{"X-Nomad-Token": {"secret"}}, http.StatusOK},
		{true, http.Header{"Authorization": {"Bearer " + jwt}}, http.StatusOK},
		{false, http.Header{}, http.StatusUnauthorized},
		{false, http.Header{"X-Nomad-Token": {"anything"}}, http.StatusUnauthorized},
		{false, http.Header{"X-Nomad-Token": {jwt}, api.TokenHeader: {"anything"}}, http.StatusUnauthorized},
		{false, http.Header{"X-Nomad-Token": {jwt}}, http.StatusOK},
	} {
		s := &Server{b: Backend{Secure: func() bool { return c.secure }}}
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/jobs", nil)
		r.Header = c.header
		s.requireToken(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%+v: status %d", c, w.Code)
		}
	}
}
