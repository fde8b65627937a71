package pause

import (
	"context"
	"time"
)

// Backoff produces delays that start at Initial and double up to Max. It is not safe for concurrent use.
type Backoff struct {
	Initial time.Duration
	Max     time.Duration // zero means no limit

	next time.Duration
}

// Next returns the current delay and doubles the following one.
func (b *Backoff) Next() time.Duration {
	delay := max(b.next, b.Initial)
	if b.Max > 0 {
		delay = min(delay, b.Max)
	}
	b.next = max(delay, 2*delay) // stays at delay if doubling overflows
	return delay
}

// Wait sleeps for the next delay. It returns ctx.Err() if ctx is canceled first.
func (b *Backoff) Wait(ctx context.Context) error {
	return For(ctx, b.Next())
}

// Reset makes Initial the next delay again.
func (b *Backoff) Reset() {
	b.next = 0
}
