package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotStore wraps Raft's file store so that an open snapshot carries its index. The FSM needs it to set its applied
// index after a restore.
type snapshotStore struct{ raft.SnapshotStore }

// removeIncompleteSnapshots removes snapshots that an earlier process did not finish. Raft never removes them, and they
// can be as large as complete ones.
func removeIncompleteSnapshots(dir string) error {
	paths, err := filepath.Glob(filepath.Join(dir, "snapshots", "*.tmp"))
	for _, path := range paths {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// indexedSource is an open snapshot with its index.
type indexedSource struct {
	io.ReadCloser
	index uint64
}

// Open opens a snapshot by its ID.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, rc, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	return meta, &indexedSource{rc, meta.Index}, nil
}

// RestoreSnapshot replaces the state of the whole cluster. It must be called on the leader. save writes a snapshot as
// the state machine does, which covers the entries up to index, and Config.CheckSnapshot validates it first.
//
// Proposals in flight fail with ErrUnknownOutcome. RestoreSnapshot returns when a quorum has the new state. The log
// continues after index or after its own last index, whichever is greater.
func (c *Consensus) RestoreSnapshot(ctx context.Context, index uint64, save func(io.Writer) error) error {
	if !c.IsLeader() {
		return fmt.Errorf("restore snapshot: %w", ErrNotLeader)
	}
	file, err := os.CreateTemp(c.cfg.Dir, "restore-*.tmp")
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	err = c.restoreFrom(ctx, file, index, save)
	return errors.Join(err, file.Close(), os.Remove(file.Name()))
}

func (c *Consensus) restoreFrom(ctx context.Context, file *os.File, index uint64, save func(io.Writer) error) error {
	if err := save(file); err != nil {
		return fmt.Errorf("restore snapshot: write to %s: %w", c.cfg.Dir, err)
	}
	n, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	if c.cfg.CheckSnapshot != nil {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return fmt.Errorf("restore snapshot: %w", err)
		}
		if err := c.cfg.CheckSnapshot(file); err != nil {
			return fmt.Errorf("restore snapshot: the file is incomplete or corrupt, nothing was changed: %w", err)
		}
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	meta := &raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Index: index, Size: n}
	finished := make(chan error, 1)
	// A restore must not be interrupted, and Raft reads the file until it has finished.
	if err := c.spawn(&c.ops, func() { finished <- c.raft().Restore(meta, file, c.restoreTimeout(n)) }); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	if err := translateError(ctx, <-finished); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	return nil
}

// restoreTimeout returns how long a restore may wait to start: ProposeTimeout plus one second for every 4 MiB.
func (c *Consensus) restoreTimeout(size int64) time.Duration {
	return c.cfg.ProposeTimeout + time.Duration(size>>22)*time.Second
}
