package server

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/agent/server/internal/backup"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// levelPatience is how long a restore waits for the cluster's level to reach the file's: a new cluster begins at the
// first one.
const levelPatience = 5 * time.Second

// RestoreSnapshot replaces the cluster's state with a saved one, as a new restore generation: nodes then know that
// their allocations may be newer than what the state says, and stop nothing for a while. The cluster stays who it is,
// see state.Snapshot.Adopt. A recovery code opens the keys that the file has.
func (s *Server) RestoreSnapshot(ctx context.Context, r io.Reader, size int64, code string) error {
	t, err := s.leading()
	if err != nil {
		return err
	}
	if size <= 0 || size > api.MaxSnapshot {
		return api.NewError(api.CodeTooLarge, "", "a snapshot of %d bytes cannot be restored", size)
	}
	if err := s.makeRoom(ctx, t, true); err != nil {
		return err
	}
	backup, err := state.ReadSnapshot(io.LimitReader(r, size))
	if err != nil {
		return fmt.Errorf("%w: %w", state.ErrInvalid, err)
	}
	if code != "" {
		if backup, err = backup.Unsealed(code); err != nil {
			return err
		}
	}
	s.awaitLevel(ctx, backup.Level())
	now := s.store.Snapshot()
	next, err := now.Adopt(backup, nextGeneration(now, backup))
	if err != nil {
		return err
	}
	if code != "" {
		next.Inherit(backup)
	}
	if err := s.explain(s.raft.RestoreSnapshot(ctx, next.Index(), next.Save)); err != nil {
		return err
	}
	t.log.Warn("state restored from a snapshot", "of_cluster", backup.ClusterID(), "its_index", backup.Index(), "jobs",
		backup.JobCount(),
		"generation", next.Generation())
	// Nobody leads the restored state yet: without this the leader's next command would be refused, and its work begun
	// anew.
	t.clock.advance(next.LatestTime())
	_, _, err = s.commit(ctx, state.Lead{NodeID: s.cfg.NodeID, Time: t.clock.Now()})
	return err
}

// Refound writes the log of a server that begins its cluster again, alone, from an unsealed backup.
func Refound(dataDir string, backup *state.Snapshot, self state.TrustedNode, peerAddr string) error {
	epoch, err := newEpoch()
	if err != nil {
		return err
	}
	next := backup.Refounded(self, epoch, nextGeneration(backup), time.Now().UnixNano())
	return consensus.Seed(filepath.Join(dataDir, "raft"), consensus.Server{ID: self.NodeID, Addr: peerAddr},
		next.Index(), next.Save)
}

// nextGeneration is the restore generation behind that of every state given. It is not below the wall clock in seconds:
// a cluster that lost all its logs begins to count anew, and its nodes must find the generation of its backup above all
// that they have seen.
func nextGeneration(states ...*state.Snapshot) uint64 {
	next := uint64(max(time.Now().Unix(), 0))
	for _, s := range states {
		next = max(next, s.Generation()+1)
	}
	return next
}

// awaitLevel waits a moment for the cluster's level to be raised by itself. What needs the level says why not.
func (s *Server) awaitLevel(ctx context.Context, level int) {
	ctx, cancel := context.WithTimeout(ctx, levelPatience)
	defer cancel()
	for s.store.Snapshot().Level() < level && pause.For(ctx, manageEvery/4) == nil {
	}
}

// maxBackupLag is how recently a server must have heard from the leader to take a scheduled snapshot.
const maxBackupLag = 10 * time.Second

func (s *Server) newBackupScheduler() *backup.Scheduler {
	return &backup.Scheduler{
		Config: func() config.Config {
			cfg := s.agent.Config()
			cfg.DataDir = s.cfg.DataDir // the resolved path
			return cfg
		},
		Snapshot: func() *state.Snapshot { return s.store.Snapshot() },
		UpToDate: func() bool {
			id, _ := s.raft.Leader()
			return id != "" && s.raft.LastContact() < maxBackupLag && s.store.Snapshot().ClusterID() != ""
		},
		Writable:  func() error { return s.agent.Writable() },
		OnFailure: func() { s.counters.backupFailures.Inc() },
		Log:       s.log,
	}
}

// Snapshots lists this server's scheduled snapshots.
func (s *Server) Snapshots() (*api.SnapshotFiles, error) {
	status, err := s.backups.Status()
	if err != nil {
		return nil, err
	}
	status.NodeID, status.Name = s.cfg.NodeID, s.cfg.Name
	return status, nil
}
