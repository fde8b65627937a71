package liveness

import (
	"context"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

// relayInterval is the shortest time between two batches of lease renewals from a follower to the leader.
const relayInterval = 200 * time.Millisecond

// Relay batches the lease renewals that arrive at a follower.
type Relay struct {
	mu       sync.Mutex
	renewals map[string]renewal
	added    chan struct{} // wakes Run; capacity 1
}

// NewRelay returns an empty Relay.
func NewRelay() *Relay {
	return &Relay{renewals: map[string]renewal{}, added: make(chan struct{}, 1)}
}

// Add queues a renewal for the next batch. At most one is kept per node.
func (r *Relay) Add(nodeID string, boot uint64, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.renewals[nodeID] = renewal{at: now, boot: boot}
	select {
	case r.added <- struct{}{}:
	default:
	}
}

// drain removes and returns the queued renewals.
func (r *Relay) drain(now time.Time) []api.LeaseRenewal {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []api.LeaseRenewal
	for id, n := range r.renewals {
		out = append(out, api.LeaseRenewal{NodeID: id, Boot: n.boot, Age: now.Sub(n.at)})
	}
	clear(r.renewals)
	return out
}

// Run forwards batches until ctx is canceled. A batch that cannot be sent is dropped, because each node polls again
// within its lease period.
func (r *Relay) Run(ctx context.Context, send func(context.Context, []api.LeaseRenewal) error) {
	for due := time.Now().Add(relayInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-r.added:
		}
		if pause.For(ctx, time.Until(due)) != nil {
			return
		}

		due = time.Now().Add(relayInterval)
		if batch := r.drain(time.Now()); len(batch) > 0 {
			sendCtx, cancel := context.WithTimeout(ctx, time.Second)
			_ = send(sendCtx, batch) // dropped on failure
			cancel()
		}
	}
}
