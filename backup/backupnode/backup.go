package backupnode

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/internal/fileattrs"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/volumes/pool"
)

// emptyMarker is the only file in the backup of an empty volume, because restic refuses to save nothing.
const emptyMarker = ".drover-empty-volume"

// BackupConfig configures Backups.
type BackupConfig struct {
	Dir     string                        // for temporary files; it is created when needed
	Mounts  bool                          // the agent can mount, and may be more privileged than its tasks
	Server  func(addr string) *api.Client // returns the client of a server's peer address
	Changed func()                        // is called when a named volume may have been created

	// Pause calls do while the writers of some volumes are paused, see runtime.Runner.PauseWriters.
	Pause func(keys []string, limit time.Duration, do func() error) error
}

// Backups saves and restores volumes with restic. It runs one backup at a time, and one restore for each namespace.
type Backups struct {
	m    *Manager
	cfg  BackupConfig
	dirs keylock.Set // by the path of a workDir

	last map[string]lastBackup // by pool ID; guarded by the lock of backupDir
}

// OpenBackups removes what an earlier agent has left of a backup or a restore.
func (m *Manager) OpenBackups(cfg BackupConfig) *Backups {
	b := &Backups{m: m, cfg: cfg, last: map[string]lastBackup{}}
	b.cleanAll()
	return b
}

// source is a volume that is ready to be read.
type source struct {
	dir   string
	check func() error // fails if reading must stop, or may have returned incomplete data

	// lineage is "" unless the times of files reveal every change. In a live directory they do not: a write through a
	// memory mapping to a page that is already dirty changes no time.
	lineage string
	compare bool // compare the backup with dir
	live    bool // tasks may be changing dir
}

// Backup saves all volumes of a request, or returns an error.
func (b *Backups) Backup(ctx context.Context, req *api.NodeBackupRequest,
	progress func(api.NodeBackupProgress)) ([]api.SavedVolume, error) {
	release, err := b.acquire(ctx, b.backupDir())
	if err != nil {
		return nil, err
	}
	defer release()

	u := &unitBackup{Backups: b, req: req, progress: progress}
	if err := u.findDirectories(); err != nil {
		return nil, err
	}
	if req.Consistent && len(u.directories) > 0 {
		return u.saveConsistently(ctx)
	}
	return u.saveInPlace(ctx)
}

// backupError is like apiError, but only a missing volume has the code "not found".
func backupError(err error, unit ...api.NodeBackupVolume) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	code, text := api.CodeUnavailable, err.Error()
	if errors.Is(err, pool.ErrNotFound) {
		code = api.CodeNotFound
	}
	for _, v := range unit {
		if v.Volume.PoolID != "" {
			text = strings.ReplaceAll(text, v.Volume.PoolID, v.Volume.Key)
		}
	}
	return api.NewError(code, "", "%s", text)
}

// mountUnit mounts the pool volumes of a unit at one instant, and returns them by ID. Always call unmount.
func (m *Manager) mountUnit(ctx context.Context,
	unit []api.NodeBackupVolume) (sources map[string]source, unmount func(), err error) {
	p, handle := m.Pools.Pool(), "backup-"+rand.Text()
	var ids, lineages []string
	unmount = func() {
		for _, id := range ids {
			m.unmountExport(context.WithoutCancel(ctx), id, handle)
		}
	}

	for _, v := range unit {
		id := v.Volume.PoolID
		if id == "" || slices.Contains(ids, id) {
			continue
		}
		if err := m.Pools.WithPrimary(id, v.Volume.Generation, noChange); err != nil {
			return nil, unmount, fmt.Errorf("volume %s: %w", id, err)
		}
		ids, lineages = append(ids, id), append(lineages, p.Lineage(id))
	}

	dirs, err := p.MountAll(ctx, ids, handle)
	sources = map[string]source{}
	for i, dir := range dirs {
		check := func() error { return m.checkMountedSnapshot(ctx, ids[i], handle) }
		if p.Lineage(ids[i]) != lineages[i] {
			lineages[i] = ""
		}
		sources[ids[i]] = source{dir: dir, check: check, lineage: lineages[i]}
	}
	return sources, unmount, err
}

func noChange(api.PoolAssignment) error { return nil }

