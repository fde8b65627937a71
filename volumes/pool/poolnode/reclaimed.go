package poolnode

import (
	"context"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

// reclaimedSnapshot is the snapshot of an update that the pool has deleted to free space.
type reclaimedSnapshot struct {
	ID    string
	Taken time.Time
}

// noteReclaimed passes the deleted snapshots of updates to the workers of their volumes. That includes replicas, which
// may become primaries.
func (m *Manager) noteReclaimed(deleted []pool.Reclaimed) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range deleted {
		if v := m.volumes[r.Volume]; v != nil && r.Snapshot.Deployment != "" {
			v.reclaimed = append(v.reclaimed, reclaimedSnapshot{r.Snapshot.ID, r.Snapshot.Time})
			v.wakeUp()
		}
	}
}

// saveReclaimed moves the results of noteReclaimed to the loaded record.
func (w *worker) saveReclaimed(ctx context.Context) {
	w.m.mu.Lock()
	added := slices.Clone(w.volume.reclaimed)
	w.m.mu.Unlock()
	if len(added) == 0 || !w.hasData() {
		return
	}

	all := w.record.Reclaimed
	for _, r := range added {
		if !slices.ContainsFunc(all, func(o reclaimedSnapshot) bool { return o.ID == r.ID }) {
			all = append(all, r)
		}
	}
	w.record.Reclaimed = all[max(0, len(all)-state.MaxRestorePoints):]

	// A full pool may refuse the write. The volume must keep working, and the next attempt repeats it.
	if err := w.save(ctx); err != nil {
		w.log.Warn("cannot record the deletion of a snapshot", "volume", w.record.Key, "error", err)
		return
	}
	w.m.mu.Lock()
	w.volume.reclaimed = w.volume.reclaimed[len(added):]
	w.m.mu.Unlock()
}

// describeUpdateSnapshots reports what a shortage of space has done to the snapshots of updates, or may do next.
func (w *worker) describeUpdateSnapshots() {
	w.status.HaltedFor = w.pool.HaltedFor(w.id)
	w.status.AtRisk, w.status.Reclaimed = "", nil
	if !w.disk.Primary {
		return
	}

	if w.pool.Warning() != "" {
		w.status.AtRisk = oldestNeeded(w.disk)
	}
	for _, r := range w.record.Reclaimed {
		// A replica may have received the snapshot again.
		exists := slices.ContainsFunc(w.disk.Snapshots, func(s pool.Snapshot) bool { return s.ID == r.ID })
		if !exists && time.Since(r.Taken) <= state.UpdateSnapshotAge {
			w.status.Reclaimed = append(w.status.Reclaimed, r.ID)
		}
	}
}

// oldestNeeded returns the name of a snapshot that a revert needs and that a full pool deletes, or "".
func oldestNeeded(v pool.Volume) string {
	for _, s := range v.Snapshots {
		if s.Protection == pool.Needed {
			return s.Name
		}
	}
	return ""
}
