package backupleader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

// maxNodes limits the nodes that upload at once, because all data passes through the leader.
const maxNodes = 4

// take writes a backup and records it.
func (s *Service) take(ctx context.Context, l *location, manual bool) (*state.Backup, error) {
	if err := s.finishTakeover(ctx, l); err != nil {
		return nil, err
	}
	if backup.DisplacedUnfenced(l.settings.Writer) && len(s.cfg.Store.Snapshot().Backups()) == 0 {
		if err := s.syncBackups(ctx, l); err != nil && !restic.IsDamage(err) { // see followsUnfenced
			return nil, err
		}
	}
	l = l.whileWriter()

	snap, now := s.cfg.Store.Snapshot(), s.cfg.Clock()
	b := &state.Backup{ID: newID(snap.Backups(), now), Time: now.UnixNano(), Manual: manual}
	b.Writer = l.settings.Writer
	if _, err := restic.Find(); err != nil {
		return nil, fmt.Errorf("on the leader, at %s: %w", s.cfg.Gateway, err)
	}

	repository, err := s.prepareCluster(ctx, l, snap)
	if err != nil {
		return nil, err
	}
	if repository != clusterRepository {
		b.Repository = repository
	}

	if b.Volumes, err = s.saveVolumes(ctx, l, snap); err != nil {
		return nil, err
	}
	if b.Images, err = s.saveImages(ctx, l, snap, repository); err != nil {
		return nil, err
	}

	if err := s.confirm(ctx, l, b); err != nil {
		return nil, err
	}
	if b.Snapshot, err = s.complete(ctx, l, snap, b); err != nil {
		return nil, err
	}

	s.cfg.Log.Info("wrote a backup", "id", b.ID, "volumes", len(b.Volumes), "partial", b.Partial())
	return b, s.changeBackups(ctx, l, b)
}

// newID returns an unused ID for a backup that starts at a time.
func newID(backups []*state.Backup, at time.Time) string {
	for ; ; at = at.Add(time.Second) {
		id := at.UTC().Format("20060102-150405")
		if !slices.ContainsFunc(backups, func(b *state.Backup) bool { return b.ID == id }) {
			return id
		}
	}
}

func (s *Service) changeBackups(ctx context.Context, l *location, add *state.Backup, remove ...string) error {
	if add == nil && len(remove) == 0 {
		return nil
	}

	add = rowOf(s.cfg.Store.Snapshot(), add)
	return s.cfg.Commit(ctx, state.ChangeBackups{
		Term: s.cfg.Term, Location: l.settings.Location, Add: add, Remove: remove, Time: s.cfg.Now(),
	})
}

// saveVolumes returns an entry for each volume. It fails only if the location does.
func (s *Service) saveVolumes(ctx context.Context, l *location, snap *state.Snapshot) ([]state.BackupVolume, error) {
	previous := historyOf(backupsUntil(snap.OwnBackups(), s.cfg.Clock()))
	byNode := map[string][]unit{}
	for _, u := range units(snap) {
		for i := range u {
			u[i].entry.Repository = l.repositoryOf(u[i].entry)
		}
		u = slices.DeleteFunc(u, func(v source) bool { return v.unborn && previous[v.entry.Repository].Snapshot == "" })
		if len(u) > 0 {
			byNode[u[0].entry.NodeID] = append(byNode[u[0].entry.NodeID], u)
			s.advance(func(p *api.BackupProgress) { p.Total += len(u) })
		}
	}

	var mu sync.Mutex
	var all []state.BackupVolume
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxNodes)
	for _, queue := range byNode {
		g.Go(func() error {
			saved, err := s.saveNode(ctx, l, queue, previous)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, saved...)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}

	all = append(all, previous.awaited(snap, all)...)
	slices.SortFunc(all, func(a, b state.BackupVolume) int {
		return slices.Compare([]string{a.Key, a.NodeID}, []string{b.Key, b.NodeID})
	})
	return all, nil
}

// saveNode saves the units of one node in turn.
func (s *Service) saveNode(ctx context.Context, l *location, queue []unit,
	previous history) (all []state.BackupVolume, _ error) {
	for _, u := range queue {
		saved, err := s.followUnit(ctx, l, u, previous)

		mayBeAbsent := len(u) == 1 && previous.mayBeAbsent(u[0].entry)
		switch {
		case err == nil:
			all = append(all, saved...)
		case ctx.Err() != nil || ofLocation(err):
			return nil, err
		case !mayBeAbsent || !errors.Is(err, api.ErrNotFound):
			for _, v := range u {
				all = append(all, previous.fallback(v.entry, err.Error()))
			}
		}
		s.advance(func(p *api.BackupProgress) { p.Done += len(u) })
	}
	return all, nil
}

