package sched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

// periodicOf parses a job's schedule: cron="0 3 * * *;@hourly" zone=Europe/Berlin overlap=prohibit.
func periodicOf(j *state.Job, k, v string) {
	if j.Periodic == nil {
		j.Periodic = &state.Periodic{Enabled: true}
	}
	switch {
	case k == "cron" && strings.HasPrefix(v, "@every"):
		j.Periodic.Spec = v
	case k == "cron":
		j.Periodic.Specs = strings.Split(v, ";")
	case k == "zone":
		j.Periodic.TimeZone = v
	case v == "prohibit":
		j.Periodic.ProhibitOverlap = true
	default:
		j.Periodic.Overlap = v
	}
}

// clock sets the leader's wall clock.
func (s *story) clock(date string) {
	at, err := time.Parse(time.RFC3339, date)
	if err != nil {
		s.t.Fatal(err)
	}
	s.w.must(state.SetDates{Term: s.w.term, Ahead: time.Duration(at.UnixNano() - s.w.now), Time: s.w.now})
}

// launch starts the jobs that are due and prints the next launch time.
func (s *story) launch() []string {
	var out []string
	for {
		snap := s.w.snap()
		date := snap.Date(s.w.now)
		cmds, wake := s.calendar.Launches(snap, s.w.now, date)
		if len(cmds) == 0 {
			if wake != 0 {
				next := time.Unix(0, date+wake-s.w.now).UTC()
				out = append(out, "next at "+next.Truncate(time.Second).Format(time.RFC3339))
			}
			return out
		}
		for _, cmd := range cmds {
			result := s.w.must(cmd)
			switch c := cmd.(type) {
			case state.StopJob:
				out = append(out, "stop "+c.JobID)
			case state.LaunchJobs:
				for _, l := range c.Launches {
					out = append(out, fmt.Sprintf("launch %s for %s", l.JobID,
						time.Unix(l.Slot, 0).UTC().Format(time.RFC3339)))
				}
				if r := result.(state.LaunchResult); r.Skipped > 0 {
					out = append(out, fmt.Sprintf("%d skipped", r.Skipped))
				}
			}
		}
	}
}

// TestLaunchesAcrossLeaders uses leaders with stale calendars and skewed clocks, whose commands are delayed, duplicated
// or lost. Only scheduled times may be launched, each at most once, and nothing may be due after a pass whose commands
// were applied.
func TestLaunchesAcrossLeaders(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(rt, Options{})
		start := time.Date(2027, 3, 28, 0, 50, 0, 0, time.UTC) // Berlin's clocks change at 1:00
		w.must(state.SetDates{Term: w.term, Ahead: time.Duration(start.UnixNano() - w.now), Time: w.now})
		j := job("backup", func(j *state.Job) {
			j.Type = state.JobTypeBatch
			j.Periodic = &state.Periodic{Specs: []string{"* * * * *", "30 2 * * *"}, TimeZone: "Europe/Berlin",
				Enabled: true}
		})
		w.register(j)
		schedule, err := j.Periodic.Schedule()
		if err != nil {
			rt.Fatal(err)
		}
		var leaders [3]Calendar
		skew := [3]time.Duration{0, 900 * time.Millisecond, -900 * time.Millisecond}
		var late []state.Command
		for range 300 {
			w.now += int64(rapid.IntRange(1, 20).Draw(rt, "seconds")) * int64(time.Second)
			leader := rapid.IntRange(0, 2).Draw(rt, "leader")
			cmds, _ := leaders[leader].Launches(w.snap(), w.now, w.snap().Date(w.now)+int64(skew[leader]))
			fate := rapid.SampledFrom([]string{"applied", "twice", "late", "lost"}).Draw(rt, "command")
			switch fate {
			case "twice":
				cmds = append(cmds, cmds...)
			case "late":
				late, cmds = append(late, cmds...), nil
			case "lost":
				cmds = nil
			}
			if rapid.IntRange(0, 9).Draw(rt, "deliver delayed commands") == 0 {
				cmds = append(late, cmds...)
				late = nil
				fate = "late"
			}
			for _, cmd := range cmds {
				w.must(cmd)
			}
			latest := schedule.Last(start, time.Unix(0, w.snap().Date(w.now)))
			if until := w.snap().Job("default", "backup").Runs.Until; fate == "applied" && leader == 0 &&
				!latest.IsZero() && until < latest.Unix() {
				rt.Fatalf("launched up to %s, want %s", time.Unix(until, 0), latest)
			}
		}
		end := time.Unix(0, w.snap().Date(w.now))
		slots, runs := map[string]bool{}, 0
		for at := schedule.Next(start); !at.After(end.Add(time.Second)); at = schedule.Next(at) {
			slots[state.PeriodicID("backup", at.Unix())] = true
		}
		for run := range w.snap().RunsOf("default", "backup") {
			runs++
			if !slots[run.ID] {
				rt.Fatalf("%s is not a scheduled time", run.ID)
			}
		}
		if runs == 0 {
			rt.Fatal("nothing was launched")
		}
	})
}
