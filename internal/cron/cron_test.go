package cron

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestNext(t *testing.T) {
	const layout = "2006-01-02 15:04:05"
	for _, c := range []struct{ exprs, zone, after, want string }{
		{"30 2 * * *", "", "2027-03-28 00:00:00", "28T02:30:00Z 29T02:30:00Z"},
		{"@daily", "", "2027-03-28 00:00:00", "29T00:00:00Z 30T00:00:00Z"},
		{"0 0 1 1 * 2027", "", "2026-12-31 23:59:59", "01T00:00:00Z never"},
		{"*/20 * * * * * *", "", "2027-03-28 00:00:00", "28T00:00:20Z 28T00:00:40Z 28T00:01:00Z"},
		{"0 9 * * MON-FRI; 0 12 * * SAT", "", "2027-03-26 10:00:00", "27T12:00:00Z 29T09:00:00Z"},
		{"0 0 L * *", "", "2027-02-10 00:00:00", "28T00:00:00Z 31T00:00:00Z"},

		// Berlin skips 02:00 to 03:00 on 28 March.
		{"30 2 * * *", "Europe/Berlin", "2027-03-27 00:00:00", "27T02:30:00+01:00 28T03:00:00+02:00 29T02:30:00+02:00"},
		{"0,30 2 * * *", "Europe/Berlin", "2027-03-28 00:00:00", "28T03:00:00+02:00 29T02:00:00+02:00"},
		{"0 2 * * *;0 3 * * *", "Europe/Berlin", "2027-03-28 00:00:00", "28T03:00:00+02:00 29T02:00:00+02:00"},
		{"5 * * * *", "Europe/Berlin", "2027-03-28 01:00:00", "28T01:05:00+01:00 28T03:05:00+02:00 28T04:05:00+02:00"},

		// Berlin repeats 02:00 to 03:00 on 31 October.
		{"30 2 * * *", "Europe/Berlin", "2027-10-31 00:00:00", "31T02:30:00+02:00 01T02:30:00+01:00"},
		{"0 */2 * * *", "Europe/Berlin", "2027-10-31 01:00:00", "31T02:00:00+02:00 31T04:00:00+01:00"},
		{"0 3 * * *", "Europe/Berlin", "2027-10-31 01:00:00", "31T03:00:00+01:00"},
		{"30 * * * *", "Europe/Berlin", "2027-10-31 01:59:00", "31T02:30:00+02:00 31T02:30:00+01:00 31T03:30:00+01:00"},

		// Cairo skips midnight on 30 April, Lord Howe Island skips half an hour, and Samoa skipped a day.
		{"@daily", "Africa/Cairo", "2027-04-29 12:00:00", "30T01:00:00+03:00 01T00:00:00+03:00"},
		{"15 2 * * *", "Australia/Lord_Howe", "2027-10-02 12:00:00", "03T02:30:00+11:00 04T02:15:00+11:00"},
		{"0 12 30 12 *", "Pacific/Apia", "2011-12-29 13:00:00", "31T00:00:00+14:00 30T12:00:00+14:00"},
	} {
		s, err := Parse(strings.Split(c.exprs, ";"), c.zone)
		if err != nil {
			t.Errorf("%s: %v", c.exprs, err)
			continue
		}
		at, err := time.ParseInLocation(layout, c.after, s.zone)
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range strings.Fields(c.want) {
			got := "never"
			if at = s.Next(at); !at.IsZero() {
				got = at.Format("02T15:04:05Z07:00")
			}
			if got != want {
				t.Errorf("%s in %s after %s: time %d is %s, want %s", c.exprs, c.zone, c.after, i+1, got, want)
				break
			}
		}
	}
}

