package poolnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// diskInterval is how often the pool's disk is tested, and diskTimeout how long it may take to respond. Both count
	// towards the loss of a failover, so they must fit into the default of max_loss.
	diskInterval = 5 * time.Second
	diskTimeout  = 45 * time.Second

	// repairRetry is the delay after a failed repair.
	repairRetry = 5 * time.Minute
	// maxRepairs limits the repairs of a volume within repairWindow, each of which leaves a snapshot.
	maxRepairs   = 3
	repairWindow = time.Hour

	// compareInterval is how often all blocks of a replica are compared with the primary's, and recompareInterval how
	// often while they differ.
	compareInterval   = 7 * 24 * time.Hour
	recompareInterval = 24 * time.Hour
)

// diskLoop tests the pool's disk until ctx is canceled. The workers cannot, because a disk that hangs blocks them.
func (m *Manager) diskLoop(ctx context.Context) {
	for {
		timeout := time.AfterFunc(diskTimeout, func() { m.setDiskError(fmt.Errorf("no response for %s", diskTimeout)) })
		err := m.pool.CheckDisk(ctx)
		timeout.Stop()
		m.setDiskError(err)

		if pause.Aligned(ctx, diskInterval) != nil {
			return
		}
	}
}

func (m *Manager) setDiskError(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if (err == nil) == (m.diskErr == nil) {
		return
	}

	m.diskErr = nil
	if err != nil {
		m.diskErr = fmt.Errorf("the disk of the storage pool has failed (%w); repair or replace it, and reboot", err)
		m.log.Error("the disk of the storage pool has failed", "error", err)
	}
	signal(m.news)
	m.notifyLocked()
	m.cfg.Changed()
}

func (m *Manager) diskError() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.diskErr
}

// ensureIntact repairs the live image if its file system has errors. The caller holds the volume's lock.
func (w *worker) ensureIntact(ctx context.Context) error {
	if err := w.pool.CheckVolume(ctx, w.id); !errors.Is(err, pool.ErrDamaged) {
		w.repairErr = nil
		return err
	}

	w.status.Damaged = true
	if w.repairErr != nil && time.Since(w.repairFailed) < repairRetry {
		w.status.Unrepairable = true
		return w.repairErr
	}

	w.status.Unrepairable = w.repairErr != nil // a retry must not postpone a failover
	w.describe()
	w.publish(fmt.Errorf("%w; its tasks restart after a check with e2fsck", pool.ErrDamaged))
	for _, u := range w.m.uses.list() {
		if u.ID == w.id && !u.Snapshot {
			w.m.cfg.Restart(u.VolumeUse, fmt.Sprintf("the file system of volume %q has errors", u.Name))
		}
	}
	if err := w.pool.Unmount(ctx, w.id); err != nil {
		return fmt.Errorf("%w, and is checked once its tasks have stopped: %w", pool.ErrDamaged, err)
	}

	if err := w.repair(ctx); err != nil && ctx.Err() != nil {
		return ctx.Err()
	} else if err != nil {
		w.repairErr = fmt.Errorf("%w that cannot be repaired; fail over or restore a snapshot: %w",
			pool.ErrDamaged, err)
		w.repairFailed, w.status.Unrepairable = time.Now(), true
		return w.repairErr
	}

	w.log.Warn("repaired the file system of a volume", "volume", w.assignment.Key)
	w.repairErr, w.status.Damaged, w.status.Unrepairable = nil, false, false
	return w.refresh(ctx)
}

func (w *worker) repair(ctx context.Context) error {
	recent := 0
	for _, s := range w.disk.Snapshots {
		if s.Damaged && time.Since(s.Time).Abs() < repairWindow {
			recent++
		}
	}
	if recent >= maxRepairs {
		return fmt.Errorf("they have returned after %d repairs within an hour", recent)
	}
	return w.pool.Repair(ctx, w.id)
}

// lastRepair returns the name of the newest snapshot that was taken before a repair, or "".
func lastRepair(v pool.Volume) (name string) {
	for _, s := range v.History() {
		if s.Damaged {
			name = s.Name
		}
	}
	return name
}

// compare records whether the replica equals the primary's snapshot, if that is due.
func (w *worker) compare(ctx context.Context) error {
	interval := compareInterval
	if w.record.Mismatch {
		interval = recompareInterval
	}
	if a := w.assignment; a.Urgent || a.Final != "" || time.Since(w.record.Compared).Abs() <= interval {
		return nil
	}

	err := w.pool.Verify(ctx, w.id, w.source)
	switch {
	case errors.Is(err, api.ErrNotFound): // the primary has deleted the snapshot to free space
		return nil
	case errors.Is(err, pool.ErrMismatch):
		w.log.Error("a replica or its primary is damaged", "volume", w.assignment.Key, "error", err)
	case err != nil:
		return fmt.Errorf("compare all blocks: %w", err)
	}

	w.record.Compared, w.record.Mismatch = time.Now(), err != nil
	return w.save(ctx)
}

// awaitsRestore reports whether a volume, which may be nil, is a primary of a generation that only other contents can
// make usable. The caller holds Manager.mu.
func (v *volume) awaitsRestore(generation uint64) bool {
	return v != nil && v.status.Unrepairable && sameWork(v.assignment, v.actedOn) && !v.assignment.Seal &&
		v.assignment.Generation == generation
}
