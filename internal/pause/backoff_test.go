package pause

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestBackoffDoublesUpToMax(t *testing.T) {
	b := Backoff{Initial: time.Second, Max: 5 * time.Second}
	for range 2 {
		for _, want := range []time.Duration{1, 2, 4, 5, 5} {
			if got := b.Next(); got != want*time.Second {
				t.Errorf("Next() = %v, want %v", got, want*time.Second)
			}
		}
		b.Reset()
	}
}

func TestBackoffWithoutMaxDoesNotOverflow(t *testing.T) {
	b := Backoff{Initial: time.Second}
	var last time.Duration
	for range 100 {
		next := b.Next()
		if next < last {
			t.Fatalf("delay fell from %v to %v", last, next)
		}
		last = next
	}
}

func TestWaitReturnsWhenCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	b := Backoff{Initial: time.Hour}
	if err := b.Wait(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Wait() = %v, want %v", err, context.Canceled)
	}
}
