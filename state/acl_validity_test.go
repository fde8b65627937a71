package state_test

import (
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestSessionEndsWithItsOwner(t *testing.T) {
	valid := func(owner state.TokenOwner) func(*st.Cluster) bool {
		return func(c *st.Cluster) bool {
			session := &state.ACLToken{Type: state.TokenSession, Owner: &owner, CreateIndex: 5}
			return c.Snapshot().EffectiveToken(session, c.Now) != nil
		}
	}

	st.Check(t, nil, valid(state.TokenOwner{AccessorID: "alice", SecretHash: "h"}), st.Cases[bool]{
		true: {"user": st.Row(&state.ACLToken{AccessorID: "alice", SecretHash: "h"})},
		false: {
			"revoked":       nil,
			"expired":       st.Row(&state.ACLToken{AccessorID: "alice", SecretHash: "h", TTL: 1}),
			"secret reused": st.Row(&state.ACLToken{AccessorID: "bob", SecretHash: "h"}),
		},
	})
	st.Check(t, st.Row(&state.Keyring{}), valid(state.TokenOwner{NodeID: "a"}), st.Cases[bool]{
		true:  {"member": st.Row(&state.TrustedNode{NodeID: "a", CreateIndex: 4})},
		false: {"removed": nil, "joined again": st.Row(&state.TrustedNode{NodeID: "a", CreateIndex: 6})},
	})
}

func TestTokenGainsNothingThatItWasNotGiven(t *testing.T) {
	token := func(row state.ACLToken) st.Change {
		row.AccessorID, row.SecretHash = "id", "h"
		return st.Row(&row)
	}
	root := &state.TokenOwner{NodeID: "a"}

	exchanged := func(c *st.Cluster) string {
		cmd := state.ExchangeACLToken{OneTime: "h", AccessorID: "new", SecretHash: "new"}
		if got := c.After(cmd).ACLToken("new"); got != nil {
			return got.Type
		}
		return ""
	}
	st.Check(t, nil, exchanged, st.Cases[string]{
		state.TokenManagement: {"one-time": token(state.ACLToken{Type: state.TokenOneTime})},
		state.TokenSession:    {"login link": token(state.ACLToken{Type: state.TokenOneTime, Owner: root})},
		"": {
			"client":        token(state.ACLToken{Type: state.TokenClient}),
			"expired link":  token(state.ACLToken{Type: state.TokenOneTime, TTL: 1}),
			"revoked owner": token(state.ACLToken{Type: state.TokenOneTime, Owner: &state.TokenOwner{AccessorID: "x"}}),
		},
	})

	promote := state.PutACLToken{Token: &state.ACLToken{AccessorID: "id", Type: state.TokenManagement}}
	st.Check(t, nil, changes(promote), st.Cases[bool]{
		true:  {"update": token(state.ACLToken{})},
		false: {"update after revocation": nil, "update of a session": token(state.ACLToken{Owner: root})},
	})

	c := st.New(t, token(state.ACLToken{TTL: 1}))
	if s := c.After(promote); s.EffectiveToken(s.ACLTokenOf("id"), c.Now) != nil {
		t.Error("an update has revived an expired token")
	}
}

func TestRemovalWithoutATombstone(t *testing.T) {
	secure := st.Row(&state.Keyring{})
	st.Check(t, st.Lost("a"), func(c *st.Cluster) bool { return c.Snapshot().WasRemoved("a") }, st.Cases[bool]{
		true: {"lost without a key": secure},
		false: {
			"open cluster": nil,
			"only down":    st.All(secure, st.Down("a")),
			"has its key":  st.All(secure, st.Row(&state.TrustedNode{NodeID: "a"})),
		},
	})
}

func TestMisleadingTokenIsInvalid(t *testing.T) {
	read := []string{"read"}
	for name, token := range map[string]state.ACLToken{
		"valid":              {Type: state.TokenClient, Policies: read},
		"never expires":      {Type: state.TokenClient, Policies: read, TTL: -time.Hour},
		"ignores its policy": {Type: state.TokenManagement, Policies: read},
		"ignores its role":   {Type: state.TokenManagement, Roles: read},
		"grants nothing":     {Type: state.TokenClient},
	} {
		token.AccessorID = "id"
		if _, err := state.Encode(state.PutACLToken{Token: &token}); (err == nil) != (name == "valid") {
			t.Errorf("%s: got the error %v", name, err)
		}
	}
}
