package keylock

import (
	"context"
	"sync"
)

// Set holds one mutex per key. A key uses memory only while it is locked or waited for. The zero value is ready to use.
type Set struct {
	mu      sync.Mutex
	entries map[string]*entry
}

type entry struct {
	held chan struct{} // capacity 1
	refs int           // the holder and the waiters; guarded by Set.mu
}

// Lock blocks until it holds the mutex of key, and returns the function that releases it.
func (s *Set) Lock(key string) (unlock func()) {
	unlock, _ = s.LockContext(context.Background(), key) // the context is never canceled
	return unlock
}

// LockContext is like Lock, but gives up when ctx is canceled. Waiters get the mutex in the order of their arrival.
func (s *Set) LockContext(ctx context.Context, key string) (unlock func(), err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	e := s.ref(key)
	s.mu.Unlock()
	select {
	case e.held <- struct{}{}:
		return func() { s.release(key, e) }, nil
	case <-ctx.Done():
		s.unref(key, e)
		return nil, ctx.Err()
	}
}

// TryLock is like Lock, but returns nil instead of blocking if key is in use.
func (s *Set) TryLock(key string) (unlock func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries[key] != nil {
		return nil
	}
	e := s.ref(key)
	e.held <- struct{}{}
	return func() { s.release(key, e) }
}

// ref returns the entry of key and counts a reference to it. The caller holds s.mu.
func (s *Set) ref(key string) *entry {
	if s.entries == nil {
		s.entries = map[string]*entry{}
	}
	e := s.entries[key]
	if e == nil {
		e = &entry{held: make(chan struct{}, 1)}
		s.entries[key] = e
	}
	e.refs++
	return e
}

func (s *Set) release(key string, e *entry) {
	<-e.held
	s.unref(key, e)
}

func (s *Set) unref(key string, e *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.refs--
	if e.refs == 0 {
		delete(s.entries, key)
	}
}
