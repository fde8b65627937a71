package cron

import (
	"strings"
	"testing"
	"time"
)

func TestLastDayOfLeapYear(t *testing.T) {
	for expr, want := range map[string]string{
		"0 0 29 2 * 2096":   "2096-02-29T00:00:00+01:00",
		"0 12 31 12 * 2040": "2040-12-31T12:00:00+01:00",
		"0 0 1 1 * 2041":    "2041-01-01T00:00:00+01:00",
	} {
		s, err := Parse([]string{expr}, "Europe/Berlin")
		if err != nil {
			t.Fatal(err)
		}
		for _, after := range []time.Time{time.Unix(0, 0), time.Date(2040, 12, 31, 6, 0, 0, 0, time.UTC)} {
			if got := s.Next(after).Format(time.RFC3339); got != want {
				t.Errorf("%s after %s: got %s, want %s", expr, after, got, want)
			}
		}
	}
}

func TestReversedRanges(t *testing.T) {
	for _, expr := range []string{"5-1 * * * *", "* 22-2 * * *", "* * * DEC-feb/2,5-1 *", "5-1 * * * * * *"} {
		if _, err := Parse([]string{expr}, ""); err == nil || !strings.Contains(err.Error(), "is reversed") {
			t.Errorf("%s: %v", expr, err)
		}
	}
	if _, err := Parse([]string{"1,5-1 * * feb-dec *"}, ""); err != nil {
		t.Error(err)
	}
}

// FuzzSchedule checks that no expression panics or hangs, and that time moves forward.
func FuzzSchedule(f *testing.F) {
	f.Add("*/5 1-3 L jan-mar 1#2 2030-2099", uint32(0))
	f.Add("0 0 0 15W * 5L *", uint32(2240524800))
	f.Fuzz(func(t *testing.T, expr string, seconds uint32) {
		s, err := Parse([]string{expr}, "America/New_York")
		if err != nil {
			return
		}
		after := time.Unix(int64(seconds), 0)
		if next := s.Next(after); !next.IsZero() && !next.After(after) {
			t.Errorf("%q after %s is due at %s", expr, after, next)
		}
	})
}
