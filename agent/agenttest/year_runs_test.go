package agenttest

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
)

// yearSchedule computes scheduled times, or slots, without the product's cron package.
type yearSchedule struct {
	hour        int
	zone        *time.Location
	onlySundays bool
}

func (s yearSchedule) cron() string {
	if s.onlySundays {
		return fmt.Sprintf("30 %d * * 0", s.hour)
	}
	return fmt.Sprintf("30 %d * * *", s.hour)
}

// around returns the last slot up to a date, and the one after it.
func (s yearSchedule) around(date time.Time) (last, next time.Time) {
	for d := date.Day() - 8; ; d++ {
		switch slot := time.Date(date.Year(), date.Month(), d, s.hour, 30, 0, 0, s.zone).UTC(); {
		case s.onlySundays && slot.In(s.zone).Weekday() != time.Sunday:
		case slot.After(date):
			return last, slot
		default:
			last = slot
		}
	}
}

// runLedger is the program of every task. It records the runs as the machines see them, and decides which ones fail.
type runLedger struct {
	y         *simulatedYear
	schedules map[string]yearSchedule

	mu         sync.Mutex
	broken     map[string]bool
	started    map[jobSlot]time.Time
	newest     map[string]string // allocation by job
	failing    map[string]int    // see failures
	owedFrom   time.Time         // earlier slots may have been missed because of a wrong clock
	violations error
}

type jobSlot struct {
	job  string
	slot int64
}

func newRunLedger(y *simulatedYear) *runLedger {
	berlin, err := time.LoadLocation("Europe/Berlin")
	y.must(nil, err)
	return &runLedger{
		y: y, owedFrom: y.began, broken: map[string]bool{}, started: map[jobSlot]time.Time{},
		newest: map[string]string{}, failing: map[string]int{},
		schedules: map[string]yearSchedule{
			"backup":  {hour: 2, zone: time.UTC},
			"report":  {hour: 15, zone: berlin},
			"cleanup": {hour: 2, zone: time.UTC, onlySundays: true},
		},
	}
}

type idleProgram struct{}

func (idleProgram) Signal(syscall.Signal) {}
func (idleProgram) Close()                {}

func (l *runLedger) launch(spec runtime.TaskSpec) (fake.Program, error) {
	job, suffix, periodic := strings.Cut(spec.Env["NOMAD_JOB_ID"], "/periodic-")
	if !periodic && job != "migrate" {
		return idleProgram{}, nil
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	slot, _ := strconv.ParseInt(suffix, 10, 64) // 0 for a job that runs once
	run, date := jobSlot{job, slot}, time.Unix(slot, 0).UTC()
	if first, ran := l.started[run]; ran {
		l.violations = errors.Join(l.violations, fmt.Errorf("Y1: %s ran twice for %s, first at %s", job, date, first))
	}
	if periodic && !l.isDue(job, date) {
		l.violations = errors.Join(l.violations, fmt.Errorf("Y2: %s ran for %s, which is not due", job, date))
	}
	l.started[run], l.newest[job] = l.y.now(), spec.ID.AllocID

	if !l.broken[job] {
		delete(l.failing, job)
		return nil, nil
	}
	if l.failing[job] == 0 {
		l.failing[job] = len(l.started)
	}
	return nil, errors.New("the job is broken")
}

func (l *runLedger) isDue(job string, slot time.Time) bool {
	s, active := l.schedules[job]
	if !active {
		return false
	}
	last, _ := s.around(l.y.shown())
	existed := slot.After(l.y.began) || l.y.misled.Load() < 0
	return slot.Equal(last) && existed
}

// nextSlot returns the first slot of any job after a date.
func (l *runLedger) nextSlot(date time.Time) time.Time {
	first := date.Add(year)
	for _, s := range l.schedules {
		if _, next := s.around(date); next.Before(first) {
			first = next
		}
	}
	return first
}

// missed returns an error if the clocks are right, and the latest slot of a job has not run.
func (l *runLedger) missed() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for job, s := range l.schedules {
		last, _ := s.around(l.y.now())
		owed := last.After(l.owedFrom) && l.y.misled.Load() == 0
		if _, ran := l.started[jobSlot{job, last.Unix()}]; owed && !ran {
			return fmt.Errorf("Y2: %s has not run for %s", job, last)
		}
	}
	return nil
}

// failures returns the jobs whose newest run has failed, each with a number that identifies its series of failures.
func (l *runLedger) failures() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.failing)
}

func (l *runLedger) newestAllocs() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.newest)
}

func (l *runLedger) setBroken(job string, broken bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.broken[job] = broken
}

func (l *runLedger) continueFrom(date time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.owedFrom = date
}

func (l *runLedger) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.started)
}

func (l *runLedger) err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.violations
}
