package apiserver

import (
	"net/http"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Access returns the fixtures of the routes for remote clients.
func (fixtureSets) Access() map[string]fixture {
	return map[string]fixture{
		"acl.token.renew": {success: func(t *testing.T, m *matrix, r *api.Route, addr string) {
			m.h.must(state.PutACLPolicy{Policy: state.AllowAll(state.PolicyAnonymous)}) // enables token checks
			m.h.must(state.PutACLToken{Time: time.Now().UnixNano(), Token: &state.ACLToken{
				AccessorID: "a", SecretHash: HashSecret("a"), Type: state.TokenManagement,
				TTL: time.Hour, Period: time.Hour,
			}})
			m.h.advance(time.Minute)
			res, data := m.h.raw(addr, r.Method, r.Path, http.Header{api.TokenHeader: {"a"}}, nil)
			if res.StatusCode != http.StatusOK {
				t.Fatalf("%s: %s", res.Status, data)
			}
			checkResponse(t, r, res, data)
			if got := m.h.current().ACLTokenOf("a").TTL; got != time.Hour+time.Minute {
				t.Errorf("token lifetime is %s", got)
			}
		}},
	}
}
