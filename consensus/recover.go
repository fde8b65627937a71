package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/hashicorp/raft"
)

// ErrHasLeader means that Recover was called on a server that knows of a leader.
var ErrHasLeader = errors.New("the cluster has a leader")

// Standing is the log position of a server: its last index and term, and its commit index.
type Standing struct {
	Term      uint64 // latest term seen
	LastIndex uint64 // last index in the log or the snapshot
	// LastTerm is the term of that entry. The server with the higher (LastTerm, LastIndex) has the more recent log.
	LastTerm uint64
	Commit   uint64 // highest index known to be committed; 0 if no leader has been seen since Open
	Snapshot uint64 // last index in the latest snapshot; committed regardless of Commit
}

// Standing returns the log position of this server.
func (c *Consensus) Standing() Standing {
	stats := c.raft().Stats()
	number := func(name string) uint64 {
		n, err := strconv.ParseUint(stats[name], 10, 64)
		if err != nil {
			return 0
		}
		return n
	}
	s := Standing{Term: number("term"), Commit: number("commit_index"), Snapshot: number("last_snapshot_index")}
	s.LastIndex, s.LastTerm = number("last_log_index"), number("last_log_term")
	if s.Snapshot > s.LastIndex {
		s.LastIndex, s.LastTerm = s.Snapshot, number("last_snapshot_term")
	}
	return s
}

// Entry is a command in the log.
type Entry struct {
	Index uint64
	Data  []byte
}

// Entries returns the commands of up to limit log entries whose indexes are greater than after.
func (c *Consensus) Entries(after uint64, limit int) ([]Entry, error) {
	first, err := c.logs.FirstIndex()
	if err != nil {
		return nil, fmt.Errorf("read raft log: %w", err)
	}
	last, err := c.logs.LastIndex()
	if err != nil {
		return nil, fmt.Errorf("read raft log: %w", err)
	}
	var out []Entry
	for i := max(first, after+1); i > 0 && i <= last && limit > 0; i++ {
		var l raft.Log
		if err := c.logs.GetLog(i, &l); err != nil {
			return nil, fmt.Errorf("read entry %d of the raft log: %w", i, err)
		}
		if l.Type == raft.LogCommand {
			limit--
			for _, data := range splitCommands(&l) {
				out = append(out, Entry{Index: i, Data: data})
			}
		}
	}
	return out, nil
}

// Recover makes this server the only member of its cluster, after a permanent loss of quorum. Everything in its log is
// treated as committed, and entries that only other servers had are lost.
//
// The log is replayed into fresh, whose snapshot starts the new log, and Config.FSM is restored from that snapshot.
// Raft is stopped during the recovery and elects this server shortly afterwards. After an error other than
// ErrHasLeader, ErrHasState or ErrClosed, Raft is not running: close the Consensus and open it again.
func (c *Consensus) Recover(ctx context.Context, fresh FSM) error {
	if id, _ := c.Leader(); id != "" {
		return fmt.Errorf("recover: %w: server %s", ErrHasLeader, id)
	}
	done := make(chan error, 1)
	// A recovery must not be interrupted, so ctx is not observed until it has finished.
	if err := c.spawn(&c.wg, func() { done <- c.recover(fresh) }); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if err := <-done; err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return context.Cause(ctx)
}

func (c *Consensus) recover(fresh FSM) error {
	if !c.trans.keepOpen.CompareAndSwap(false, true) {
		return fmt.Errorf("%w: a recovery is in progress", ErrBusy)
	}
	defer c.trans.keepOpen.Store(false)
	future := c.raft().Shutdown()
	c.trans.streams.disconnect() // RPCs to unresponsive servers would delay the shutdown
	if err := future.Error(); err != nil {
		return err
	}
	c.trans.CloseStreams()
	configuration := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(c.cfg.NodeID),
		Address: raft.ServerAddress(c.trans.streams.Addr().String()),
	}}}
	err := raft.RecoverCluster(c.cfg.raftConfig(), &fsmAdapter{fsm: fresh}, c.logs, c.store, c.snaps, c.trans,
		configuration)
	if err != nil {
		err = fmt.Errorf("write the new configuration: %w", err)
	}
	// Restart Raft even after an error: the log is then unchanged, and the server keeps waiting for its peers.
	if err := errors.Join(err, c.startRaft()); err != nil {
		return err
	}
	c.notifySubscribers()
	return nil
}

// Seed initializes an empty Raft directory with a snapshot and with self as the only member. save writes the snapshot,
// which covers the entries up to index. The snapshot is written atomically.
func Seed(dir string, self Server, index uint64, save func(io.Writer) error) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create raft directory: %w", err)
	}
	files, err := raft.NewFileSnapshotStore(dir, 1, io.Discard)
	if err != nil {
		return fmt.Errorf("open raft snapshots in %s: %w", dir, err)
	}
	addr, encoder := raft.NewInmemTransport(raft.ServerAddress(self.Addr))
	configuration := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(self.ID), Address: addr}}}
	sink, err := files.Create(raft.SnapshotVersionMax, index, 1, configuration, 1, encoder)
	if err != nil {
		return fmt.Errorf("write a snapshot to %s: %w", dir, err)
	}
	if err := save(sink); err != nil {
		return fmt.Errorf("write a snapshot to %s: %w", dir, errors.Join(err, sink.Cancel()))
	}
	return sink.Close()
}
