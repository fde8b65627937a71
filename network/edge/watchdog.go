package edge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/procstate"
)

// The watchdog counts ticks instead of reading a clock, so that time during which the agent itself did not run is not
// held against the edge. All limits apply while a response is due.
const (
	watchdogTick = time.Second
	slowTicks    = 5           // until the node reports that the edge does not respond
	idleTicks    = 5           // during which the edge does no work: it is stopped or deadlocked
	spinTime     = time.Minute // of CPU time, in at least as much real time: it is not starved but in a loop
	maxTicks     = 600         // whatever the edge does
)

// ResponseLimit is the longest time for which an edge that does not respond is left running.
const ResponseLimit = maxTicks * watchdogTick

var errHung = errors.New("it hung and was killed")

// silence is what the watchdog has seen of an edge since its last response.
type silence struct {
	ticks, idle int
	first, last procstate.Sample
}

// add records the sample of one tick.
func (s *silence) add(now procstate.Sample) {
	if s.ticks == 0 {
		s.first, s.last = now, now
	}
	s.ticks++
	if !now.BusySince(s.last) {
		s.idle++
	}
	s.last = now
}

func (s *silence) slow() bool { return s.ticks >= slowTicks }

func (s *silence) hung() bool {
	spins := s.last.CPU-s.first.CPU >= spinTime && time.Duration(s.ticks)*watchdogTick >= spinTime
	return s.idle >= idleTicks || spins || s.ticks >= maxTicks
}

// watch kills an edge that hangs, and reports one that is slow, until ctx ends. It then closes the connection, which
// interrupts whoever waits for the edge.
func (p *Process) watch(ctx context.Context, l *link) {
	defer func() { _ = l.conn.Close() }()
	var s silence
	for seen := 0; pause.For(ctx, watchdogTick) == nil; {
		due, responses := l.due()
		if !due || responses != seen {
			p.noteSlow(&s, l, false)
			s, seen = silence{}, responses
			continue
		}
		s.add(procstate.Of(l.pid))
		if s.hung() {
			l.hung.Store(true)
			if err := l.signalKill(); err != nil {
				p.cfg.Log.Error("cannot kill drover edge, which hangs", "process", l.pid, "error", err)
			}
			break
		}
		p.noteSlow(&s, l, true)
	}
	p.noteSlow(&s, l, false)
}

// noteSlow publishes the beginning or the end of a silence that is long enough to report.
func (p *Process) noteSlow(s *silence, l *link, lasts bool) {
	if !s.slow() {
		return
	}
	why := ""
	if lasts {
		why = fmt.Sprintf("drover edge (process %d) is running but does not respond; check whether the machine is "+
			"short of CPU or memory", l.pid)
	}
	p.settle(func(s *status) { s.slow = why })
}
