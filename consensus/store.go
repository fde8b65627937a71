package consensus

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bberrors "go.etcd.io/bbolt/errors"
)

// logFile is the name of the log in Config.Dir.
const logFile = "raft.db"

// stallSteps is the number of timer steps in which StallAfter is measured. A suspended process or host misses at most
// one step, so a suspension is not mistaken for a stalled disk.
const stallSteps = 5

// truncateBatch is the number of entries that one write removes from the start of the log.
const truncateBatch = 512

// logStore stores the Raft log, term and vote.
type logStore interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

// openStore opens the log store and wraps it in a watchdog.
func openStore(cfg Config, onStall func(error)) (*watchedStore, error) {
	path := filepath.Join(cfg.Dir, logFile)
	if err := compactLog(path, cfg); err != nil {
		return nil, err
	}
	bolt, err := openBolt(path, cfg.LockTimeout, cfg.NoSync)
	if err != nil {
		return nil, err
	}

	w := &watchedStore{logStore: bolt, limit: cfg.StallAfter, onStall: onStall}
	if !cfg.NoSync {
		if w.reserve, err = openReserve(cfg.Dir); err != nil {
			cfg.Logger.Warn("no space is reserved for the raft log", "error", err)
		}
		for retry := true; retry; retry = errors.Is(err, syscall.ENOSPC) && w.reserve.release() {
			w.logStore, err = openWAL(cfg.Dir, walBytes, bolt)
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("open raft log: %w", err), bolt.Close())
		}
	}
	if cfg.wrapStore != nil {
		w.logStore = cfg.wrapStore(w.logStore)
	}
	return w, nil
}

func openBolt(path string, wait time.Duration, noSync bool) (*raftboltdb.BoltStore, error) {
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: boltOptions(wait), NoSync: noSync})
	if errors.Is(err, bberrors.ErrTimeout) {
		return nil, fmt.Errorf("open raft log %s: %w: is another agent using this data directory?", path, ErrLocked)
	}
	if err != nil {
		return nil, fmt.Errorf("open raft log %s: %w", path, err)
	}
	return bolt, nil
}

func boltOptions(wait time.Duration) *bbolt.Options {
	return &bbolt.Options{
		Timeout: wait, // otherwise bbolt waits for a locked file forever
		// A truncated log has a long freelist, and writing it with every entry costs ten times as much as the entry.
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
	}
}

// watchedStore detects writes that stall or fail, and releases reserved space when the disk is full.
type watchedStore struct {
	logStore
	limit   time.Duration
	reserve *diskReserve // nil if there is no reserve
	onStall func(error)

	mu  sync.Mutex
	err error
}

// watch runs a write and calls onStall if it takes longer than the limit.
func (w *watchedStore) watch(op string, write func() error) error {
	// The timer's goroutine reports the stall, because this one is blocked.
	var mu sync.Mutex
	done, steps := false, 0
	var timer *time.Timer
	stalled := func() bool {
		mu.Lock()
		defer mu.Unlock()
		if done {
			return false
		}
		steps++
		if steps < stallSteps {
			timer.Reset(w.limit / stallSteps)
			return false
		}
		return true
	}
	mu.Lock()
	timer = time.AfterFunc(w.limit/stallSteps, func() {
		if stalled() {
			w.onStall(fmt.Errorf("%s: %w: the disk has not responded for %s", op, ErrStalled, w.limit))
		}
	})
	mu.Unlock()

	err := write()
	for errors.Is(err, syscall.ENOSPC) && w.reserve.release() {
		err = write()
	}
	timer.Stop()
	mu.Lock()
	done = true
	mu.Unlock()
	return err
}

// change is like watch for a change of the entries, and records its result. A saved vote does not show that they fit.
func (w *watchedStore) change(op string, write func() error) error {
	err := w.watch(op, write)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
	return err
}

func (w *watchedStore) lastError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// StoreLog writes one entry.
func (w *watchedStore) StoreLog(l *raft.Log) error {
	return w.change("append to raft log", func() error { return w.logStore.StoreLog(l) })
}

// StoreLogs writes entries.
func (w *watchedStore) StoreLogs(l []*raft.Log) error {
	return w.change("append to raft log", func() error { return w.logStore.StoreLogs(l) })
}

// DeleteRange truncates the log. A prefix is removed in batches, so that new entries do not wait for thousands of
// deletions; a crash between batches leaves a valid log. A suffix is removed in one transaction, because a partial
// removal would leave a gap.
func (w *watchedStore) DeleteRange(from, to uint64) error {
	first, err := w.FirstIndex()
	if err != nil {
		return err
	}
	for from <= first && to-from >= truncateBatch {
		batchEnd := from + truncateBatch - 1
		if err := w.deleteRange(from, batchEnd); err != nil {
			return err
		}
		from, first = batchEnd+1, batchEnd+1
	}
	return w.deleteRange(from, to)
}

func (w *watchedStore) deleteRange(from, to uint64) error {
	return w.change("trim raft log", func() error { return w.logStore.DeleteRange(from, to) })
}

// Set persists part of the vote.
func (w *watchedStore) Set(key, value []byte) error {
	return w.persistVote(func() error { return w.logStore.Set(key, value) })
}

// SetUint64 persists the term or part of the vote.
func (w *watchedStore) SetUint64(key []byte, value uint64) error {
	return w.persistVote(func() error { return w.logStore.SetUint64(key, value) })
}

// persistVote runs a write of the term or vote. Raft panics if such a write fails, so the agent is notified first and
// can exit cleanly.
func (w *watchedStore) persistVote(write func() error) error {
	err := w.watch("save raft term or vote", write)
	if err != nil {
		w.onStall(fmt.Errorf("save raft term or vote: %w", err))
	}
	return err
}
