package sched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/state"
)

var clockTestStart = time.Date(2027, 6, 1, 12, 0, 30, 0, time.UTC)

// skewedLeader launches one periodic job by a clock that can be set.
type skewedLeader struct {
	*world
	calendar Calendar
	correct  time.Duration // the offset of a correct clock
	slots    []int64       // for which a launch was proposed
}

func newSkewedLeader(w *world) *skewedLeader {
	l := &skewedLeader{world: w, correct: time.Duration(clockTestStart.UnixNano() - w.now)}
	l.setClock(0, false)
	return l
}

func (l *skewedLeader) schedule(spec string) {
	l.register(job("bill", func(j *state.Job) {
		j.Type, j.Periodic = state.JobTypeBatch, &state.Periodic{Spec: spec, Enabled: true}
	}))
}

func (l *skewedLeader) setClock(skew time.Duration, stepped bool) {
	l.now++
	l.must(state.SetDates{Term: l.term, Ahead: l.correct + skew, Time: l.now, Stepped: stepped})
	l.wait(0)
}

func (l *skewedLeader) wait(d time.Duration) {
	for end := l.now + int64(d); ; l.now += int64(time.Minute) {
		cmds, _ := l.calendar.Launches(l.snap(), l.now, l.snap().Date(l.now))
		for _, cmd := range cmds {
			l.must(cmd)
			l.slots = append(l.slots, cmd.(state.LaunchJobs).Launches[0].Slot)
		}
		if l.now >= end {
			return
		}
	}
}

// The scripts start on day 1 at 12:00:30. "step" sets the clock's error during a term, and "boot" before one.
func TestLaunchesUnderWrongClocks(t *testing.T) {
	const daily, often = "0 13 * * *", "* * * * *"
	for name, c := range map[string]struct{ spec, script, want string }{
		"behind":             {daily, "job wait=2h step=-72h wait=1m step=0 wait=24h", "1T13:00 2T13:00"},
		"never due":          {daily, "job boot=-72h wait=1m step=0", ""},
		"due while behind":   {daily, "job step=-60h wait=2h step=0", "1T13:00"},
		"registered behind":  {daily, "step=-72h job wait=1m boot=0 wait=1h", "1T13:00"},
		"registered ahead":   {daily, "boot=72h job wait=1m step=0 wait=1h", "1T13:00"},
		"new job is not run": {daily, "job step=75h wait=2h step=0", "1T13:00"},
		"ran early":          {daily, "job boot=2h wait=1m step=0 wait=25h", "1T13:00 2T13:00"},
		"resumes":            {often, "job wait=1m boot=2h step=0 wait=1m", "1T12:01 1T14:01 1T12:02"},
		"outage, then wrong": {daily, "job boot=-72h step=48h", "2T13:00"},
		"interval":           {"@every 24h", "job wait=1h step=-72h step=0 wait=23h", "2T12:00"},
	} {
		l := newSkewedLeader(newWorld(t, Options{}))
		for word := range strings.FieldsSeq(c.script) {
			verb, arg, _ := strings.Cut(word, "=")
			switch d, _ := time.ParseDuration(arg); verb {
			case "job":
				l.schedule(c.spec)
			case "wait":
				l.wait(d)
			default:
				l.setClock(d, verb == "step")
			}
		}

		var got []string
		for _, slot := range l.slots {
			got = append(got, time.Unix(slot, 0).UTC().Format("2T15:04"))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: launched %v, want %s", name, got, c.want)
		}
	}
}

func TestNoSlotRepeatsOrIsLostAfterACorrection(t *testing.T) {
	skews := rapid.SampledFrom([]time.Duration{0, 3 * time.Minute, -4 * time.Minute, 9 * time.Minute, 99 * time.Hour,
		-99 * time.Hour, 5 * time.Second, -40 * time.Second})
	rapid.Check(t, func(rt *rapid.T) {
		l := newSkewedLeader(newWorld(rt, Options{}))
		l.schedule("* * * * *")
		for i := range 6 {
			l.setClock(skews.Draw(rt, fmt.Sprint("skew ", i)), rapid.Bool().Draw(rt, "stepped"))
			l.wait(time.Duration(rapid.IntRange(0, 4).Draw(rt, "minutes")) * time.Minute)
		}
		l.setClock(0, true)
		corrected := time.Unix(0, l.snap().Date(l.now)).Truncate(time.Minute).Unix()
		l.wait(12 * time.Minute)

		launched := map[int64]bool{}
		for _, slot := range l.slots {
			if launched[slot] {
				rt.Fatalf("slot %d repeats in %v", slot, l.slots)
			}
			launched[slot] = true
		}
		for slot := corrected + 60; slot <= corrected+12*60; slot += 60 {
			if !launched[slot] {
				rt.Fatalf("slot %d is missing from %v", slot, l.slots)
			}
		}
	})
}
