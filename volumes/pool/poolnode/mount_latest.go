package poolnode

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// mountLatestUnit mounts snapshots of one instant for all volumes that an allocation requests at their latest state.
func (m *Manager) mountLatestUnit(ctx context.Context, first use) (path string, err error) {
	var unit []*volume
	uses := map[string]use{} // by volume ID
	err = m.await(ctx, mountWait, func() error {
		unit = nil
		for _, key := range *first.Unit {
			v, u := m.byKeyLocked(key), first
			if v == nil {
				return errUnassigned
			}
			if err := v.checkUsable(u); err != nil {
				return err
			}
			u.ID, u.Key, u.Name = v.id, key, key
			unit, uses[v.id] = append(unit, v), u
		}
		return nil
	})
	if err != nil {
		return "", err
	}

	slices.SortFunc(unit, func(a, b *volume) int { return cmp.Compare(a.id, b.id) })
	err = holding(ctx, unit, func(v *volume) chan struct{} { return v.lock }, func() error {
		missing := slices.DeleteFunc(volumeIDs(unit), func(id string) bool { // another task may have been first
			u, ok := m.uses.find(uses[id].VolumeUse)
			return ok && m.stillMounted(ctx, u)
		})
		return m.mountLatest(ctx, missing, uses)
	})
	u, _ := m.uses.find(first.VolumeUse)
	return u.Path, err
}

// mountLatest mounts the latest snapshots of some volumes, and records their paths only if all have succeeded.
func (m *Manager) mountLatest(ctx context.Context, ids []string, uses map[string]use) error {
	latest, err := m.pool.Latest(ctx, ids)
	if err != nil {
		return err
	}

	for _, id := range ids {
		u := uses[id]
		// A failed attempt may have left an older snapshot mounted.
		if err := errors.Join(m.uses.put(u), m.pool.UnmountSnapshot(ctx, id, u.AllocID)); err != nil {
			return err
		}
		if u.Path, err = m.pool.MountSnapshot(ctx, id, latest[id].Name, u.AllocID); err != nil {
			return err
		}
		uses[id] = u
	}

	for _, id := range ids {
		err = errors.Join(err, m.uses.put(uses[id]))
	}
	return err
}
