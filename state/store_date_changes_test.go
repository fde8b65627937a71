package state

import (
	"testing"
	"time"
)

const wrongByAYear = 365 * 24 * time.Hour

// TestFutureDatesRecover stores dates by a clock that is ahead. Level 5 leaves the repair to the next level.
func TestFutureDatesRecover(t *testing.T) {
	for _, level := range []int{5, 6} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: testTerm, Level: level})
		h.must(TurnDataKey{ID: "k", Key: make([]byte, 32)})
		h.must(PutACMEAccount{Term: testTerm, Account: ACMEAccount{Key: SealedKey{DataKey: "k"}}})
		h.must(WantCertificates{Term: testTerm, Wishes: []CertificateWish{{Host: "a.example.com", Service: "a"}}})
		h.must(RegisterJob{Job: backup(Periodic{}), Time: int64(30 * time.Second)})

		h.must(SetDates{Term: testTerm, Ahead: wrongByAYear, Time: int64(time.Minute)})
		wrong := int64(wrongByAYear + time.Minute)
		budget, _ := OrderBudget{}.Take("ca", 300, wrong)
		h.must(StartOrders{Term: testTerm, Hosts: []string{"a.example.com"}, Budget: budget, Date: wrong})
		h.must(NoteOrder{Term: testTerm, Host: "a.example.com", Problem: "expired", Date: wrong})
		h.launch(unixSeconds(wrong))

		now := int64(70 * time.Second)
		h.must(SetDates{Term: testTerm, Time: now})
		if got := h.snap().NextSlot(h.snap().Job("default", "backup"), now).Unix(); got != 120 {
			t.Errorf("level %d: the next slot is %d", level, got)
		}

		snap := h.raise().snap()
		if hold := snap.NextAttempt(snap.Certificate("a.example.com"), now); hold.Until <= now ||
			hold.Until > now+int64(15*time.Second) {
			t.Errorf("level %d: got %+v, want the first backoff", level, hold)
		}
		j := snap.Job("default", "backup")
		if j.Runs.Until != 70 || snap.RanEarly(j, now) || !snap.RanEarly(j, wrong-int64(30*time.Second)) {
			t.Errorf("level %d: got %+v with %+v", level, j.Runs, j.Runs.History)
		}
	}
}

func TestJumpIsDoubtedForAWeek(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(SetDates{Term: testTerm, Ahead: wrongByAYear, Time: 1000, Stepped: true})
	snap := h.snap()
	if snap.DateDoubt() != wrongByAYear || snap.LatestDate(1) != 1+int64(wrongByAYear) {
		t.Errorf("doubt %s, latest date %d", snap.DateDoubt(), snap.LatestDate(1))
	}
	if !snap.UndoesDateJump(time.Hour-wrongByAYear) || snap.UndoesDateJump(-time.Hour) {
		t.Error("only a step of about the same size undoes a jump")
	}

	h.must(NoteTime{Term: testTerm, Time: 1000 + int64(doubtPeriod)})
	if got := h.snap().DateDoubt(); got != 0 {
		t.Errorf("doubt %s after a week", got)
	}
}

func TestElapsedIgnoresJumps(t *testing.T) {
	const start, hour = int64(2 * wrongByAYear), int64(time.Hour)
	for _, skew := range []time.Duration{wrongByAYear, -wrongByAYear} {
		h := newTestStore(t).raise()
		h.must(SetDates{Term: testTerm, Ahead: skew, Time: start + hour, Stepped: true})
		if got := h.snap().Elapsed(start, time.Unix(0, start+2*hour).Add(skew)); got != 2*time.Hour {
			t.Errorf("%s during an error of %s", got, skew)
		}

		h.must(SetDates{Term: testTerm, Time: start + 3*hour, Stepped: true})
		if got := h.snap().Elapsed(start+2*hour+int64(skew), time.Unix(0, start+4*hour)); got != 2*time.Hour {
			t.Errorf("%s after an error of %s", got, skew)
		}
	}
}

func TestRestoreWithAWrongClockHardlyAdvancesClusterTime(t *testing.T) {
	saved := newTestStore(t).raise().snap()
	restored := saved.Refounded(TrustedNode{NodeID: "s"}, "e", 9, int64(wrongByAYear))
	if got := time.Duration(restored.LatestTime() - saved.LatestTime()); got != maxRestoreGap {
		t.Errorf("cluster time has advanced by %s", got)
	}
}

func TestMisdatedBackupIsNotTheNewest(t *testing.T) {
	h := newTestStore(t).raise()
	for _, b := range []*Backup{{ID: "1", Time: 1}, {ID: "9", Time: int64(wrongByAYear)}, {ID: "2", Time: 2}} {
		h.must(ChangeBackups{Term: testTerm, Add: b, Time: 1000})
		if all := h.snap().Backups(); all[len(all)-1].ID != b.ID {
			t.Errorf("after backup %s, the newest is %s", b.ID, all[len(all)-1].ID)
		}
	}
}
