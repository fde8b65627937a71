package server

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/statesnap"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/state"
)

// RestoreSnapshot replaces the cluster state with a saved one under a new restore generation. This tells nodes that
// their allocations may be newer than the state, so they stop nothing for a while. The cluster keeps its identity; see
// state.Snapshot.Adopt. A recovery code decrypts the keys in the snapshot.
func (s *Server) RestoreSnapshot(ctx context.Context, r io.Reader, size int64, code string) error {
	t, err := s.leaderTerm()
	if err != nil {
		return err
	}
	if size <= 0 || size > api.MaxSnapshot {
		return api.NewError(api.CodeTooLarge, "", "a snapshot of %d bytes cannot be restored", size)
	}
	if err := s.checkDiskSpace(ctx, t, true); err != nil {
		return err
	}
	saved, err := state.ReadSnapshot(io.LimitReader(r, size))
	if err != nil {
		return fmt.Errorf("%w: %w", state.ErrInvalid, err)
	}
	if code != "" {
		if saved, err = saved.Unsealed(code); err != nil {
			return err
		}
	}

	// The restored schedules continue from the current state, so that must have every launch and the current date.
	t.launchMu.Lock()
	defer t.launchMu.Unlock()
	if _, _, err := s.commit(ctx, state.NoteTime{Term: t.number, Time: t.clock.Now()}); err != nil {
		return err
	}

	current := s.store.Snapshot()
	generation := nextGeneration(t.date().Add(-current.DateDoubt()), current, saved)
	next, err := s.restoredState(current, saved, max(generation, t.seenGeneration.Load()+1), code != "")
	if err != nil {
		return err
	}
	if err := s.apiError(s.raft.RestoreSnapshot(ctx, next.Index(), next.Save)); err != nil {
		return err
	}
	t.log.Warn("state restored from a snapshot", "of_cluster", saved.ClusterID(), "its_index", saved.Index(), "jobs",
		saved.JobCount(),
		"generation", next.Generation())
	// The restored state has no leader. Without a Lead entry the next command would be rejected and the term restarted.
	t.clock.advance(next.LatestTime())
	_, _, err = s.commit(ctx, state.Lead{NodeID: s.cfg.NodeID, Time: t.clock.Now()})
	return err
}

// restoredState returns the state that replaces current, at the same feature level. raiseLevel would wait for servers
// that are down, while jobs run without the restrictions that the migrations add.
func (s *Server) restoredState(current, saved *state.Snapshot, generation uint64,
	unsealed bool) (next *state.Snapshot, err error) {
	// The migrations must not take this cluster's host volumes for ones that another cluster's jobs have mounted.
	if saved.ClusterID() != current.ClusterID() {
		if saved, err = s.migrated(saved, current.Level()); err != nil {
			return nil, err
		}
	}

	if next, err = current.Adopt(saved, generation); err != nil {
		return nil, err
	}
	if unsealed {
		next.Inherit(saved)
	}
	return s.migrated(next, heldLevel(next.Upgrade(), current.Level()))
}

// migrated returns a state that belongs to no store, raised to at least a feature level.
func (s *Server) migrated(snap *state.Snapshot, level int) (*state.Snapshot, error) {
	if level <= snap.Level() {
		return snap, nil
	}

	raise := state.RaiseLevel{Term: snap.LeadTerm(), Level: level, PodRange: s.cfg.Network.Range}
	next, result := snap.With(snap.Index(), raise.Term, raise)
	if err, failed := result.(error); failed {
		return nil, err
	}
	return next, nil
}

// Refound seeds the Raft log of a server that restores its cluster, as the only server, from a decrypted snapshot.
func Refound(dataDir string, saved *state.Snapshot, self state.TrustedNode, peerAddr string) error {
	epoch, err := newEpoch()
	if err != nil {
		return err
	}
	next := saved.Refounded(self, epoch, nextGeneration(time.Now(), saved), time.Now().UnixNano())
	return consensus.Seed(filepath.Join(dataDir, "raft"), consensus.Server{ID: self.NodeID, Addr: peerAddr},
		next.Index(), next.Save)
}

// nextGeneration returns a restore generation above that of every given state. It is at least the Unix time in seconds,
// because a cluster that lost all its logs starts counting again, and its nodes must see a generation above any they
// know.
func nextGeneration(date time.Time, states ...*state.Snapshot) uint64 {
	next := uint64(max(date.Unix(), 0))
	for _, s := range states {
		next = max(next, s.Generation()+1)
	}
	return next
}

// maxBackupLag is how recently a server must have heard from the leader to take a scheduled snapshot.
const maxBackupLag = 10 * time.Second

func (s *Server) newBackupScheduler() *statesnap.Scheduler {
	return &statesnap.Scheduler{
		Config: func() config.Config {
			cfg := s.agent.Config()
			cfg.DataDir = s.cfg.DataDir // the resolved path
			return cfg
		},
		Snapshot: s.store.Snapshot,
		UpToDate: func() bool {
			id, _ := s.raft.Leader()
			follows := id != "" && s.raft.LastContact() < maxBackupLag && s.checkLog() == nil
			snap := s.store.Snapshot()
			return follows && snap.ClusterID() != "" && !snap.Passive() // the directory may be the original's
		},
		Writable:   s.agent.Writable,
		Conditions: s.conditions,
		OnFailure:  s.counters.backupFailures.Inc,
		Log:        s.log,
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