// saveUnit saves all volumes of a unit, or fails.
func (s *Service) saveUnit(ctx context.Context, l *location, u unit, previous history,
	report func(api.NodeBackupProgress)) ([]state.BackupVolume, error) {
	snap := s.cfg.Store.Snapshot()
	if err := u.check(snap); err != nil {
		return nil, err
	}

	node := snap.Node(u[0].entry.NodeID)
	req := &api.NodeBackupRequest{Gateway: s.cfg.Gateway, Consistent: capturesDirectories(snap, node)}
	var repositories []string
	for _, v := range u {
		repository, parent, err := s.prepareVolume(ctx, l, v.entry.Repository, previous[v.entry.Repository])
		if err != nil {
			return nil, err
		}
		req.Volumes = append(req.Volumes, api.NodeBackupVolume{Volume: v.request, Parent: parent,
			Optional: req.Consistent && previous.mayBeAbsent(v.entry)})
		repositories = append(repositories, repository)
	}

	started := s.cfg.Clock().UnixNano()
	req.Compare = s.comparisons.waiting.Load() > 0
	idle, watched, stop := watchIdle(ctx, l.store)
	defer stop()

	var results []api.SavedVolume
	err := s.withGrants(watched, l.through(idle), node.ID, rest.Append, repositories,
		func(ctx context.Context, access []api.BackupAccess) (err error) {
			for i := range access {
				req.Volumes[i].Access = access[i]
			}
			results, err = s.cfg.Peer(node.PeerAddr).NodeBackup(ctx, req, func(p api.NodeBackupProgress) {
				idle.observe(p)
				report(p)
			})
			return err
		})
	if err != nil {
		return nil, nodeError(node.Name, errs.First(context.Cause(watched), err))
	}

	var saved []state.BackupVolume
	for i, r := range results {
		if r.Absent && req.Volumes[i].Optional {
			continue
		}

		v := u[i].entry
		v.Repository = repositories[i]
		stored, err := l.snapshots(ctx, v.Repository)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(stored, r.Snapshot) {
			return nil, fmt.Errorf("node %s reported a snapshot that is not at the location", node.Name)
		}

		v.Snapshot, v.Time, v.Live = r.Snapshot, started, r.Live
		v.Bytes, v.Uploaded = r.Bytes, r.Uploaded
		v.Allocated = max(0, r.Allocated)
		v.Mode, v.UID, v.GID = r.Mode, r.UID, r.GID
		v.Inconsistent = r.Inconsistent
		saved = append(saved, v)
		s.comparisons.record(v.Repository, r)
		report(api.NodeBackupProgress{Key: v.Key, Done: v.Bytes, Total: v.Bytes})
	}

	markInconsistent(snap, s.cfg.Store.Snapshot(), saved)
	return saved, nil
}

// countBytes returns a function that adds a node's progress with a unit to that of the backup.
func (s *Service) countBytes(u unit) func(api.NodeBackupProgress) {
	counted := make([]api.NodeBackupProgress, len(u))
	return func(now api.NodeBackupProgress) {
		i := slices.IndexFunc(u, func(v source) bool { return v.entry.Key == now.Key })
		if i < 0 {
			return
		}

		s.advance(func(p *api.BackupProgress) {
			p.Bytes += now.Done - counted[i].Done
			p.TotalBytes += now.Total - counted[i].Total
		})
		counted[i] = now
	}
}

// writeManifest completes a backup and returns its snapshot.
func (l *location) writeManifest(ctx context.Context, snap *state.Snapshot, b *state.Backup,
	auditLogs ...string) (id string, err error) {
	m := backup.Manifest{
		ClusterID: l.clusterID, Backup: *b, Passwords: map[string]string{}, RecoveryCode: snap.RecoveryCode(),
		Fenced: true,
	}
	for _, v := range b.Volumes {
		m.Passwords[v.Repository] = l.password(v.Repository)
	}

	repository := backup.RepositoryOf(b)
	err = l.with(ctx, repository, rest.Append, func(ctx context.Context, r *restic.Repository) (err error) {
		id, err = backup.WriteManifest(ctx, r, m, snap.Backup, auditLogs...)
		return err
	})
	return id, err
}

// rowOf returns the row that lists a backup in a cluster, or nil for nil.
func rowOf(snap *state.Snapshot, b *state.Backup) *state.Backup {
	if b == nil {
		return nil
	}

	row := *b
	row.Foreign = !backup.Inherits(snap.BackupSettings().Writer, b.Writer) || isOfOldCopy(snap, b)
	return &row
}

// isOfOldCopy reports whether an earlier release wrote a backup after this cluster had reached feature level 6.
func isOfOldCopy(snap *state.Snapshot, b *state.Backup) bool {
	return b.Writer == "" && slices.ContainsFunc(snap.OwnBackups(), func(own *state.Backup) bool {
		return own.Writer != "" && own.Time < b.Time
	})
}
