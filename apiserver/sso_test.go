package apiserver

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// SSO returns the fixtures of single sign-on. The routes that contact a provider succeed in agent/agenttest.
func (fixtureSets) SSO() map[string]fixture {
	rule := state.SSORule{Claims: map[string]string{"project_id": "7"}, Policies: []string{"viewer"}}
	settings := state.SSOSettings{Kind: state.SSOGitLab, URL: "https://127.0.0.1:1"}
	issuer := func(m *matrix) string {
		m.h.must(state.PutSSOIssuer{Name: "ci", Settings: settings})
		index := m.h.agents["s1"].store.Snapshot().SSOIssuer("ci").CreateIndex
		m.h.must(state.AllowSSO{Issuer: "ci", IssuerIndex: index, Rule: rule})
		return "ci"
	}
	refused := func(code string, body any) fixture {
		fx := fixture{id: func(*matrix) string { return "ci" }, anyID: "it creates the issuer",
			body: func(*matrix) any { return body }}
		fx.success = func(t *testing.T, m *matrix, r *api.Route, addr string) {
			path, body, header := m.request(r, fx)
			res, data := m.h.raw(addr, r.Method, path, header, body)
			expectError(t, res, data, code)
		}
		return fx
	}

	withRule := fixture{id: issuer, unknown: api.CodeNotFound, body: func(*matrix) any { return rule }}
	return map[string]fixture{
		"sso.issuer.list":   {prepare: func(m *matrix) { issuer(m) }},
		"sso.issuer.put":    refused(api.CodeConflict, api.SSOIssuerRequest{SSOSettings: settings}), // an open cluster
		"sso.issuer.delete": {id: issuer, unknown: api.CodeNotFound},
		"sso.allow":         withRule,
		"sso.deny":          withRule,
		"sso.begin":         refused(api.CodeNotFound, api.SSOBeginRequest{Issuer: "ci"}),
		"sso.finish":        refused(api.CodeForbidden, api.SSOFinishRequest{Sealed: "a.b"}),
		"sso.pipeline":      refused(api.CodeForbidden, api.SSOPipelineRequest{IDToken: "a.b.c"}),
	}
}
