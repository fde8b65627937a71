package edge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/proc"
)

// The watchdog counts ticks instead of reading a clock, so that time during which the agent itself did not run does not
// count against the edge. All limits apply only while a response is outstanding.
const (
	watchdogTick = time.Second
	slowTicks    = 5           // until the node reports that the edge does not respond
	idleTicks    = 5           // without doing any work: the edge is stopped or deadlocked
	spinTime     = time.Minute // of CPU time and of real time: the edge is looping, not starved
	maxTicks     = 600         // regardless of what the edge does
)

// ResponseLimit is the longest time for which an edge that does not respond is left running.
const ResponseLimit = maxTicks * watchdogTick

var errHung = errors.New("it hung and was killed")

// stall is what the watchdog has observed since the edge's last response.
type stall struct {
	ticks, idle int
	first, last proc.Sample
}

// add records the sample of one tick.
func (s *stall) add(now proc.Sample) {
	if s.ticks == 0 {
		s.first, s.last = now, now
	}
	s.ticks++
	if !now.BusySince(s.last) {
		s.idle++
	}
	s.last = now
}

func (s *stall) slow() bool { return s.ticks >= slowTicks }

func (s *stall) hung() bool {
	spins := s.last.CPU-s.first.CPU >= spinTime && time.Duration(s.ticks)*watchdogTick >= spinTime
	return s.idle >= idleTicks || spins || s.ticks >= maxTicks
}

// runWatchdog kills an edge that hangs and reports one that is slow, until ctx is canceled. It then closes the
// connection, which unblocks the goroutines that wait for the edge.
func (p *Process) runWatchdog(ctx context.Context, ctl *controlConn) {
	defer func() { _ = ctl.conn.Close() }()
	var s stall
	for seen := 0; pause.Aligned(ctx, watchdogTick) == nil; {
		waiting, responses := ctl.pending()
		if !waiting || responses != seen {
			p.reportSlow(&s, ctl, false)
			s, seen = stall{}, responses
			continue
		}
		s.add(proc.ReadSample(ctl.pid))
		if s.hung() {
			ctl.hung.Store(true)
			if err := ctl.signalKill(); err != nil {
				p.cfg.Log.Error("cannot kill drover edge, which has hung", "process", ctl.pid, "error", err)
			}
			break
		}
		p.reportSlow(&s, ctl, true)
	}
	p.reportSlow(&s, ctl, false)
}

// reportSlow publishes the start or the end of a stall that is long enough to report.
func (p *Process) reportSlow(s *stall, ctl *controlConn, ongoing bool) {
	if !s.slow() {
		return
	}
	reason := ""
	if ongoing {
		reason = fmt.Sprintf("drover edge (process %d) is running but does not respond; check whether the machine is "+
			"short of CPU or memory", ctl.pid)
	}
	p.updateStatus(func(s *status) { s.slow = reason })
}
