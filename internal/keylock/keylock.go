package keylock

import "sync"

// Set holds one mutex per key. A key uses memory only while it is locked or waited for. The zero value is ready to use.
type Set struct {
	mu      sync.Mutex
	entries map[string]*entry
}

type entry struct {
	sync.Mutex
	refs int // the holder and the waiters; guarded by Set.mu
}

// Lock blocks until it holds the mutex of key, and returns the function that releases it.
func (s *Set) Lock(key string) (unlock func()) {
	s.mu.Lock()
	e := s.ref(key)
	s.mu.Unlock()
	e.Lock()
	return func() { s.release(key, e) }
}

// TryLock is like Lock, but returns nil instead of blocking if key is in use.
func (s *Set) TryLock(key string) (unlock func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries[key] != nil {
		return nil
	}
	e := s.ref(key)
	e.Lock()
	return func() { s.release(key, e) }
}

// ref returns the entry of key and counts a reference to it. The caller holds s.mu.
func (s *Set) ref(key string) *entry {
	if s.entries == nil {
		s.entries = map[string]*entry{}
	}
	e := s.entries[key]
	if e == nil {
		e = &entry{}
		s.entries[key] = e
	}
	e.refs++
	return e
}

func (s *Set) release(key string, e *entry) {
	e.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	e.refs--
	if e.refs == 0 {
		delete(s.entries, key)
	}
}
