package backupnode

import (
	"context"
	"errors"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/internal/livedir"
	"github.com/drover-io/drover/volumes/pool"
)

// unitBackup is the backup of the volumes of one request.
type unitBackup struct {
	*Backups
	req      *api.NodeBackupRequest
	progress func(api.NodeBackupProgress)

	directories map[int]source // by position in the request; absent ones are left out
}

// findDirectories sets u.directories.
func (u *unitBackup) findDirectories() error {
	u.directories = map[int]source{}
	for i, v := range u.req.Volumes {
		if v.Volume.PoolID != "" {
			continue
		}

		switch src, err := u.m.liveSource(&v.Volume); {
		case err == nil:
			u.directories[i] = src
		case !v.Optional || !errors.Is(err, pool.ErrNotFound):
			return backupError(err, v)
		}
	}
	return nil
}

// saveInPlace saves new snapshots of the pool volumes, and the directories as they are while restic reads them.
func (u *unitBackup) saveInPlace(ctx context.Context) ([]api.SavedVolume, error) {
	snapshots, unmount, err := u.m.mountUnit(ctx, u.req.Volumes)
	defer unmount()
	if err != nil {
		return nil, backupError(err, u.req.Volumes...)
	}
	return u.saveFrom(ctx, snapshots, u.directories)
}

// saveFrom saves each volume from its source.
func (u *unitBackup) saveFrom(ctx context.Context, snapshots map[string]source,
	directories map[int]source) (saved []api.SavedVolume, err error) {
	saved = make([]api.SavedVolume, len(u.req.Volumes))
	for i, v := range u.req.Volumes {
		src, found := snapshots[v.Volume.PoolID]
		src.compare = u.req.Compare
		if !found {
			src, found = directories[i]
		}
		if !found {
			saved[i] = api.SavedVolume{Key: v.Volume.Key, Absent: true}
			continue
		}

		t := &transfer{server: u.cfg.Server(u.req.Gateway), access: v.Access, progress: u.progress, check: src.check,
			live: src.live, state: api.NodeBackupProgress{Key: v.Volume.Key}}
		if saved[i], err = u.save(ctx, t, &v, src); err != nil {
			return nil, backupError(err, v)
		}
	}
	return saved, nil
}

// saveConsistently saves the unit as it was at one instant. If that is not possible, it saves the unit in place, and
// marks the directories that changed meanwhile.
func (u *unitBackup) saveConsistently(ctx context.Context) ([]api.SavedVolume, error) {
	versions, err := u.watch(ctx)
	if err != nil {
		return nil, err
	}

	// Directories that nothing is writing to need neither a copy nor a pause.
	var inPlace []api.SavedVolume
	changed, err := u.changed(ctx, versions)
	if err == nil && len(changed) == 0 {
		inPlace, changed, err = u.saveWatched(ctx, versions)
	}
	if err != nil || len(changed) == 0 {
		return inPlace, err
	}

	captured, whyNot, err := u.saveCaptured(ctx)
	if err != nil {
		return nil, err
	}
	if whyNot == nil {
		for i, first := range inPlace {
			captured[i].Uploaded += first.Uploaded
		}
		return captured, nil
	}

	if inPlace == nil { // the directories may have become quiet
		if versions, err = u.watch(ctx); err != nil {
			return nil, err
		}
		inPlace, changed, err = u.saveWatched(ctx, versions)
	}
	for _, i := range changed {
		inPlace[i].Inconsistent = whyNot.Error()
	}
	return inPlace, err
}

// saveWatched is like saveInPlace, but also returns the positions of the directories that have changed. If there are
// none, the result is the state of all volumes at the instant of the snapshots.
func (u *unitBackup) saveWatched(ctx context.Context,
	versions map[int]*livedir.Version) (saved []api.SavedVolume, changed []int, err error) {
	if saved, err = u.saveInPlace(ctx); err != nil {
		return nil, nil, err
	}
	if changed, err = u.changed(ctx, versions); err != nil {
		return nil, nil, err
	}

	for i := range saved {
		saved[i].Live = slices.Contains(changed, i)
	}
	return saved, changed, nil
}

// watch returns the versions of the directories. That of one whose changes cannot be detected is nil.
func (u *unitBackup) watch(ctx context.Context) (versions map[int]*livedir.Version, err error) {
	versions = map[int]*livedir.Version{}
	for i, src := range u.directories {
		if u.hidesWrites(i) {
			versions[i] = nil
		} else if versions[i], err = livedir.Watch(ctx, src.dir); err != nil {
			return nil, backupError(err)
		}
	}
	return versions, nil
}

func (u *unitBackup) hidesWrites(i int) bool {
	return livedir.HidesWrites(u.directories[i].dir) && slices.Contains(u.m.InUse(), u.req.Volumes[i].Volume.Key)
}

// changed returns the positions of the directories that may have changed since watch.
func (u *unitBackup) changed(ctx context.Context, versions map[int]*livedir.Version) (positions []int, err error) {
	for i, v := range versions {
		changed := v == nil || u.hidesWrites(i)
		if !changed {
			if changed, err = v.Changed(ctx); err != nil {
				return nil, backupError(err)
			}
		}
		if changed {
			positions = append(positions, i)
		}
	}
	return positions, nil
}
