package pause

import (
	"context"
	"time"
)

// For sleeps for d. It returns ctx.Err() if ctx is canceled first.
func For(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Resolution is the distance between the instants at which aligned pauses end.
const Resolution = 250 * time.Millisecond

// Align shortens d by less than Resolution, so that it ends at a multiple of Resolution on the wall clock. A duration
// below Resolution is returned unchanged.
//
// Waking an idle process costs more than most periodic checks do, and aligned loops share their wakeups. They are also
// aligned across machines, so this is not for loops in which every node calls a server.
func Align(d time.Duration) time.Duration {
	if d < Resolution {
		return d
	}
	return d - time.Duration(time.Now().Add(d).Nanosecond())%Resolution
}

// Aligned is like For with the duration Align(d).
func Aligned(ctx context.Context, d time.Duration) error { return For(ctx, Align(d)) }
