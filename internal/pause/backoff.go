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

// SkipToMax makes Max the next delay.
func (b *Backoff) SkipToMax() {
	b.next = b.Max
}

// Poll calls poll, which should block, until ctx is canceled. It resets b after a success, and waits after a failure.
//
// If failed is not nil, it receives each failure with the next delay, unless ctx has been canceled. It returns the time
// to wait instead, or an error that ends the loop.
func (b *Backoff) Poll(
	ctx context.Context, poll func(context.Context) error, failed func(error, time.Duration) (time.Duration, error),
) error {
	for ctx.Err() == nil {
		err := poll(ctx)
		if err == nil || ctx.Err() != nil {
			b.Reset()
			continue
		}

		wait := b.Next()
		if failed != nil {
			if wait, err = failed(err, wait); err != nil {
				return err
			}
		}
		_ = For(ctx, wait) // the loop checks ctx
	}
	return ctx.Err()
}
