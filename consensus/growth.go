package consensus

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// entryOverhead is added to the size of each command, because even a tiny entry uses disk space and time to replay.
const entryOverhead = 512

// logGrowth measures how much has been applied since the last snapshot. It counts bytes, because entries range from a
// hundred bytes to a megabyte. Entries that Raft replays after a restart are counted again.
type logGrowth struct {
	mu           sync.Mutex
	total        int64 // size of all applied entries
	snapshotted  int64 // part of total that the last snapshot covers
	snapshotSize int64 // size of the last snapshot; 0 if unknown
	required     int64 // part of total that a snapshot must cover
}

func (g *logGrowth) add(bytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.total += int64(bytes) + entryOverhead
}

// requireSnapshot makes a snapshot due until one covers the entries that have been added.
func (g *logGrowth) requireSnapshot() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.required = g.total
}

func (g *logGrowth) current() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.total
}

// recordSnapshot records a snapshot of the given size that was taken when total was upTo.
func (g *logGrowth) recordSnapshot(upTo, size int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.snapshotted, g.snapshotSize = max(g.snapshotted, upTo), size
}

// recordRestore records that the state was replaced by a snapshot.
func (g *logGrowth) recordRestore() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.snapshotted = g.total
}

// snapshotDue reports whether a snapshot is required, or the log has grown by at least threshold and by at least the
// size of the last snapshot. The last condition avoids rewriting a large state for few changes.
func (g *logGrowth) snapshotDue(threshold int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.snapshotted < g.required || g.total-g.snapshotted >= max(threshold, g.snapshotSize)
}

// SnapshotError returns why the snapshot that is due cannot be taken, or nil. The log grows until one succeeds.
func (c *Consensus) SnapshotError() error {
	if err := c.snapshotErr.Load(); err != nil {
		return *err
	}
	return nil
}

// runSnapshots takes snapshots when they are due, until Close is called. The state is immutable, so entries continue to
// be applied during a snapshot.
func (c *Consensus) runSnapshots() {
	tick := time.NewTicker(c.cfg.SnapshotInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-c.closing.Done():
			return
		}
		if w, ok := c.store.(*watchedStore); ok && w.reserve != nil {
			if err := w.reserve.fill(); err != nil {
				c.log.Debug("cannot refill the disk space reserve of the raft log", "error", err)
			}
		}
		if !c.fsm.growth.snapshotDue(c.cfg.SnapshotBytes) {
			c.snapshotErr.Store(nil)
			continue
		}
		done := make(chan error, 1)
		if c.spawn(&c.ops, func() { done <- c.snapshot().Error() }) != nil {
			return
		}
		select {
		case err := <-done:
			if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown) {
				c.log.Error("cannot take a snapshot", "error", err)
				c.snapshotErr.Store(&err)
			} else {
				c.snapshotErr.Store(nil)
			}
		case <-c.closing.Done():
			return
		}
	}
}

// snapshot makes Raft take a snapshot and truncate the log.
func (c *Consensus) snapshot() raft.SnapshotFuture {
	r := c.raft()
	rc := r.ReloadableConfig()
	rc.TrailingLogs = trailingLogs(c.logs, r.LastIndex(), c.cfg.TrailingLogs, c.cfg.TrailingBytes)
	if err := r.ReloadConfig(rc); err != nil {
		c.log.Warn("cannot limit the entries retained after a snapshot", "error", err)
	}
	return r.Snapshot()
}

// trailingLogs returns the number of entries at the end of the log, at most limit, whose total size fits in maxBytes.
func trailingLogs(logs raft.LogStore, last, limit uint64, maxBytes int) uint64 {
	n := uint64(0)
	for l := (raft.Log{}); n < min(limit, last); n++ {
		if logs.GetLog(last-n, &l) != nil {
			break // already truncated
		}
		if maxBytes -= len(l.Data); maxBytes < 0 {
			break
		}
	}
	return n
}

// countingWriter counts the bytes written to w.
type countingWriter struct {
	w io.Writer
	n int64
}

// Write implements io.Writer.
func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}
