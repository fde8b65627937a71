package server

import (
	"net/http"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Access are the fixtures of the routes for clients on other machines.
func (nouns) Access() map[string]fixture {
	return map[string]fixture{
		"acl.token.renew": {success: func(t *testing.T, m *matrix, r *api.Route, addr string) {
			m.h.must(state.PutACLPolicy{Policy: state.AllowAll(state.PolicyAnonymous)}) // tokens count from now on
			m.h.must(state.PutACLToken{Time: time.Now().UnixNano(), Token: &state.ACLToken{
				AccessorID: "a", SecretHash: HashSecret("a"), Type: state.TokenManagement,
				TTL: time.Hour, Period: time.Hour,
			}})
			m.h.pass(time.Minute)
			res, data := m.h.raw(addr, r.Method, r.Path, http.Header{api.TokenHeader: {"a"}}, nil)
			if res.StatusCode != http.StatusOK {
				t.Fatalf("%s: %s", res.Status, data)
			}
			checkAnswer(t, r, res, data)
			if got := m.h.current().ACLTokenOf("a").TTL; got != time.Hour+time.Minute {
				t.Errorf("the token lasts %s", got)
			}
		}},
	}
}
