package state

import (
	"testing"
	"time"
)

// minutely returns a store whose job "backup" has been due every minute since second 30.
func minutely(t *testing.T, level int) *testStore {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: level})
	h.must(RegisterJob{Job: backup(Periodic{}), Time: int64(30 * time.Second)})
	return h
}

func wantNextSlot(t *testing.T, s *Snapshot, want int64) {
	t.Helper()
	if got := s.NextSlot(s.Job("default", "backup"), s.Date(s.LatestTime())).Unix(); got != want {
		t.Errorf("level %d: the next slot is %d, want %d", s.Level(), got, want)
	}
}

func TestRestoreRepeatsNoSlot(t *testing.T) {
	for _, level := range []int{5, 6} {
		h, first := minutely(t, level), PeriodicID("backup", 60)
		h.launch(60)
		file := readBackup(t, backedUp(t, h.snap()))
		h.launch(120)
		h.must(NoteTime{Term: testTerm, Time: int64(190 * time.Second)})
		if s, err := h.snap().Adopt(file, 9); err != nil || s.Job("default", first).Stop {
			t.Errorf("an active run was not kept: %v", err)
		}

		h.must(StopJob{Namespace: "default", JobID: first})
		restored := adopted(t, h.store, file, 9)
		wantNextSlot(t, restored, 180) // known to be overdue
		if restored.RunActive(restored.Job("default", first)) {
			t.Error("a run that has ended is active again")
		}

		empty := newTestStore(t).raise()
		empty.must(SetDates{Term: testTerm, Ahead: 190 * time.Second, Time: 1000})
		restored = adopted(t, empty.store, file, 9)
		wantNextSlot(t, restored, 240)
		if got := unixSeconds(restored.Date(restored.LatestTime())); got != 190 {
			t.Errorf("the restore moved the date to %d", got)
		}
	}
}

// Cluster time itself leaps if a cluster is restored by a wrong clock, or boots with one below level 6.
func TestSlotsContinueAfterClusterTimeLeaps(t *testing.T) {
	for _, level := range []int{5, 6} {
		h, wrong := minutely(t, level), int64(wrongByAYear+70*time.Second)
		h.must(NoteTime{Term: testTerm, Time: wrong})
		if level == 6 {
			h.snap().markRestored(level)
		}
		h.launch(unixSeconds(wrong) - 10)

		h.must(SetDates{Term: testTerm, Ahead: -wrongByAYear, Time: wrong + int64(time.Second)})
		wantNextSlot(t, h.snap(), 120)
		wantNextSlot(t, h.raise().snap(), 120)
	}
}

func TestEarlySlotIsRememberedWithoutHistory(t *testing.T) {
	h := minutely(t, 5)
	h.must(SetDates{Term: testTerm, Ahead: 100 * time.Second, Time: int64(40 * time.Second)})
	h.launch(120)
	h.must(SetDates{Term: testTerm, Time: int64(50 * time.Second)})
	h.must(NoteTime{Term: testTerm, Time: int64(time.Minute)})
	h.launch(60)

	for run := range h.snap().RunsOf("default", "backup") {
		if got := h.snap().IsOnlyRecordOfSlot(run); got != (run.slot() == 120) {
			t.Errorf("%s must be kept: %t", run.ID, got)
		}
	}
	wantNextSlot(t, h.snap(), 180)
	wantNextSlot(t, h.raise().snap(), 180)
	if h.snap().Job("default", "backup").Runs.History == nil {
		t.Error("level 6 did not store the history")
	}
}

func TestSlotsContinueAfterManyJumps(t *testing.T) {
	h, now := minutely(t, 6), int64(40*time.Second)
	for i := range int64(maxClockOffsets + 9) {
		h.must(SetDates{Term: testTerm, Ahead: wrongByAYear + time.Duration(i)*time.Hour, Time: now + i, Stepped: true})
		h.launch(unixSeconds(h.snap().Date(now+i)) - 40)
	}
	if s := h.snap(); s.LatestDate(1)-1 != int64(s.meta.Dates.offsetAt(s.LatestTime())) {
		t.Error("corrections were dropped")
	}

	h.must(SetDates{Term: testTerm, Time: int64(50 * time.Second)})
	wantNextSlot(t, h.snap(), 60)
}

// The job is registered at the second offset, and each offset lasts for 100 s.
func TestFirstSlotAfterJumps(t *testing.T) {
	for name, c := range map[string]struct {
		ahead   []time.Duration // in minutes
		stepped bool            // the last change
		want    int64
	}{
		"restart while behind":      {[]time.Duration{0, 0, 1, 600}, true, 599*60 + 240},
		"outage after a correction": {[]time.Duration{120, 0, 180}, false, 240},
		"due while ahead":           {[]time.Duration{0, 120, 0}, true, 240},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestStore(t).raise()
			for i, minutes := range c.ahead {
				at, last := int64(i+1)*int64(100*time.Second), i == len(c.ahead)-1
				h.must(SetDates{Term: testTerm, Ahead: minutes * time.Minute, Time: at, Stepped: last && c.stepped})
				if i == 1 {
					h.must(RegisterJob{Job: backup(Periodic{}), Time: at + 1})
				}
			}
			wantNextSlot(t, h.snap(), c.want)
		})
	}
}

func wantOmitted(t *testing.T, s *Snapshot, want int64) {
	t.Helper()
	if got := max(0, s.OmittedSlot(s.Job("default", "backup"), s.Date(s.LatestTime())).Unix()); got != want {
		t.Errorf("the omitted slot is %d, want %d", got, want)
	}
}

func TestSlotOmittedByAStepIsReportedUntilTheNextRun(t *testing.T) {
	h := minutely(t, 6)
	h.must(SetDates{Term: testTerm, Ahead: 2 * time.Minute, Time: int64(40 * time.Second), Stepped: true})
	wantOmitted(t, h.snap(), 120)
	h.launch(180)
	wantOmitted(t, h.snap(), 0)
}

func TestForcedRunMakesUpForAnOmittedSlot(t *testing.T) {
	h := minutely(t, 6)
	h.must(SetDates{Term: testTerm, Ahead: 2 * time.Minute, Time: int64(40 * time.Second), Stepped: true})

	run := PeriodicID("backup", 161)
	h.must(DispatchJob{Namespace: "default", JobID: "backup", RunID: run})
	h.must(StopJob{Namespace: "default", JobID: run, Purge: true})
	wantOmitted(t, h.snap(), 0)
}

func TestRefoundedClusterOmitsDueSlots(t *testing.T) {
	s := minutely(t, 6).snap().Refounded(TrustedNode{NodeID: "s"}, "e", 9, int64(2*time.Hour+time.Second))
	wantNextSlot(t, s, 7260)
	wantOmitted(t, s, 7200)

	s.meta.Passive = &passiveState{}
	s, _ = s.With(s.Index()+1, testTerm, ActivateCluster{Time: s.LatestTime() + int64(time.Minute)})
	wantNextSlot(t, s, 7320)
	wantOmitted(t, s, 7260)
}

func TestRestoreRepeatsNoRunOfAPurgedJob(t *testing.T) {
	h, run := minutely(t, 6), PeriodicID("backup", 60)
	h.launch(60)
	file := readBackup(t, backedUp(t, h.snap()))
	for _, id := range []string{run, "backup"} {
		h.must(StopJob{Namespace: "default", JobID: id, Purge: true, Time: int64(70 * time.Second)})
	}

	s := adopted(t, h.store, file, 9)
	if s.RunActive(s.Job("default", run)) {
		t.Error("the run is active again")
	}
	wantOmitted(t, s, 60)
}
