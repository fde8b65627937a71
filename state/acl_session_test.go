package state

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// TestSessionFollowsItsOwner checks that a session has its owner's current policies and does not outlive the owner.
func TestSessionFollowsItsOwner(t *testing.T) {
	h := newTestStore(t)
	alice := ACLToken{AccessorID: "alice", SecretHash: "a", Name: "alice", Type: TokenClient,
		Policies: []string{"viewer"}, TTL: time.Hour}
	link := CreateLoginLink{AccessorID: "link", SecretHash: "l",
		Owner: TokenOwner{AccessorID: "alice", SecretHash: "a"}}
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	h.mustFail(link, ErrNotFound)
	h.must(PutACLToken{Token: &alice})
	start := h.snap().LatestTime()
	effective := func(hash string, after time.Duration) *ACLToken {
		return h.snap().EffectiveToken(h.snap().ACLToken(hash), start+int64(after))
	}
	link.Time = start + int64(time.Minute)
	h.must(link)
	if got := effective("l", time.Minute); got.Type != TokenOneTime || got.Policies != nil {
		t.Errorf("the link itself has permissions: %+v", got)
	}
	if effective("l", time.Minute+LoginLinkTTL) != nil {
		t.Error("the link does not expire")
	}
	h.must(ExchangeACLToken{OneTime: "l", AccessorID: "session", SecretHash: "s", Time: link.Time})
	h.mustFail(ExchangeACLToken{OneTime: "l", AccessorID: "again", SecretHash: "s2", Time: link.Time}, ErrNotFound)
	h.mustFail(PutACLToken{Token: &ACLToken{AccessorID: "session", Type: TokenManagement}}, ErrConflict)

	alice.Policies = []string{"monitor"}
	h.must(PutACLToken{Token: &alice})
	got := effective("s", time.Hour-1)
	if got == nil || got.Type != TokenClient || !slices.Equal(got.Policies, alice.Policies) ||
		got.TTL != 59*time.Minute || got.Actor() != "alice (alice)" {
		t.Errorf("the session is %+v", got)
	}
	if effective("s", time.Hour) != nil {
		t.Error("the session outlives its owner")
	}
	h.must(DeleteACLToken{AccessorID: "alice"})
	if effective("s", 2*time.Minute) != nil {
		t.Error("the session survives the deletion of its owner")
	}
}

// TestSessionsAreLimited checks that a user cannot fill the token table, and that new links do not evict sessions.
func TestSessionsAreLimited(t *testing.T) {
	h := newTestStore(t)
	link := func(id string) CreateLoginLink {
		return CreateLoginLink{AccessorID: id, SecretHash: id, Owner: TokenOwner{AccessorID: "bob", SecretHash: "b"}}
	}
	if err, _ := h.try(link("early")).(error); !errors.Is(err, ErrLevel) {
		t.Errorf("below level 4: %v", err)
	}
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	h.must(PutACLToken{Token: &ACLToken{AccessorID: "bob", SecretHash: "b", Type: TokenManagement}})
	for i := range 3 * maxOwned {
		id := fmt.Sprint("link", i)
		h.must(link(id))
		if i <= maxOwned {
			h.must(ExchangeACLToken{OneTime: id, AccessorID: fmt.Sprint("s", i), SecretHash: fmt.Sprint("s", i)})
		}
	}
	s := h.snap()
	if n := len(slices.Collect(s.ACLTokens())); n != 1+2*maxOwned || s.ACLToken("s0") != nil ||
		s.ACLToken("s1") == nil {
		t.Errorf("%d tokens; the oldest session is %v, the next %v", n, s.ACLToken("s0"), s.ACLToken("s1"))
	}
}
