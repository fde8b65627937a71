package limit

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"
)

const (
	logBurst    = 20
	logInterval = 10 * time.Second
)

// Log limits the rate of log entries that clients can cause, so that they neither fill the disk nor displace other
// entries. The first entry after a gap reports how many were dropped. The zero value is ready to use.
type Log struct {
	mu      sync.Mutex
	rate    *rate.Limiter
	dropped int
}

// Write writes an entry to log unless there were too many recently.
func (l *Log) Write(log hclog.Logger, level hclog.Level, msg string, args ...any) {
	l.mu.Lock()
	if l.rate == nil {
		l.rate = rate.NewLimiter(rate.Every(logInterval), logBurst)
	}
	if !l.rate.Allow() {
		l.dropped++
		l.mu.Unlock()
		return
	}
	if l.dropped > 0 {
		args = append(args, "dropped_entries", l.dropped)
		l.dropped = 0
	}
	l.mu.Unlock()
	log.Log(level, msg, args...)
}
