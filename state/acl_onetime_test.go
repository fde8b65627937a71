package state

import (
	"errors"
	"testing"
	"time"
)

// TestOneTimeTokens checks that a one-time token yields exactly one management token before it expires, and grants
// nothing else.
func TestOneTimeTokens(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	row := func(id string, ttl time.Duration) *ACLToken {
		return &ACLToken{AccessorID: id, SecretHash: "hash-" + id, Name: "root@m1", Type: TokenOneTime, TTL: ttl}
	}
	exchange := func(old, id string, at int64) any {
		return h.try(ExchangeACLToken{OneTime: old, AccessorID: id, SecretHash: "hash-" + id, Time: at})
	}
	now := h.snap().LatestTime()
	h.must(PutACLToken{Token: row("a", time.Minute), Time: now})
	h.must(PutACLToken{Token: row("b", time.Minute), Time: now})
	if err, _ := exchange("hash-a", "c", now+1).(error); err != nil {
		t.Fatal(err)
	}
	got := h.snap().ACLToken("hash-c")
	if got == nil || got.Type != TokenManagement || got.Name != "root@m1" || got.TTL != sessionTTL {
		t.Errorf("got %+v", got)
	}
	for name, result := range map[string]any{
		"used": exchange("hash-a", "d", now+2), "no one-time token": exchange("hash-c", "d", now+2),
		"expired": exchange("hash-b", "d", now+int64(time.Hour)),
	} {
		if err, _ := result.(error); !errors.Is(err, ErrNotFound) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, ttl := range []time.Duration{0, time.Hour} {
		if row("e", ttl).Validate() == nil {
			t.Errorf("a one-time token was accepted with a lifetime of %s", ttl)
		}
	}
}