func TestParseErrors(t *testing.T) {
	for expr, want := range map[string]string{
		"": "0 fields", "* * * *": "4 fields", "* * * * * * * *": "8 fields", "TZ=UTC 0 0 * * *": "syntax error",
		"61 * * * *": "'61'", "@every 5m": "use @hourly", "@reboot": "use @hourly",
		"0 0 31 2 *": "never matches", "5-1 * * * *": "never matches",
	} {
		if _, err := Parse([]string{expr}, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", expr, err, want)
		}
	}
	for _, zone := range []string{"Local", "Europe/Atlantis", "../etc/passwd"} {
		if _, err := Parse([]string{"@daily"}, zone); err == nil || !strings.Contains(err.Error(), "time zone") {
			t.Errorf("zone %q: got %v", zone, err)
		}
	}
}

// TestEachSlotOnce compares Next and Last with a minute-by-minute reference across both daylight saving transitions.
func TestEachSlotOnce(t *testing.T) {
	changes := []time.Time{ // Berlin, New York, and Lord Howe Island (which shifts by half an hour)
		time.Date(2027, 3, 28, 1, 0, 0, 0, time.UTC), time.Date(2027, 10, 31, 1, 0, 0, 0, time.UTC),
		time.Date(2027, 3, 14, 7, 0, 0, 0, time.UTC), time.Date(2027, 11, 7, 6, 0, 0, 0, time.UTC),
		time.Date(2027, 10, 2, 15, 30, 0, 0, time.UTC), time.Date(2027, 4, 3, 15, 0, 0, 0, time.UTC),
	}
	zones := []string{"Europe/Berlin", "Europe/Berlin", "America/New_York", "America/New_York", "Australia/Lord_Howe",
		"Australia/Lord_Howe"}
	rapid.Check(t, func(t *rapid.T) {
		i := rapid.IntRange(0, len(changes)-1).Draw(t, "change")
		hour := rapid.SampledFrom([]string{"*", "*/2", "2", "3", "1-3", "0,2"}).Draw(t, "hour")
		minute := rapid.SampledFrom([]string{"0", "*/15", "7,30", "59"}).Draw(t, "minute")
		expr := fmt.Sprintf("%s %s * * *", minute, hour)
		s, err := Parse([]string{expr}, zones[i])
		if err != nil {
			t.Fatal(err)
		}
		from := changes[i].Add(-5 * time.Hour)
		to := changes[i].Add(5 * time.Hour)
		want := referenceTimes(s, from, to)
		var got []time.Time
		for at := s.Next(from); !at.After(to); at = s.Next(at) {
			got = append(got, at)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%s in %s:\ngot  %v\nwant %v", expr, zones[i], got, want)
		}
		until := from.Add(time.Duration(rapid.IntRange(0, 600).Draw(t, "minutes")) * time.Minute)
		var last time.Time
		for _, at := range want {
			if !at.After(until) {
				last = at
			}
		}
		if got := s.Last(from, until); !got.Equal(last) {
			t.Fatalf("%s in %s: last up to %s is %s, want %s", expr, zones[i], until.In(s.zone), got, last)
		}
	})
}

// referenceTimes computes the scheduled times by checking the wall clock every minute. A slot is due when the clock
// first reaches or passes it. For an hourly expression, a slot is due whenever the clock matches it.
func referenceTimes(s *Schedule, from, to time.Time) (due []time.Time) {
	e := s.exprs[0]
	matches := func(wall time.Time) bool { return e.cron.Next(wall.Add(-time.Second)).Equal(wall) }
	latest := wallClock(from.In(s.zone))
	for at := from.Add(time.Minute); !at.After(to); at = at.Add(time.Minute) {
		at := at.In(s.zone)
		wall := wallClock(at)
		hit := e.hourly && matches(wall)
		for !e.hourly && latest.Before(wall) {
			latest = latest.Add(time.Minute)
			hit = hit || matches(latest)
		}
		if hit {
			due = append(due, at)
		}
	}
	return due
}

func TestLastOverLongInterval(t *testing.T) {
	s, err := Parse([]string{"* * * * * * *"}, "")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	if got := s.Last(now.AddDate(-10, 0, 0), now); !got.Equal(now) {
		t.Errorf("got %s", got)
	}
}
