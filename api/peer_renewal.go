package api

import (
	"time"

	"github.com/cespare/xxhash/v2"
)

// RenewIn is how long a node's next poll waits for news: at least half a lease period, until the node's own moment of
// the period. That spreads the polls of agents that once polled together, after a server died or many were told to
// start allocations.
func RenewIn(nodeID string, period time.Duration, now time.Time) time.Duration {
	if period <= 0 {
		return 0
	}
	length := uint64(period)
	own := xxhash.Sum64String(nodeID) % length
	earliest := uint64(now.Add(period/2).UnixNano()) % length
	return period/2 + time.Duration((own+length-earliest)%length)
}

// PollLimit is how long a node waits for an answer before it asks another server: long enough for a busy one, short
// enough to renew the lease, which expires after three periods.
func PollLimit(wait, period time.Duration) time.Duration { return wait + max(period/2, time.Second) }