// checkMountedSnapshot fails if a snapshot is unreadable, or holds on to blocks that the pool needs.
func (m *Manager) checkMountedSnapshot(ctx context.Context, id, handle string) error {
	p := m.Pools.Pool()
	available, err := m.available(ctx)
	if err := errs.First(p.CheckSnapshotMount(id, handle), err); err != nil || available >= 0 {
		return err
	}
	if v, err := p.Volume(ctx, id); err != nil || !v.Mounted {
		return err
	}
	return fmt.Errorf("%w to back up a volume that is in use; free space on its node", pool.ErrNoSpace)
}

// liveSource returns the directory of a created or named volume.
func (m *Manager) liveSource(req *api.VolumeDataRequest) (source, error) {
	dir, err := m.directory(req)
	if err != nil {
		return source{}, err
	}
	before, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("directory %s: %w", dir, pool.ErrNotFound)
	}

	// Files may vanish during a live read, so a volume that is being deleted would be saved in part.
	return source{dir: dir, live: true, check: func() error {
		current, _ := m.directory(req) // "" after an error
		if now, err := os.Stat(current); err != nil || !os.SameFile(before, now) {
			return errors.New("the volume was moved, replaced or deleted during the backup")
		}
		return nil
	}}, err
}

func (b *Backups) save(ctx context.Context, t *transfer, v *api.NodeBackupVolume, src source) (api.SavedVolume, error) {
	dir := src.dir
	var top unix.Stat_t
	empty, err := isEmpty(dir)
	if err := errs.First(err, unix.Stat(dir, &top)); err != nil {
		return api.SavedVolume{}, err
	}
	if empty {
		if dir, err = os.MkdirTemp(b.cfg.Dir, "empty"); err == nil {
			err = os.WriteFile(filepath.Join(dir, emptyMarker), nil, 0o600)
		}
		if err != nil {
			return api.SavedVolume{}, err
		}
	}

	var sum restic.Summary
	t.size = &sizeLimit{dir: dir, started: time.Now()}
	parent := b.last[v.Volume.PoolID].parentFor(src.lineage, v.Parent)
	err = t.run(ctx, b.cfg.Dir, func(ctx context.Context, r *restic.Repository) error {
		tags, err := b.scanAttributes(ctx, t, src.dir)
		if err != nil {
			return err
		}

		return b.backupDir().confined(dir, unix.MS_RDONLY, t.live, func(dir string) (err error) {
			files := restic.Source{Dir: dir, Live: t.live, Tags: tags, Parent: parent, Progress: t.advance}
			if sum, err = r.Backup(ctx, files); err != nil || !src.compare {
				return err
			}
			return b.compare(ctx, t, r, dir, sum)
		})
	})
	var allocated int64
	if err == nil {
		allocated = allocatedBytes(ctx, src.dir)
	}
	if err := errs.First(t.check(), err); err != nil {
		return api.SavedVolume{}, err
	}

	b.last[v.Volume.PoolID] = lastBackup{lineage: src.lineage, snapshot: sum.Snapshot, parent: parent}
	saved := api.SavedVolume{Key: v.Volume.Key, Snapshot: sum.Snapshot, Bytes: sum.Bytes, Uploaded: sum.Uploaded,
		Live: t.live, Compared: src.compare, Mode: top.Mode & 0o7777, UID: int(top.Uid), GID: int(top.Gid),
		Allocated: allocated}
	return saved, nil
}

// scanAttributes returns the tags with the metadata that restic does not save.
func (b *Backups) scanAttributes(ctx context.Context, t *transfer, dir string) (tags []string, err error) {
	t.addRequests(1) // maxIdle applies only to restic
	defer t.addRequests(-1)

	err = b.backupDir().confined(dir, unix.MS_RDONLY, t.live, func(dir string) (err error) {
		tags, err = fileattrs.Scan(ctx, dir, func(total int64) { t.advance(0, total) })
		return err
	})
	return tags, err
}

// isEmpty reports whether a directory has nothing but sockets, which restic skips.
func isEmpty(dir string) (bool, error) {
	f, err := os.Open(dir)
	if err != nil {
		return false, err
	}
	defer f.Close() // read-only

	for {
		entries, err := f.ReadDir(1)
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil || entries[0].Type() != fs.ModeSocket {
			return false, err
		}
	}
}
