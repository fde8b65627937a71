package state

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// storeWithInvitation returns a store with keys, a bootstrap server and an invitation.
func storeWithInvitation(t *testing.T, inv Invitation) *testStore {
	h := newTestStore(t).raise()
	h.mustFail(Invite{Invitation: Invitation{ID: "i", SecretHash: "h", Uses: -1, TTL: time.Hour}}, ErrConflict)
	h.must(FoundTrust{Term: testTerm, Keyring: Keyring{Certificate: []byte("c"), Key: []byte("k")},
		Founder: TrustedNode{NodeID: "a", Key: "ka", Server: true}})
	inv.ID, inv.SecretHash = "i", "h"
	h.must(Invite{Invitation: inv, Time: 100})
	return h
}

// TestInvitedRoles checks that joining machines become servers until there are three, unless a role is specified.
func TestInvitedRoles(t *testing.T) {
	for _, c := range []struct {
		invited string
		asked   []string
		want    string // s for a server, w for a worker
	}{
		{RoleAny, []string{"", "", "", ""}, "ssww"},
		{RoleAny, []string{RoleWorker, "", "", "", RoleServer}, "wssws"},
		{RoleWorker, []string{"", ""}, "ww"},
		{RoleServer, []string{"", "", "", RoleWorker}, "sssw"},
	} {
		h := storeWithInvitation(t, Invitation{Role: c.invited, Uses: -1, TTL: time.Hour})
		got := ""
		for i, role := range c.asked {
			id := string(rune('b' + i))
			h.must(Enrol{Invitation: "i", SecretHash: "h", NodeID: id, Key: "k" + id, Role: role, Time: 101})
			if h.snap().TrustedNode(id).Server {
				got += "s"
			} else {
				got += "w"
			}
		}
		if got != c.want {
			t.Errorf("invited as %q, asking for %q: %s, want %s", c.invited, c.asked, got, c.want)
		}
	}
}

// TestInvitationsExpire checks that invitations expire by use count, time and revocation, and that a retried join does
// not count as a use.
func TestInvitationsExpire(t *testing.T) {
	h := storeWithInvitation(t, Invitation{Role: RoleWorker, Uses: 1, TTL: time.Hour})
	enrol := Enrol{Invitation: "i", SecretHash: "h", NodeID: "b", Key: "kb", Time: 101}
	refuse := func(reason string, change func(*Enrol)) {
		t.Helper()
		c := enrol
		change(&c)
		if err, _ := h.try(c).(error); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%+v: %v, want %q", c, err, reason)
		}
	}
	refuse("invitation does not exist", func(c *Enrol) { c.SecretHash = "x" })
	refuse("invitation does not exist", func(c *Enrol) { c.Invitation = "x" })
	refuse("for workers", func(c *Enrol) { c.Role = RoleServer })
	h.must(enrol)
	h.must(enrol)
	refuse("used up", func(c *Enrol) { c.NodeID = "c" })
	refuse("used up", func(c *Enrol) { c.Key = "stolen" })

	h.must(Invite{Invitation: Invitation{ID: "j", SecretHash: "h", Uses: -1, TTL: time.Hour}, Time: 200})
	enrol.NodeID, enrol.Invitation = "d", "j"
	refuse("expired", func(c *Enrol) { c.Time = 201 + int64(time.Hour) })
	h.must(RevokeInvitation{ID: "j"})
	refuse("invitation does not exist", func(*Enrol) {})
	h.mustFail(RevokeInvitation{ID: "j"}, ErrNotFound)
}

