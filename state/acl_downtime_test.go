package state

import (
	"testing"
	"time"
)

func TestCredentialsAgeDuringAnOutage(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		dates []SetDates
		valid bool
	}{
		"short outage":           {[]SetDates{{Ahead: time.Minute}}, true},
		"long outage":            {[]SetDates{{Ahead: day}}, false},
		"outage, no battery":     {[]SetDates{{Ahead: -day}, {Ahead: day, Stepped: true}}, false},
		"reboot, no battery":     {[]SetDates{{Ahead: -day}, {Ahead: time.Minute, Stepped: true}}, true},
		"outage, corrected late": {[]SetDates{{Ahead: day, Stepped: true}}, false},
		"created in 1970":        {[]SetDates{{Ahead: 50 * 365 * day, Stepped: true}}, true},
		"wrong start, repaired":  {[]SetDates{{Ahead: day}, {Stepped: true}}, true},
		"outage, then an error":  {[]SetDates{{Ahead: day}, {Stepped: true}, {Ahead: day, Stepped: true}}, false},
	} {
		h := storeWithInvitation(t, Invitation{Uses: -1, TTL: 2*day + time.Hour})
		now := int64(2 * day)
		put := func(id string) {
			h.must(PutACLToken{Time: now,
				Token: &ACLToken{AccessorID: id, SecretHash: id, Type: TokenManagement, TTL: time.Hour}})
		}
		put("old")
		backup := h.snap()
		for _, set := range c.dates {
			set.Term, set.Time = testTerm, now+1
			h.must(set)
			now += 2
			put("new") // deletes expired tokens
			h.must(DeleteACLToken{AccessorID: "new"})
		}
		put("new")
		h.must(NoteTime{Term: testTerm, Time: now + 1})

		restored, err := h.snap().Adopt(backup, 1)
		if err != nil {
			t.Fatal(err)
		}
		for i, s := range []*Snapshot{h.snap(), restored, h.snap().Recovered("e", 1)} {
			for _, id := range []string{"old", "new"} {
				got, want := s.TokenEndDate(s.ACLToken(id)), h.snap().TokenEndDate(h.snap().ACLToken(id))
				if got != want {
					t.Errorf("%s, state %d: the expiry of %s has moved by %s", name, i, id, time.Duration(got-want))
				}
			}

			token := s.EffectiveToken(s.ACLToken("old"), now) != nil
			invitation := s.CheckInvitation(Enrol{Invitation: "i", SecretHash: "h", Time: now}) == nil
			if token != c.valid || invitation != c.valid || s.EffectiveToken(s.ACLToken("new"), now) == nil {
				t.Errorf("%s, state %d: token %t, invitation %t", name, i, token, invitation)
			}
		}
	}
}

func TestOldBackupRefusesCredentialsBeforeALeaderIsElected(t *testing.T) {
	const day = 24 * time.Hour
	h := storeWithInvitation(t, Invitation{Uses: -1, TTL: 10 * day})
	h.must(PutACLToken{Time: 1000,
		Token: &ACLToken{AccessorID: "a", SecretHash: "a", Type: TokenManagement, TTL: 10 * day}})

	s := h.snap()
	for _, age := range []time.Duration{6 * day, 9 * day, 11 * day} {
		s = s.Refounded(TrustedNode{NodeID: "s"}, "e", 9, int64(age))
		token := s.EffectiveToken(s.ACLToken("a"), s.LatestTime()) != nil
		invitation := s.CheckInvitation(Enrol{Invitation: "i", SecretHash: "h", Time: s.LatestTime()}) == nil
		if want := age < 10*day; token != want || invitation != want {
			t.Errorf("after %s: token %t, invitation %t", age, token, invitation)
		}
	}
}

func TestOldBackupRefusesTokenThatWasRenewedAfterItsLastChange(t *testing.T) {
	const day = 24 * time.Hour
	h := storeWithInvitation(t, Invitation{Uses: -1, TTL: day})
	h.must(PutACLToken{Time: 1000,
		Token: &ACLToken{AccessorID: "a", SecretHash: "a", Type: TokenManagement, TTL: 30 * day, Period: 30 * day}})
	h.must(RenewACLToken{AccessorID: "a", Time: int64(5 * day)})

	backup := h.snap().clone()
	_, backup.meta.LatestTime = backup.newest()
	for age, want := range map[time.Duration]bool{34 * day: true, 36 * day: false} {
		s := backup.Refounded(TrustedNode{NodeID: "s"}, "e", 9, int64(age))
		if got := s.EffectiveToken(s.ACLToken("a"), s.LatestTime()) != nil; got != want {
			t.Errorf("after %s: valid = %t, want %t", age, got, want)
		}
	}
}
