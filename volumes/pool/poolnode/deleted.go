package poolnode

import (
	"context"
	"encoding/json"
	"errors"
	"syscall"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// removeOrKeep removes the volume from the pool, and keeps its data in the trash if the assignment says so.
func (w *worker) removeOrKeep(ctx context.Context) error {
	if w.assignment.Keep == nil || !w.hasData() {
		return w.pool.Remove(ctx, w.id)
	}

	kept := *w.assignment.Keep
	if p := kept.Settings.Pool; p != nil { // the image may have grown since the leader last heard of it
		kept.Settings.Pool = new(*p)
		kept.Settings.Pool.CapacityMB = max(p.CapacityMB, w.disk.Capacity>>20)
	}
	info, err := json.Marshal(api.DeletedCopy{Volume: &kept, Generation: w.record.Generation, Primary: w.disk.Primary})
	if err != nil {
		return err
	}

	// With the epoch in its record, an assignment from before the deletion cannot use the volume again.
	if err = w.save(ctx); err == nil {
		err = w.pool.Discard(ctx, w.id, info)
	}

	// A deletion must also work in a full pool, where its space is needed anyway.
	if errors.Is(err, syscall.ENOSPC) {
		w.log.Warn("cannot keep a deleted volume, because the storage pool is full", "volume", w.assignment.Key)
		return w.pool.Remove(ctx, w.id)
	}
	return err
}

// undelete takes the volume out of the trash if the cluster wants it again: after an adoption, or after a restore of
// the cluster.
func (w *worker) undelete(ctx context.Context) error {
	if a := w.assignment; a == nil || a.Deleted || a.Role == state.PoolRemoved {
		return nil
	}
	return w.pool.Undelete(ctx, w.id)
}

func (m *Manager) deleted() []api.DeletedCopy {
	if m.cfg.Deleted == nil {
		return nil
	}
	return m.cfg.Deleted()
}

// ReportDeleted sends the result of Config.Deleted to the leader without delay.
func (m *Manager) ReportDeleted() { signal(m.news) }
