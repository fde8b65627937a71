package runtime

import "time"

// timerOrigin returns the value of record.Origin that agrees with the node's clock.
func (c *Config) timerOrigin() int64 {
	if c.Uptime == nil || c.BootID == "" {
		return 0
	}
	return time.Now().Add(-c.Uptime()).UnixNano()
}

// timerNow returns the time for the timers in a record. Until a reboot, setting the node's clock does not affect it,
// even while the agent is down.
func (c *Config) timerNow(rec *record) time.Time {
	if c.Uptime == nil || rec.Origin == 0 || rec.BootID != c.BootID {
		return time.Now()
	}
	return time.Unix(0, rec.Origin).Add(c.Uptime())
}

func (a *alloc) timerNow() time.Time { return a.r.cfg.timerNow(a.record()) }

// orderEnd returns a value for record.EndedAt that is at least at, and above all that it has returned.
func (r *Runner) orderEnd(at int64) int64 {
	for {
		last := r.lastEnd.Load()
		if next := max(at, last+1); r.lastEnd.CompareAndSwap(last, next) {
			return next
		}
	}
}