// TestTrusts checks that only members are trusted, with their own key and role.
func TestTrusts(t *testing.T) {
	open := newTestStore(t).raise().snap()
	if !open.Trusts("anybody", "any key", true) {
		t.Error("a state without keys must give no verdict")
	}
	h := storeWithInvitation(t, Invitation{Role: RoleWorker, Uses: -1, TTL: time.Hour})
	h.must(Enrol{Invitation: "i", SecretHash: "h", NodeID: "b", Key: "kb", Time: 101})
	for _, c := range []struct {
		id, key      string
		server, want bool
	}{
		{"a", "ka", true, true}, {"b", "kb", false, true}, {"b", "kb", true, false}, {"b", "ka", false, false},
		{"c", "kb", false, false},
	} {
		if got := h.snap().Trusts(c.id, c.key, c.server); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
	h.mustFail(Expel{NodeID: "a"}, ErrConflict) // the only server
	h.must(Expel{NodeID: "b"})
	if h.snap().Trusts("b", "kb", false) {
		t.Error("a removed node is trusted")
	}
	h.mustFail(Expel{NodeID: "b"}, ErrNotFound)
}

// TestBackupsHaveNoKeys checks that a backup contains no keys, and that restoring it does not change the membership.
func TestBackupsHaveNoKeys(t *testing.T) {
	h := storeWithInvitation(t, Invitation{Role: RoleWorker, Uses: -1, TTL: time.Hour})
	h.must(Enrol{Invitation: "i", SecretHash: "h", NodeID: "b", Key: "kb", Time: 101})
	data := backedUp(t, h.snap())
	for _, word := range []string{"keyring", "trusted-nodes", "invitations"} {
		if strings.Contains(string(data), word) {
			t.Errorf("the backup has %s", word)
		}
	}
	h.must(Expel{NodeID: "b"})
	h.must(Enrol{Invitation: "i", SecretHash: "h", NodeID: "c", Key: "kc", Time: 102})
	s := adopted(t, h.store, readBackup(t, data), 5)
	if !s.Trusts("a", "ka", true) || s.Trusts("b", "kb", false) || !s.Trusts("c", "kc", false) || s.Keyring() == nil {
		t.Error("a restore changed the membership")
	}
}

// TestKeyRotation checks that each step of a key rotation is applied once, and that the first keys of an open cluster
// make its nodes members.
func TestKeyRotation(t *testing.T) {
	h := newTestStore(t).raise()
	at := func(secured bool, step, certificate, gossip string) {
		t.Helper()
		ring := h.snap().Keyring()
		if h.snap().Secured() != secured || h.snap().KeysStep() != step || string(ring.Certificate) != certificate ||
			string(ring.GossipKey) != gossip {
			t.Errorf("%+v, step %q; want %v %q %s %s", ring, h.snap().KeysStep(), secured, step, certificate, gossip)
		}
	}
	step := func() { h.must(StepKeys{Term: testTerm, Seen: h.snap().Keyring().ModifyIndex}) }
	note := NoteKeys{NodeID: "a", Key: "ka", Server: true}
	h.mustFail(note, ErrNotInvited)
	h.mustFail(TurnKeys{Next: KeyTurn{GossipKey: []byte("g")}}, ErrConflict)
	h.must(SecureCluster{Keyring: Keyring{Certificate: []byte("c1"), Key: []byte("k1"), GossipKey: []byte("g1")}})
	h.must(SecureCluster{Keyring: Keyring{Certificate: []byte("cx"), Key: []byte("kx")}})
	at(false, KeysLearn, "c1", "g1")
	h.must(note)
	note.Key = "ka2" // the node lost the response and its key
	h.must(note)
	if got := h.snap().TrustedNode("a").Key; got != "ka2" {
		t.Errorf("key %s, want the one from the node's last request", got)
	}
	note.Keys = h.snap().Keyring().ModifyIndex
	h.must(note)
	if got := h.snap().WithoutKeys(); len(got) > 0 {
		t.Errorf("without keys: %v", got)
	}
	h.mustFail(NoteKeys{NodeID: "a", Key: "stolen"}, ErrNotInvited)
	seen := h.snap().Keyring().ModifyIndex
	step()
	at(false, KeysUse, "c1", "g1")
	h.must(StepKeys{Term: testTerm, Seen: seen}) // from a slower leader
	at(false, KeysUse, "c1", "g1")
	step()
	at(true, "", "c1", "g1")
	h.mustFail(NoteKeys{NodeID: "b", Key: "kb"}, ErrNotInvited)

	next := KeyTurn{Certificate: []byte("c2"), Key: []byte("k2"), GossipKey: []byte("g2"), Link: []byte("l2")}
	h.must(TurnKeys{Next: next})
	h.mustFail(TurnKeys{Next: next}, ErrConflict)
	at(true, KeysLearn, "c1", "g1")
	step()
	at(true, KeysUse, "c2", "g2")
	if got := h.snap().Keyring(); string(got.Turn.Certificate) != "c1" || got.Turn.Key != nil || len(got.Links) != 1 ||
		string(got.Former[0]) != "c1" {
		t.Errorf("%+v, %+v", got, got.Turn)
	}
	step()
	at(true, "", "c2", "g2")
	next.Certificate = []byte("c3")
	next.GossipKey = []byte("g3")
	next.Distrust = true
	h.must(TurnKeys{Next: next})
	step()
	step()
	at(true, "", "c3", "g3")
	if got := h.snap().Keyring(); len(got.Links) > 0 || len(got.Former) > 0 {
		t.Errorf("a distrusted CA is still accepted: %+v", got)
	}
}

// TestWorkerInvitationScope checks that a worker invitation cannot replace a server or join another pool.
func TestWorkerInvitationScope(t *testing.T) {
	h := storeWithInvitation(t, Invitation{Role: RoleWorker, Pool: "dmz", Uses: -1, TTL: time.Hour})
	h.must(Invite{Invitation: Invitation{ID: "any", SecretHash: "h", Uses: -1, TTL: time.Hour}})
	for _, id := range []string{"b", "c", "d"} {
		h.must(Enrol{Invitation: "any", SecretHash: "h", NodeID: id, Key: id})
	}
	h.mustFail(Enrol{Invitation: "i", SecretHash: "h", NodeID: "a", Key: "x"}, ErrNotInvited)
	h.mustFail(Enrol{Invitation: "i", SecretHash: "h", NodeID: "d", Key: "x"}, ErrNotInvited)
	h.mustFail(Enrol{Invitation: "i", SecretHash: "h", NodeID: "e", Key: "x", Pool: "db"}, ErrNotInvited)
	h.must(Enrol{Invitation: "any", SecretHash: "h", NodeID: "c", Key: "new"})
	if !h.snap().MayServe("c") {
		t.Error("a reinstalled server has become a worker")
	}
}

// TestRemovedNodesLeaveNoRows checks that removed nodes do not grow the state.
func TestRemovedNodesLeaveNoRows(t *testing.T) {
	h := storeWithInvitation(t, Invitation{Role: RoleWorker, Uses: -1, TTL: time.Hour})
	before := len(backedUp(t, h.snap()))
	for i := range 10_000 {
		id := fmt.Sprint("n", i)
		h.must(Enrol{Invitation: "i", SecretHash: "h", NodeID: id, Key: id})
		h.must(Expel{NodeID: id})
	}
	if after := len(backedUp(t, h.snap())); after > before+100 { // indexes have more digits
		t.Errorf("the state has %d bytes, had %d", after, before)
	}
}

// A member's public key is no secret, so repeating its request must not get the cluster's keys with a void invitation.
func TestVoidInvitationsCannotRepeatAJoin(t *testing.T) {
	h := storeWithInvitation(t, Invitation{Uses: 1, TTL: time.Hour})
	h.must(Invite{Time: 101, Invitation: Invitation{ID: "user", SecretHash: "h", Role: RoleUser, Uses: 1,
		TTL: time.Hour, Policies: []string{"viewer"}}})
	joined := Enrol{Invitation: "i", SecretHash: "h", NodeID: "b", Key: "kb", Time: 101}
	h.must(joined)
	if err := h.snap().CheckInvitation(joined); err != nil {
		t.Errorf("a retry: %v", err)
	}

	for name, change := range map[string]func(*Enrol){
		"expired":        func(c *Enrol) { c.Time += int64(time.Hour) },
		"used up":        func(c *Enrol) { c.NodeID = "a" },
		"for a user":     func(c *Enrol) { c.Invitation = "user" },
		"as a user node": func(c *Enrol) { c.Invitation, c.Role = "user", RoleUser },
	} {
		c := joined
		change(&c)
		if err := h.snap().CheckInvitation(c); !errors.Is(err, ErrNotInvited) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestLoginRepeatsOnlyUntilItsInvitationExpires(t *testing.T) {
	h := storeWithInvitation(t, Invitation{Uses: 1, TTL: time.Hour})
	h.must(Invite{Time: 101, Invitation: Invitation{ID: "user", SecretHash: "h", Role: RoleUser, User: "bob", Uses: 1,
		TTL: time.Hour, Policies: []string{"viewer"}}})
	first := Login{Invitation: "user", SecretHash: "h", AccessorID: "a", TokenHash: strings.Repeat("a", 64), Time: 101}
	h.must(first)

	late, second := first, first
	late.Time += int64(time.Hour)
	second.TokenHash = strings.Repeat("b", 64)
	for c, want := range map[Login]error{first: nil, late: ErrNotInvited, second: ErrNotInvited} {
		if err := h.snap().CheckLogin(c); !errors.Is(err, want) {
			t.Errorf("%+v: got %v, want %v", c, err, want)
		}
	}
}
