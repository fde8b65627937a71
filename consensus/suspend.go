package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/drover-io/drover/internal/pause"
)

// voteRetry is how often a failed write of the term or vote is repeated.
const voteRetry = time.Second

// suspendingStore keeps a server out of its cluster while a write hangs, or its term or vote cannot be saved. Raft
// itself would keep sending heartbeats in the first case, and panic in the second.
type suspendingStore struct {
	*watchedStore
	c      *Consensus
	voting chan struct{} // semaphore that keeps retried writes in order

	mu      sync.Mutex
	writes  int  // in progress
	unsaved bool // Close has interrupted the write of a term or vote
}

// suspend disconnects this server until the writes in progress have finished.
func (s *suspendingStore) suspend(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writes == 0 || s.c.trans.streams.suspended.Swap(&err) != nil {
		return
	}

	s.c.log.Error("suspending raft until the disk works again", "error", err)
	s.c.trans.streams.disconnect()
	s.c.notifySubscribers()
}

// write runs f, and ends a suspension if no other write is in progress.
func (s *suspendingStore) write(f func() error) error {
	s.mu.Lock()
	s.writes++
	unsaved := s.unsaved
	s.mu.Unlock()

	err := ErrClosed
	if !unsaved {
		err = f()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes--
	if s.writes == 0 && !s.unsaved && s.c.trans.streams.suspended.Swap(nil) != nil {
		s.c.log.Info("resuming raft")
		s.c.notifySubscribers()
	}
	return err
}

// saveVote repeats a write until it succeeds. If Close is called first, Raft continues with an unsaved value until it
// has shut down. That is safe, because the server stays disconnected and all later writes are refused.
func (s *suspendingStore) saveVote(save func() error) {
	_ = s.write(func() error { // fails only after Close
		s.voting <- struct{}{}
		defer func() { <-s.voting }()

		for save() != nil {
			if pause.For(s.c.closing, voteRetry) != nil {
				s.mu.Lock()
				s.unsaved = true
				s.mu.Unlock()
				break
			}
		}
		return nil
	})
}

// Set persists part of the vote.
func (s *suspendingStore) Set(key, value []byte) error {
	s.saveVote(func() error { return s.watchedStore.Set(key, value) })
	return nil
}

// SetUint64 persists the term or part of the vote.
func (s *suspendingStore) SetUint64(key []byte, value uint64) error {
	if s.c.raft() == nil { // Raft starts by writing the term that it has just read, which a full disk may refuse
		if stored, err := s.GetUint64(key); err == nil && stored == value {
			return nil
		}
	}

	s.saveVote(func() error { return s.watchedStore.SetUint64(key, value) })
	return nil
}

// StoreLog writes one entry.
func (s *suspendingStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs writes entries.
func (s *suspendingStore) StoreLogs(l []*raft.Log) error {
	return s.write(func() error { return s.watchedStore.StoreLogs(l) })
}

// DeleteRange truncates the log.
func (s *suspendingStore) DeleteRange(from, to uint64) error {
	return s.write(func() error { return s.watchedStore.DeleteRange(from, to) })
}

// suspension returns the disk error because of which all connections are refused, or nil.
func (s *streamLayer) suspension() error {
	if err := s.suspended.Load(); err != nil {
		return *err
	}
	return nil
}
