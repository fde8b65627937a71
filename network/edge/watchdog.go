package edge

import (
	"context"
	"fmt"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/network/daemon"
)

// runWatchdog kills an edge that hangs and reports one that is slow, until ctx is canceled. It then closes the
// connection, which unblocks the goroutines that wait for the edge.
func (p *Process) runWatchdog(ctx context.Context, ctl *controlConn) {
	defer func() { _ = ctl.conn.Close() }()
	var s daemon.Stall
	for seen := 0; pause.Aligned(ctx, daemon.WatchdogTick) == nil; {
		waiting, responses := ctl.pending()
		if !waiting || responses != seen {
			p.reportSlow(&s, ctl, false)
			s, seen = daemon.Stall{}, responses
			continue
		}
		s.Add(proc.ReadSample(ctl.pid))
		if s.Hung() {
			ctl.hung.Store(true)
			if err := ctl.process.Kill(); err != nil {
				p.cfg.Log.Error("cannot kill drover edge, which has hung", "process", ctl.pid, "error", err)
			}
			break
		}
		p.reportSlow(&s, ctl, true)
	}
	p.reportSlow(&s, ctl, false)
}

// reportSlow publishes the start or the end of a stall that is long enough to report.
func (p *Process) reportSlow(s *daemon.Stall, ctl *controlConn, ongoing bool) {
	if !s.Slow() {
		return
	}
	reason := ""
	if ongoing {
		reason = fmt.Sprintf("drover edge (process %d) is running but does not respond; check whether the machine is "+
			"short of CPU or memory", ctl.pid)
	}
	p.updateStatus(func(s *status) { s.slow = reason })
}
