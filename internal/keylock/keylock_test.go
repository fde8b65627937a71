package keylock

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestLockIsExclusivePerKey(t *testing.T) {
	var locks Set
	var wg sync.WaitGroup
	count := 0
	for range 100 {
		wg.Go(func() {
			defer locks.Lock("a")()
			before := count
			runtime.Gosched()
			count = before + 1
		})
	}
	wg.Wait()
	if count != 100 {
		t.Errorf("count = %d, want 100", count)
	}
	if len(locks.entries) != 0 {
		t.Errorf("%d entries remain after every key was unlocked", len(locks.entries))
	}
}

func TestTryLock(t *testing.T) {
	var locks Set
	unlock := locks.Lock("a")
	if locks.TryLock("a") != nil {
		t.Error("TryLock acquired a locked key")
	}
	if locks.TryLock("b") == nil {
		t.Error("TryLock did not acquire another key")
	}
	unlock()
	if locks.TryLock("a") == nil {
		t.Error("TryLock did not acquire an unlocked key")
	}
}

func TestLockContext(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var s Set
		unlock := s.Lock("a")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := s.LockContext(ctx, "a"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v while the key is locked", err)
		}
		unlock()
		if len(s.entries) != 0 {
			t.Errorf("entries remain: %v", s.entries)
		}
	})
}
