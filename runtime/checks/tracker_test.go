package checks

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// TestStatus feeds a Tracker one result every 10s, starting 5s after the task, and compares the statuses. The letters
// are p(assing), w(arning), c(ritical), - for pending and R for a restart.
func TestStatus(t *testing.T) {
	for name, test := range map[string]struct {
		check         state.ServiceCheck
		results, want string
	}{
		"status follows each result":       {results: "pwcp", want: "pwcp"},
		"first failure is in grace period": {results: "cccp", want: "-ccp"},
		"initial status in grace period":   {state.ServiceCheck{InitialStatus: "critical"}, "cp", "cp"},
		"thresholds": {state.ServiceCheck{SuccessBeforePassing: 2, FailuresBeforeCritical: 3},
			"ppccpccc", "-ppppppc"},
		"warning before critical": {state.ServiceCheck{FailuresBeforeCritical: 3, FailuresBeforeWarning: 2},
			"pccccp", "ppwccp"},
		"no warning before the first pass": {state.ServiceCheck{FailuresBeforeCritical: 3, FailuresBeforeWarning: 2},
			"ccccp", "---cp"},
		"three failures restart the task": {withRestart(3, 0, false), "pccpccc", "pccpccR"},
		"warnings count as failures":      {withRestart(2, 0, false), "pww", "pwR"},
		"ignore_warnings":                 {withRestart(2, 0, true), "pwwwcc", "pwwwcR"},
		"no restart during grace":         {withRestart(1, 30*time.Second, false), "cccc", "---R"},
		"success does not shorten grace":  {withRestart(1, 30*time.Second, false), "pccc", "pccR"},
		"no restart without a limit":      {withRestart(0, 0, false), "pcccccc", "pcccccc"},
	} {
		c := test.check
		c.Interval = 10 * time.Second
		s := NewTracker(&c)
		got := ""
		age := 5 * time.Second
		for _, r := range test.results {
			status := map[rune]string{'p': state.CheckPassing, 'w': state.CheckWarning, 'c': state.CheckCritical}[r]
			restart := s.Observe(status, "", age)
			letter := s.status[:1]
			switch {
			case restart:
				letter = "R"
			case s.status == state.CheckPending:
				letter = "-"
			}
			got += letter
			age += c.Interval
		}
		if got != test.want {
			t.Errorf("%s: after %s got %s, want %s", name, test.results, got, test.want)
		}
	}
}

// TestFlapDamping feeds a Tracker one result per second from a flapping check.
func TestFlapDamping(t *testing.T) {
	alternating := strings.Repeat("pc", 150)
	for name, test := range map[string]struct {
		results, want string // + means passing for 10s; want lists each status change
		updates       int    // number of updates sent to the servers
	}{
		"two changes are not damped":         {"p+cp+", "pcp", 3},
		"third change is damped":             {"p+cpcp", "pcpc", 4},
		"third change is an improvement":     {"cpcpp", "cpc", 4},
		"changes expire after a minute":      {"p+cp++++++cp", "pcpcp", 5},
		"warning to critical is one change":  {"pwcpp", "pwcp", 4},
		"damping ends after passing for 30s": {"p+cpcp+++", "pcpcp", 5},
		"failure restarts the 30s":           {"p+cpcp++cp++", "pcpc", 4},
		"steady failure sends no updates":    {"pcpc" + strings.Repeat("c", 300), "pcpc", 4},
		"alternating for five minutes":       {alternating, "pcpc", 4},
		"warnings are damped too":            {"pwpwpwpw", "pwpw", 4},
	} {
		c := state.ServiceCheck{Interval: time.Second}
		s := NewTracker(&c)
		got := ""
		updates := 0
		age := 5 * time.Second
		for _, r := range strings.ReplaceAll(test.results, "+", strings.Repeat("p", 10)) {
			prev, held := s.status, s.held
			s.Observe(map[rune]string{'p': state.CheckPassing, 'w': state.CheckWarning,
				'c': state.CheckCritical}[r], "", age)
			if s.status != prev {
				got += s.status[:1]
			}
			if s.status != prev || s.held && !held {
				updates++
			}
			age += c.Interval
		}
		if got != test.want || updates != test.updates {
			t.Errorf("%s: got %s with %d updates, want %s with %d", name, got, updates, test.want, test.updates)
		}
	}
}

func withRestart(limit int, grace time.Duration, ignore bool) state.ServiceCheck {
	return state.ServiceCheck{CheckRestart: &state.CheckRestart{Limit: limit, Grace: grace, IgnoreWarnings: ignore}}
}

// TestStartup checks that a new run is probed every second until the check passes, and that these probes do not reach
// the check_restart limit sooner than probes at the normal interval would.
func TestStartup(t *testing.T) {
	c := withRestart(3, 0, false)
	c.Interval = 30 * time.Second
	s, age := NewTracker(&c), time.Duration(0)
	for !s.Observe(state.CheckCritical, "", age) {
		if got := s.Next(); got != time.Second {
			t.Fatalf("at %s the next probe is after %s, want 1s", age, got)
		}
		age += time.Second
	}
	if want := 90 * time.Second; age != want {
		t.Errorf("restarted after %s, want %s", age, want)
	}
	s.Observe(state.CheckPassing, "", age)
	if got := s.Next(); got != c.Interval {
		t.Errorf("after passing, the next probe is after %s, want %s", got, c.Interval)
	}
}

