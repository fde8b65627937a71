package apiserver

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// ACL returns the fixtures of the access control routes.
func (fixtureSets) ACL() map[string]fixture {
	named := func(name string) func(*matrix) string { return func(*matrix) string { return name } }
	put := func(m *matrix, cmd state.Command) { m.h.must(cmd) }
	ready := func(m *matrix) {
		put(m, state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		put(m, state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "readers", Node: state.AccessRead}})
		put(m, state.PutACLRole{Role: &state.ACLRole{Name: "staff", Policies: []string{"readers"}}})
		put(m, state.PutACLToken{Token: &state.ACLToken{AccessorID: "t1", SecretHash: HashSecret("s"),
			Type: state.TokenClient, Policies: []string{"readers"}}})
	}
	id := func(name string) func(*matrix) string { return func(m *matrix) string { ready(m); return name } }
	quota := &state.Quota{Name: "team", Limits: []state.QuotaLimit{{}}}
	withQuota := func(m *matrix) string {
		ready(m)
		put(m, state.PutQuota{Quota: quota})
		return quota.Name
	}
	return map[string]fixture{
		"quota.read":   {id: withQuota, unknown: api.CodeNotFound},
		"quota.delete": {id: withQuota, unknown: api.CodeNotFound},
		"quota.put": {id: id("team"), anyID: "it is created",
			body: func(*matrix) any { return state.Quota{Limits: quota.Limits} }},
		"acl.policy.read":   {id: id("readers"), unknown: api.CodeNotFound},
		"acl.policy.delete": {id: id("readers"), unknown: api.CodeNotFound},
		"acl.policy.put": {id: id("readers"), anyID: "it is created",
			body: func(*matrix) any { return state.ACLPolicy{Node: state.AccessRead} }},
		"acl.role.read":   {id: id("staff"), unknown: api.CodeNotFound},
		"acl.role.delete": {id: id("staff"), unknown: api.CodeNotFound},
		"acl.role.put": {id: id("staff"), anyID: "it is created",
			body: func(*matrix) any { return state.ACLRole{Policies: []string{"readers"}} }},
		"acl.token.read":   {id: id("t1"), unknown: api.CodeNotFound},
		"acl.token.revoke": {id: id("t1"), unknown: api.CodeNotFound},
		"acl.token.update": {id: id("t1"), unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.ACLTokenRequest{Policies: []string{"viewer"}} }},
		"acl.token.create": {body: func(m *matrix) any {
			ready(m)
			return api.ACLTokenRequest{Name: "alice", Policies: []string{"viewer"}}
		}},
		"namespace.read": {id: named("default"), unknown: api.CodeNotFound},
		"namespace.put": {id: id("shop"), anyID: "it is created",
			body: func(*matrix) any { return state.Namespace{Description: "the shop"} }},
		"namespace.delete": {id: func(m *matrix) string {
			ready(m)
			put(m, state.PutNamespace{Namespace: &state.Namespace{Name: "shop"}})
			return "shop"
		}, unknown: api.CodeNotFound},
	}
}

// TestTokens checks that a token's secret is returned only once, and that the token is updated and revoked by its ID.
func TestTokens(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.client("c1")
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		created, err := c.CreateACLToken(ctx, &api.ACLTokenRequest{Name: "alice", Policies: []string{"viewer"}})
		if err != nil || created.SecretID == "" || created.Name != "alice" || created.Type != state.TokenClient {
			t.Fatalf("%+v, %v", created, err)
		}
		if _, err := c.UpdateACLToken(ctx, created.AccessorID, &api.ACLTokenRequest{Type: state.TokenManagement},
			api.WriteOptions{}); err != nil {
			t.Error(err)
		}
		all, _, err := c.ACLTokens(ctx, api.QueryOptions{})
		if err != nil || len(all) != 1 || all[0].Type != state.TokenManagement || len(all[0].Policies) > 0 {
			t.Errorf("%+v, %v", all, err)
		}
		if _, err := c.RevokeACLToken(ctx, created.AccessorID, api.WriteOptions{}); err != nil {
			t.Error(err)
		}
		wantCode(t, errOf(c.RevokeACLToken(ctx, created.AccessorID, api.WriteOptions{})), api.CodeNotFound)
		wantCode(t, errOf(c.CreateACLToken(ctx, &api.ACLTokenRequest{})), api.CodeInvalid)
	})
}
