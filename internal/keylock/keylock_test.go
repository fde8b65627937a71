package keylock

import (
	"runtime"
	"sync"
	"testing"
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