// TestRestore checks that a restored status has no grace period.
func TestRestore(t *testing.T) {
	s := NewTracker(&state.ServiceCheck{Interval: time.Minute})
	s.Restore(state.CheckPassing, "")
	s.Observe(state.CheckCritical, "refused", 0)
	if s.Status() != state.CheckCritical {
		t.Errorf("status %s, want critical", s.Status())
	}
}

func TestAcceptable(t *testing.T) {
	for _, test := range []struct {
		update, passes string
	}{{"", "p"}, {state.OnUpdateHealthy, "p"}, {state.OnUpdateIgnoreWarnings, "pw"}, {state.OnUpdateIgnore, "-pwc"}} {
		got := ""
		for _, status := range []string{"-", state.CheckPassing, state.CheckWarning, state.CheckCritical} {
			if Acceptable(&state.ServiceCheck{OnUpdate: test.update}, status) {
				got += status[:1]
			}
		}
		if got != test.passes {
			t.Errorf("on_update %q: accepted %q, want %q", test.update, got, test.passes)
		}
	}
}

// TestFirstProbesBackOff checks that a task that starts quickly does not wait a second for its next probe.
func TestFirstProbesBackOff(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{
		0: 50 * time.Millisecond, time.Second: 250 * time.Millisecond, time.Minute: time.Second,
	} {
		tr := NewTracker(&state.ServiceCheck{Type: state.CheckHTTP, Interval: 10 * time.Second})
		tr.SetGroup(&state.TaskGroup{})
		tr.Observe(state.CheckCritical, "", age)
		if got := tr.Next(); got != want {
			t.Errorf("at %s: next probe in %s, want %s", age, got, want)
		}
	}
}

// TestSingletonIsProbedEagerly checks that the probes of a starting singleton add little to its downtime.
func TestSingletonIsProbedEagerly(t *testing.T) {
	for singleton, want := range map[bool]time.Duration{false: time.Second, true: 100 * time.Millisecond} {
		tr := NewTracker(&state.ServiceCheck{Type: state.CheckScript, Interval: 10 * time.Second})
		tr.SetGroup(&state.TaskGroup{Singleton: singleton})
		tr.Observe(state.CheckCritical, "", 400*time.Millisecond)
		if got := tr.Next(); got != want {
			t.Errorf("singleton %v: next probe in %s, want %s", singleton, got, want)
		}
		tr.Observe(state.CheckPassing, "", 500*time.Millisecond)
		if got := tr.Next(); got != 10*time.Second {
			t.Errorf("singleton %v: after passing, next probe in %s, want the interval", singleton, got)
		}
	}
}

func TestAttemptThatDidNotRunChangesNothing(t *testing.T) {
	for _, status := range []string{state.CheckPassing, state.CheckCritical} {
		tracker := NewTracker(&state.ServiceCheck{Interval: time.Second, CheckRestart: &state.CheckRestart{Limit: 1}})
		tracker.Restore(status, "")

		if restart := tracker.Observe(state.CheckPending, "", time.Hour); restart || tracker.Status() != status {
			t.Errorf("a %s check became %s, restart = %t", status, tracker.Status(), restart)
		}
	}
}

// TestCause feeds a Tracker one result every 10s: p(assing), c(ritical) or t(imed out). It compares the final cause.
func TestCause(t *testing.T) {
	for results, want := range map[string]cause.Code{
		"pt": cause.CheckTimedOut, "ptttttttttt": cause.CheckTimedOut, "pcpt": cause.CheckTimedOut,
		"pcpcp": cause.CheckDamped, "ptptp": cause.CheckDamped, "ptptpt": cause.CheckTimedOut,
		"tt": "", "ptp": "", "ptc": "", "pct": "", "ptptpc": "",
	} {
		for _, probe := range []*state.Probe{nil, {Interval: time.Second, SuccessThreshold: 1, FailureThreshold: 1}} {
			tr := NewTracker(&state.ServiceCheck{Interval: time.Second})
			tr.SetProbe(probe)
			for i, r := range results {
				switch age := time.Duration(i+1) * 10 * time.Second; r {
				case 't':
					tr.ObserveTimeout("", age)
				case 'p':
					tr.Observe(state.CheckPassing, "", age)
				default:
					tr.Observe(state.CheckCritical, "", age)
				}
			}

			if probe != nil {
				want = ""
			}
			if got := tr.Cause(); got != want {
				t.Errorf("after %s, with the probe %v: got %q, want %q", results, probe, got, want)
			}
		}
	}
}

func TestTimeoutsCountTowardsCheckRestart(t *testing.T) {
	c := withRestart(2, 0, false)
	tr := NewTracker(&c)
	tr.Observe(state.CheckPassing, "", 0)
	if tr.ObserveTimeout("", time.Second) || !tr.ObserveTimeout("", 2*time.Second) {
		t.Error("the second timeout does not restart the task")
	}
}

func TestRestoreCause(t *testing.T) {
	for _, recorded := range []cause.Code{"", cause.CheckTimedOut} {
		tr := NewTracker(&state.ServiceCheck{Interval: time.Second})
		tr.Restore(state.CheckCritical, "")
		tr.RestoreCause(recorded)
		tr.ObserveTimeout("", 0)
		if got := tr.Cause(); got != recorded {
			t.Errorf("got %q, want %q", got, recorded)
		}
	}
}
