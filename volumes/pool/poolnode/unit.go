package poolnode

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// unitLocked returns the sorted IDs of the primaries on this node that must be captured at the same instant as a
// volume, including it. Those are the volumes that allocations write together. Volumes without a writer stay in the
// unit that they were last written in, because a replica may not have their final state yet.
func (m *Manager) unitLocked(id string) []string {
	primaries := map[string]string{} // IDs by key
	for _, v := range m.volumes {
		if v.hasRole(state.PoolPrimary) {
			primaries[v.assignment.Key] = v.id
		}
	}

	byAlloc, written := map[string][]string{}, map[string]bool{}
	for _, u := range m.uses.list() {
		for _, key := range u.writtenKeys() {
			if other, ok := primaries[key]; ok {
				byAlloc[u.AllocID], written[other] = append(byAlloc[u.AllocID], other), true
			}
		}
	}
	if written[id] {
		return connected(id, slices.Collect(maps.Values(byAlloc)))
	}

	left := func(id string) bool { return written[id] || !m.volumes[id].hasRole(state.PoolPrimary) }
	var groups [][]string
	for _, v := range m.volumes {
		if len(v.unit) > 0 && !left(v.id) {
			groups = append(groups, slices.DeleteFunc(slices.Clone(v.unit), left))
		}
	}
	return connected(id, groups)
}

// writtenKeys returns the keys of the volumes that a use writes together with its own, which may not be mounted yet.
func (u use) writtenKeys() []string {
	switch {
	case u.Snapshot || u.Request.ReadOnly:
		return nil
	case u.Unit != nil:
		return *u.Unit
	}
	return []string{u.Key}
}

// connected returns the sorted IDs that a chain of overlapping groups connects to id, including it.
func connected(id string, groups [][]string) []string {
	found := map[string]bool{id: true}
	for before := 0; len(found) > before; {
		before = len(found)
		for _, group := range groups {
			if slices.ContainsFunc(group, func(id string) bool { return found[id] }) {
				for _, id := range group {
					found[id] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// hasRole reports whether a volume, which may be nil, is assigned a role. The caller holds Manager.mu.
func (v *volume) hasRole(role string) bool {
	return v != nil && v.assignment != nil && v.assignment.Role == role
}

// recordUnit updates the unit in the record of a primary.
func (w *worker) recordUnit() {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	w.record.Unit, w.record.Skipped = w.m.unitLocked(w.id), nil
	if len(w.record.Unit) == 1 {
		w.record.Unit = nil
	}
	w.unit = w.record.Unit
}

// withUnit calls do with the locks of all volumes of a unit, once check accepts each of them.
func (m *Manager) withUnit(ctx context.Context, id string, generation uint64, check func(*volume) error,
	do func([]*volume) error) error {
	var unit []*volume
	checkAll := func() error {
		if err := m.volumes[id].checkSource(generation); err != nil {
			return err
		}
		unit = nil
		for _, other := range m.unitLocked(id) {
			v := m.volumes[other]
			if err := check(v); err != nil {
				return fmt.Errorf("volume %q: %w", v.assignment.Key, err)
			}
			unit = append(unit, v)
		}
		return nil
	}

	for {
		if err := m.await(ctx, serveWait, checkAll); err != nil {
			return api.NewError(api.CodeConflict, "", "%s", err)
		}

		locked, done := unit, false
		err := holding(ctx, locked, func(v *volume) chan struct{} { return v.lock }, func() error {
			if done = m.await(ctx, 0, checkAll) == nil && slices.Equal(unit, locked); done {
				return do(unit)
			}
			return nil
		})
		if done || err != nil {
			return err
		}
	}
}

// holding calls f with a lock of each volume. They must be sorted by ID.
func holding(ctx context.Context, volumes []*volume, lock func(*volume) chan struct{}, f func() error) error {
	for _, v := range volumes {
		select {
		case lock(v) <- struct{}{}:
			defer func() { <-lock(v) }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return f()
}

// WithUnit is like WithPrimary for a volume and those that are written together with it. do gets their sorted IDs.
func (m *Manager) WithUnit(id string, generation uint64, do func(ids []string) error) error {
	return m.withUnit(m.stopCtx, id, generation, (*volume).checkWritable, func(unit []*volume) error {
		return do(volumeIDs(unit))
	})
}

func volumeIDs(volumes []*volume) (ids []string) {
	for _, v := range volumes {
		ids = append(ids, v.id)
	}
	return ids
}

// unitSchedules returns the snapshot schedules of all volumes of a primary's unit, each with its highest Keep. The
// caller holds Manager.mu.
func (v *volume) unitSchedules() []state.SnapshotSchedule {
	all := slices.Clone(v.assignment.Policy.Snapshots)
	for _, id := range v.unit {
		other := v.m.volumes[id]
		if !other.hasRole(state.PoolPrimary) {
			continue
		}
		for _, s := range other.assignment.Policy.Snapshots {
			same := func(o state.SnapshotSchedule) bool { return o.Every == s.Every && o.Cron == s.Cron }
			if i := slices.IndexFunc(all, same); i >= 0 {
				all[i].Keep = max(all[i].Keep, s.Keep)
			} else {
				all = append(all, s)
			}
		}
	}
	return all
}
