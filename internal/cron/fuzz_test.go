package cron

import (
	"testing"
	"time"
)

// FuzzParse checks that an accepted schedule only moves forward.
func FuzzParse(f *testing.F) {
	for _, expr := range []string{"*/5 * * * *", "@daily", "0 0 L * *", "30 2 15W * 5#3", "0 0 0 29 2 * 2028-2040"} {
		f.Add(expr, uint32(1_774_746_000))
	}
	f.Fuzz(func(t *testing.T, expr string, seconds uint32) {
		s, err := Parse([]string{expr}, "Europe/Berlin")
		if err != nil {
			return
		}
		now := time.Unix(int64(seconds), 0)
		if next := s.Next(now); !next.IsZero() && !next.After(now) {
			t.Fatalf("Next(%s) = %s, want a later time", now, next)
		}
	})
}
