package checkstatus

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// TestStatus plays results, one an interval of 10 s, p(assing) w(arning) c(ritical), and compares the statuses, with
// R where the task is restarted. The first result comes 5 s after the start of the task.
func TestStatus(t *testing.T) {
	for name, test := range map[string]struct {
		check         state.ServiceCheck
		results, want string
	}{
		"a status follows each result":      {results: "pwcp", want: "pwcp"},
		"a first failure is still starting": {results: "cccp", want: "-ccp"},
		"an initial status holds meanwhile": {state.ServiceCheck{InitialStatus: "critical"}, "cp", "cp"},
		"thresholds": {state.ServiceCheck{SuccessBeforePassing: 2, FailuresBeforeCritical: 3},
			"ppccpccc", "-ppppppc"},
		"a warning on the way": {state.ServiceCheck{FailuresBeforeCritical: 3, FailuresBeforeWarning: 2},
			"pccccp", "ppwccp"},
		"no warning before the first pass": {state.ServiceCheck{FailuresBeforeCritical: 3, FailuresBeforeWarning: 2},
			"ccccp", "---cp"},
		"three failures in a row restart it": {withRestart(3, 0, false), "pccpccc", "pccpccR"},
		"warnings count, too":                {withRestart(2, 0, false), "pww", "pwR"},
		"unless they are ignored":            {withRestart(2, 0, true), "pwwwcc", "pwwwcR"},
		"nothing counts in the grace":        {withRestart(1, 30*time.Second, false), "cccc", "---R"},
		"a good answer does not end it":      {withRestart(1, 30*time.Second, false), "pccc", "pccR"},
		"no limit, no restart":               {withRestart(0, 0, false), "pcccccc", "pcccccc"},
	} {
		c := test.check
		c.Interval = 10 * time.Second
		s := New(&c)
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

// TestHold plays results, one a second, of a check that keeps changing.
func TestHold(t *testing.T) {
	second := strings.Repeat("pc", 150)
	for name, test := range map[string]struct {
		results, want string // + is passing for 10 s; a status counts until another one does
		says          int    // how often the cluster is told
	}{
		"two changes are two changes":           {"p+cp+", "pcp", 3},
		"the third one is held":                 {"p+cpcp", "pcpc", 4},
		"also when it is a good one":            {"cpcpp", "cpc", 4},
		"a minute later they count anew":        {"p+cp++++++cp", "pcpcp", 5},
		"from bad to worse is one change":       {"pwcpp", "pwcp", 4},
		"until it has passed for 30 s":          {"p+cpcp+++", "pcpcp", 5},
		"where one failure begins it anew":      {"p+cpcp++cp++", "pcpc", 4},
		"a check that fails for good is silent": {"pcpc" + strings.Repeat("c", 300), "pcpc", 4},
		"it may alternate for five minutes":     {second, "pcpc", 4},
		"warnings are better than failures":     {"pwpwpwpw", "pwpw", 4},
	} {
		c := state.ServiceCheck{Interval: time.Second}
		s := New(&c)
		got := ""
		said := 0
		age := 5 * time.Second
		for _, r := range strings.ReplaceAll(test.results, "+", strings.Repeat("p", 10)) {
			was, held := s.status, s.held
			s.Observe(map[rune]string{'p': state.CheckPassing, 'w': state.CheckWarning,
				'c': state.CheckCritical}[r], "", age)
			if s.status != was {
				got += s.status[:1]
			}
			if s.status != was || s.held && !held {
				said++
			}
			age += c.Interval
		}
		if got != test.want || said != test.says {
			t.Errorf("%s: got %s, told %d times, want %s and %d", name, got, said, test.want, test.says)
		}
	}
}

func withRestart(limit int, grace time.Duration, ignore bool) state.ServiceCheck {
	return state.ServiceCheck{CheckRestart: &state.CheckRestart{Limit: limit, Grace: grace, IgnoreWarnings: ignore}}
}

// TestStartup: a new run is probed every second until the check passes, and those probes do not bring check_restart's
// limit closer than probes at the check's interval would.
func TestStartup(t *testing.T) {
	c := withRestart(3, 0, false)
	c.Interval = 30 * time.Second
	s, age := New(&c), time.Duration(0)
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

// TestRestore: a restored status has no grace period.
func TestRestore(t *testing.T) {
	s := New(&state.ServiceCheck{Interval: time.Minute})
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
			t.Errorf("on_update %q: %q serve, want %q", test.update, got, test.passes)
		}
	}
}
