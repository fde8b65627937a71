package backupnode

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

func TestDue(t *testing.T) {
	day := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	at := func(text string) time.Time {
		d, err := time.ParseDuration(text)
		if err != nil {
			return time.Time{}
		}
		return day.Add(d)
	}
	hourly, nightly := state.SnapshotSchedule{Every: time.Hour}, state.SnapshotSchedule{Cron: "0 3 * * *"}
	for _, c := range []struct {
		name             string
		schedule         state.SnapshotSchedule
		last, since, now string
		want             bool
	}{
		{"the first is taken at once", hourly, "", "20m", "20m", true},
		{"within the hour", hourly, "20m", "20m", "59m", false},
		{"a delay does not shift the next", hourly, "1h5s", "0s", "2h", true},
		{"a period does not repeat", hourly, "2h", "0s", "1h59m50s", false},
		{"cron waits for its first time", nightly, "", "4h", "26h", false},
		{"cron at its time", nightly, "", "4h", "27h", true},
		{"cron once per time", nightly, "3h", "0s", "3h1s", false},
		{"cron catches up after a restart", nightly, "3h", "100h", "100h", true},
		{"a time does not repeat", nightly, "27h", "1h", "26h59m50s", false},
		{"cron in the past", state.SnapshotSchedule{Cron: "0 3 * * * 2020"}, "", "0s", "30h", false},
	} {
		if got, err := due(c.schedule, at(c.last), at(c.since), at(c.now)); got != c.want || err != nil {
			t.Errorf("%s: got %v, %v", c.name, got, err)
		}
	}
}

func TestExpired(t *testing.T) {
	now := time.Now()
	hourly := state.SnapshotSchedule{Every: time.Hour, Keep: 2}
	nightly := state.SnapshotSchedule{Cron: "0 3 * * *", Keep: 1}
	by := func(s state.SnapshotSchedule, name string) pool.Snapshot {
		return pool.Snapshot{Name: name, Kind: pool.Scheduled, Schedule: scheduleName(s)}
	}
	all := []pool.Snapshot{
		{Name: "mine", Kind: pool.Manual}, {Name: "lost-1", Kind: pool.Lost}, {Name: "base", Kind: pool.Base},
		by(state.SnapshotSchedule{Every: time.Minute}, "of-a-removed-schedule"),
		by(nightly, "n1"), by(hourly, "h1"), by(nightly, "n2"), by(hourly, "h2"), by(hourly, "h3"),
	}
	got := slices.Concat(expired(history(hourly, all), 2, now), expired(history(nightly, all), 1, now))
	if !slices.Equal(got, []string{"h1", "n1"}) {
		t.Errorf("got %v", got)
	}
	if got := keepOf(hourly, []state.SnapshotSchedule{{Every: time.Hour, Keep: 3}, hourly}); got != 3 {
		t.Errorf("the larger of two equal schedules must apply, got %v", got)
	}
}

func TestOnlyARestoreHoldsSnapshots(t *testing.T) {
	type r = pool.Retention
	for name, c := range map[string]struct {
		old, present r
		want         bool
	}{
		"lowered by a user":      {r{Keep: 7}, r{Keep: 2}, false},
		"lowered by a restore":   {r{Keep: 7}, r{Keep: 6, Restore: 1}, true},
		"unchanged by a restore": {r{Keep: 2}, r{Keep: 2, Restore: 1}, false},
		"later":                  {r{Keep: 2, Restore: 1, Held: true}, r{Keep: 2, Restore: 1}, true},
		"a second restore":       {r{Keep: 2, Restore: 1, Held: true}, r{Keep: 3, Restore: 2}, true},
		"changed afterwards":     {r{Keep: 2, Restore: 1, Held: true}, r{Keep: 3, Restore: 1}, false},
		"unknown, too many":      {r{}, r{Keep: 4, Restore: 1}, true},
		"unknown, within keep":   {r{}, r{Keep: 5, Restore: 1}, false},
	} {
		if got := retention(c.old, c.present, 5); got.Held != c.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestRetentionIgnoresOrderOfArrival(t *testing.T) {
	now := time.Now()
	hourly := state.SnapshotSchedule{Every: time.Hour, Keep: 2}
	at := func(name string, offset time.Duration) pool.Snapshot {
		return pool.Snapshot{Name: name, Kind: pool.Scheduled, Schedule: scheduleName(hourly), Time: now.Add(offset)}
	}
	all := []pool.Snapshot{
		at("future", time.Hour), at("c", -time.Hour), at("b", -2*time.Hour), at("a", -3*time.Hour), at("d", 0),
	}

	if got := expired(history(hourly, all), 2, now); !slices.Equal(got, []string{"b", "a"}) {
		t.Errorf("got %v, want [b a]", got)
	}
}

func TestOnlyLargeChangesAreSteps(t *testing.T) {
	var w clockWatch
	now := time.Unix(1_800_000_000, 0)
	for i, step := range []time.Duration{0, time.Second, 48 * time.Hour, 0, -48 * time.Hour} {
		now = now.Add(time.Hour + step)
		if stepped := w.advance(now, time.Hour); stepped != (step.Abs() > stepTolerance) {
			t.Errorf("reading %d: stepped %t", i, stepped)
		}
	}
}
