package orders

import (
	"testing"
	"time"
)

const start = int64(1000 * time.Hour)

// TestLimitsHoldInEveryWindow orders as fast as the holds allow and checks every window.
func TestLimitsHoldInEveryWindow(t *testing.T) {
	var failing, renewed *History
	var budget Budget
	for name, c := range map[string]struct {
		limit  int
		window time.Duration
		order  func(date int64) bool
	}{
		"failures": {5, time.Hour, func(date int64) bool {
			if failing.Hold("ca", 0).Until > date {
				return false
			}
			failing = failing.Start("ca", date).Finish(date, false, true, 0)
			return true
		}},
		"duplicates": {5, 7 * 24 * time.Hour, func(date int64) bool {
			if renewed.Hold("ca", 90*24*time.Hour).Until > date {
				return false
			}
			renewed = renewed.Start("ca", date).Finish(date, true, true, 0)
			return true
		}},
		"orders": {300, 3 * time.Hour, func(date int64) (ok bool) {
			budget, ok = budget.Take("ca", 300, date)
			return ok
		}},
	} {
		var dates []int64
		for date := start; date < start+4*int64(c.window); date += int64(c.window / 1000) {
			for c.order(date) {
				dates = append(dates, date)
			}
		}
		if len(dates) < 2*c.limit {
			t.Errorf("%s: only %d orders", name, len(dates))
		}
		for i := c.limit; i < len(dates); i++ {
			if took := time.Duration(dates[i] - dates[i-c.limit]); took < c.window {
				t.Fatalf("%s: %d orders within %s", name, c.limit+1, took)
			}
		}
	}
	if hold := renewed.Hold("ca", 24*time.Hour); hold.Until != 0 {
		t.Errorf("short-lived certificates are held: %+v", hold)
	}
	if hold := failing.Hold("other", 0).Later(budget.Hold("other")); hold.Until != 0 {
		t.Errorf("another CA is held: %+v", hold)
	}
}

func TestWhichFailuresCount(t *testing.T) {
	var local, interrupted *History
	for range 5 {
		local = local.Start("ca", start).Finish(start, false, false, 0)
		interrupted = interrupted.Start("ca", start)
	}
	if hold := local.Hold("ca", 0); hold.Until != 0 {
		t.Errorf("orders that the CA never validated: %+v", hold)
	}
	if hold := interrupted.Hold("ca", 0); hold.Until != start+int64(time.Hour) {
		t.Errorf("orders without a result: %+v", hold)
	}
	if got := Backoff(30); got != 24*time.Hour {
		t.Errorf("the backoff after a week is %s", got)
	}
}
