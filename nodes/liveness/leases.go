package liveness

import (
	"sync"
	"time"
)

const (
	// minLeasePeriod is how often a node renews its lease in a small cluster.
	minLeasePeriod = time.Second
	// maxRenewalsPerSecond limits the load on the leader of a large cluster by lengthening the lease period. 5,000
	// nodes renew every 10 seconds.
	maxRenewalsPerSecond = 500
	// OverduePeriods is how many lease periods may pass before a node is probed. A new leader also waits this long
	// before it reports any node, unless its predecessor is unreachable.
	OverduePeriods = 3
)

// LeasePeriod returns how often a node renews its lease in a cluster of n nodes.
func LeasePeriod(n int) time.Duration {
	return max(minLeasePeriod, time.Duration(n)*time.Second/maxRenewalsPerSecond)
}

// Leases records when each node last polled. It exists only in the leader's memory: a new leader starts empty and
// treats every node as renewed at the start of its term.
type Leases struct {
	mu       sync.Mutex
	start    time.Time
	renewals map[string]renewal
}

// renewal is one lease renewal by an agent.
type renewal struct {
	at   time.Time
	boot uint64
}

// NewLeases returns the leases of a term that starts at now.
func NewLeases(now time.Time) *Leases {
	return &Leases{start: now, renewals: map[string]renewal{}}
}

// Renew records a renewal by the agent with the given boot counter. It ignores renewals from an earlier boot and
// relayed renewals that arrive out of order.
func (l *Leases) Renew(nodeID string, boot uint64, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if old, ok := l.renewals[nodeID]; ok && (old.boot > boot || old.boot == boot && old.at.After(now)) {
		return
	}
	l.renewals[nodeID] = renewal{at: now, boot: boot}
}

// Age returns the time since a node last renewed its lease.
func (l *Leases) Age(nodeID string, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r, ok := l.renewals[nodeID]; ok && r.at.After(l.start) {
		return now.Sub(r.at)
	}
	return now.Sub(l.start)
}

// Len returns the number of nodes with a recorded renewal.
func (l *Leases) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.renewals)
}

// Forget drops the leases of the nodes for which known returns false.
func (l *Leases) Forget(known func(nodeID string) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id := range l.renewals {
		if !known(id) {
			delete(l.renewals, id)
		}
	}
}
