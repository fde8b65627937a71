package state

import (
	"errors"
	"testing"
	"time"
)

func TestRenewACLToken(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	h.must(FoundTrust{Term: testTerm, Keyring: Keyring{Certificate: []byte("c"), Key: []byte("k")},
		Founder: TrustedNode{NodeID: "s1", Key: "s1", Server: true}})
	start := h.snap().LatestTime()
	at := func(minutes int) int64 { return start + int64(minutes)*int64(time.Minute) }
	for _, i := range []Invitation{
		{ID: "renewable", TokenTTL: time.Hour}, {ID: "fixed", TokenTTL: time.Hour, FixedExpiry: true}, {ID: "released"},
	} {
		i.SecretHash = "s"
		i.Uses = 1
		i.TTL = time.Hour
		i.Role = RoleUser
		i.Policies = []string{"viewer"}
		h.must(Invite{Invitation: i, Time: start})
		h.must(Login{Invitation: i.ID, SecretHash: "s", AccessorID: i.ID, TokenHash: i.ID, Time: start})
	}

	// An update neither drops the period nor adds one.
	for id, period := range map[string]time.Duration{"renewable": 0, "fixed": time.Hour} {
		h.must(PutACLToken{Time: at(1),
			Token: &ACLToken{AccessorID: id, Type: TokenClient, Policies: []string{"developer"}, Period: period}})
	}
	h.must(RenewACLToken{AccessorID: "renewable", Time: at(50)})
	for _, id := range []string{"fixed", "released"} {
		if err, _ := h.try(RenewACLToken{AccessorID: id, Time: at(50)}).(error); !errors.Is(err, ErrConflict) {
			t.Errorf("renew %s: %v", id, err)
		}
	}
	for id, end := range map[string]int64{"renewable": at(110), "fixed": at(60)} {
		if token := h.snap().ACLToken(id); token.Expired(end-1) || !token.Expired(end) {
			t.Errorf("%s expires after %s", id, token.TTL)
		}
	}
	if token := h.snap().ACLToken("released"); token.TTL != 0 {
		t.Errorf("the token of an invitation without a lifetime expires after %s", token.TTL)
	}
	if err, _ := h.try(RenewACLToken{AccessorID: "renewable", Time: at(110)}).(error); !errors.Is(err, ErrNotFound) {
		t.Errorf("renew an expired token: %v", err)
	}
}

func TestTokenLifetimesNeedLevel4(t *testing.T) {
	for i, c := range []struct {
		cmd  Command
		want int
	}{
		{Invite{}, 3}, {Invite{Invitation: Invitation{TokenTTL: time.Hour}}, 4},
		{PutACLToken{Token: &ACLToken{TTL: time.Hour}}, 3}, {PutACLToken{Token: &ACLToken{Period: time.Hour}}, 4},
		{RenewACLToken{}, 4},
	} {
		if got := c.cmd.info().level; got != c.want {
			t.Errorf("%d: %T needs level %d, want %d", i, c.cmd, got, c.want)
		}
	}
}
