package cron

import (
	"sync"
	"testing"
	"time"
)

func TestExpressionIsParsedOnce(t *testing.T) {
	allocs := testing.AllocsPerRun(10, func() {
		if _, err := Parse([]string{"*/5 1-3 * * mon-fri"}, ""); err != nil {
			t.Fatal(err)
		}
	})
	if allocs > 5 {
		t.Errorf("got %.0f allocations for an expression that has been parsed before, want at most 5", allocs)
	}
}

func TestSchedulesOfOneExpressionAreIndependent(t *testing.T) {
	var schedules [4]*Schedule
	for i := range schedules {
		var err error
		if schedules[i], err = Parse([]string{"0 12 L * *"}, ""); err != nil {
			t.Fatal(err)
		}
		if i > 0 && schedules[i].exprs[0].cron == schedules[0].exprs[0].cron {
			t.Fatal("two schedules share an expression, which Next modifies")
		}
	}

	var wg sync.WaitGroup
	for i, lastDay := range []int{31, 28, 31, 30} {
		wg.Go(func() {
			first := time.Date(2027, time.January+time.Month(i), 1, 0, 0, 0, 0, time.UTC)
			want := first.AddDate(0, 0, lastDay-1).Add(12 * time.Hour)
			for range 1000 {
				if got := schedules[i].Next(first); !got.Equal(want) {
					t.Errorf("after %s: got %s, want %s", first, got, want)
					return
				}
			}
		})
	}
	wg.Wait()
}
