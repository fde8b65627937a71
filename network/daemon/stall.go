package daemon

import (
	"errors"
	"time"

	"github.com/drover-io/drover/internal/proc"
)

// A watchdog counts ticks instead of reading a clock, so that time during which the agent itself did not run does not
// count against the process. All limits apply only while a response is outstanding.
const (
	WatchdogTick = time.Second
	slowTicks    = 5           // until the node reports that the process does not respond
	idleTicks    = 5           // without doing any work: the process is stopped or deadlocked
	spinTime     = time.Minute // of CPU time and of real time: the process is looping, not starved
	maxTicks     = 600         // regardless of what the process does
)

// ResponseLimit is the longest time for which a process that does not respond is left running.
const ResponseLimit = maxTicks * WatchdogTick

// ErrHung is the error of a connection whose process a watchdog has killed.
var ErrHung = errors.New("it hung and was killed")

// Stall is what a watchdog has observed since a process's last response.
type Stall struct {
	ticks, idle int
	first, last proc.Sample
}

// Add records the sample of one tick.
func (s *Stall) Add(now proc.Sample) {
	if s.ticks == 0 {
		s.first, s.last = now, now
	}
	s.ticks++
	if !now.BusySince(s.last) {
		s.idle++
	}
	s.last = now
}

// Slow reports whether the stall is long enough to report.
func (s *Stall) Slow() bool { return s.ticks >= slowTicks }

// Hung reports whether the process should be killed.
func (s *Stall) Hung() bool {
	spins := s.last.CPU-s.first.CPU >= spinTime && time.Duration(s.ticks)*WatchdogTick >= spinTime
	return s.idle >= idleTicks || spins || s.ticks >= maxTicks
}
