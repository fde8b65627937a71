package state_test

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// access lists the credentials of a state, with what they grant.
func access(s *state.Snapshot) (all []string) {
	for t := range s.ACLTokens() {
		if s.EffectiveToken(t, s.LatestTime()) != nil {
			all = append(all, t.AccessorID+" "+t.Type)
		}
	}
	for i := range s.Invitations() {
		if i.Uses != 0 {
			all = append(all, "invitation "+i.ID)
		}
	}
	if issuer := s.SSOIssuer("company"); issuer != nil {
		for _, r := range issuer.Rules {
			all = append(all, "rule "+r.Group+" "+r.Policies[0])
		}
	}
	if s.ACLPolicy(state.PolicyAnonymous) != nil {
		all = append(all, "anonymous")
	}

	slices.Sort(all)
	return all
}

func TestRestoreKeepsRevocations(t *testing.T) {
	token := func(id, kind string, policies ...string) state.Command {
		return state.PutACLToken{
			Token: &state.ACLToken{AccessorID: id, SecretHash: id, Name: id, Type: kind, Policies: policies}}
	}
	invite := func(id, user string) state.Command {
		return state.Invite{Invitation: state.Invitation{ID: id, SecretHash: id, Role: state.RoleUser, User: user,
			Policies: []string{"viewer"}, Uses: 1, TTL: time.Hour}}
	}

	old := &ssoState{t, statetest.New(t, statetest.Row(&state.Keyring{})).Snapshot()}
	old.want(nil, state.PutSSOIssuer{Name: "company", Settings: company()})
	old.want(nil, old.allow(groupRule("a", "operator")))
	for _, cmd := range []state.Command{
		token("alice", state.TokenManagement), token("bob", state.TokenManagement), old.login("sso", "a"),
		invite("second", "alice"), invite("first", "carol"),
		state.CreateLoginLink{AccessorID: "link", SecretHash: "link",
			Owner: state.TokenOwner{AccessorID: "alice", SecretHash: "alice"}},
		state.PutACLPolicy{Policy: state.AllowAll(state.PolicyAnonymous)},
	} {
		old.want(nil, cmd)
	}
	before := access(old.snap)

	for name, c := range map[string]struct {
		later      state.Command
		gone, have []string
	}{
		"new token": {later: token("dave", state.TokenManagement)},
		"new rule":  {later: old.allow(groupRule("b", "operator"))},
		"token":     {later: state.DeleteACLToken{AccessorID: "bob"}, gone: []string{"bob management"}},
		"owner": {later: state.DeleteACLToken{AccessorID: "alice"},
			gone: []string{"alice management", "link one-time"}},
		"invitation": {later: state.RevokeInvitation{ID: "first"}, gone: []string{"invitation first"}},
		"anonymous":  {later: state.DeleteACLPolicy{Name: state.PolicyAnonymous}, gone: []string{"anonymous"}},
		"user": {later: state.RevokeUser{Name: "alice"},
			gone: []string{"alice management", "invitation second", "link one-time"}},
		"used invitation": {
			later: state.Login{Invitation: "first", SecretHash: "first", AccessorID: "c", TokenHash: "c"},
			gone:  []string{"invitation first"}},
		"demotion": {later: token("bob", state.TokenClient, "viewer"),
			gone: []string{"bob management"}, have: []string{"bob client"}},
		"issuer": {later: state.DeleteSSOIssuer{Name: "company"}, gone: []string{"rule a operator", "sso client"}},
	} {
		later := *old
		later.want(nil, c.later)

		isGone := func(s string) bool { return slices.Contains(c.gone, s) }
		want := slices.DeleteFunc(slices.Concat(before, c.have), isGone)
		slices.Sort(want)
		if len(want) != len(before)+len(c.have)-len(c.gone) {
			t.Fatalf("%s: the backup lacks one of %q: %q", name, c.gone, before)
		}
		if got := access(old.snap.WithRevocations(later.snap)); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}

	if after := access(old.snap); !slices.Equal(after, before) {
		t.Errorf("the original has changed to %q", after)
	}
}
