package backupnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

// claimWithin is how long a snapshot that was taken for another volume of a unit satisfies a request for its name. A
// script that snapshots each volume in turn thus gets one instant.
const claimWithin = time.Minute

// take takes a snapshot on the primary, and one of the same name and instant of each other volume of its unit. If it
// has no name, it is named after prefix and the time.
func (m *Manager) take(ctx context.Context, req *api.VolumeDataRequest, prefix string,
	s pool.Snapshot) (pool.Snapshot, error) {
	p, id := m.Pools.Pool(), req.PoolID
	err := m.Pools.WithUnit(id, req.Generation, func(ids []string) error {
		var existing []pool.Snapshot
		var unit []pool.Volume
		for _, other := range ids {
			v, err := p.Volume(ctx, other)
			if err != nil {
				return err
			}
			unit, existing = append(unit, v), append(existing, v.Snapshots...)
		}

		own := slices.Index(ids, id)
		old, has := named(unit[own].Snapshots, s.Name)
		if has && old.For != "" && old.For != id && time.Since(old.Time).Abs() < claimWithin {
			s = old
			return p.ClaimSnapshot(ctx, id, s.Name)
		}
		if _, taken := named(existing, s.Name); taken && !has {
			return fmt.Errorf("snapshot %s of another volume of the same allocation: %w", s.Name, pool.ErrExist)
		}

		if s.Kind == pool.Manual {
			s.For = id
			if err := m.checkShare(ctx, req); err != nil {
				return err
			}
			for _, v := range unit {
				if err := checkManualLimit(v); err != nil {
					return err
				}
			}
		}
		s.Name = cmp.Or(s.Name, unusedName(prefix, time.Now(), existing))
		all, err := p.SnapshotAll(ctx, ids, s)
		if err == nil {
			s = all[own]
		}
		return err
	})
	return s, err
}

func named(all []pool.Snapshot, name string) (pool.Snapshot, bool) {
	if i := slices.IndexFunc(all, func(s pool.Snapshot) bool { return s.Name == name }); i >= 0 {
		return all[i], true
	}
	return pool.Snapshot{}, false
}

// deleteSnapshot deletes a snapshot, and those of other volumes that exist only because it was requested.
func (m *Manager) deleteSnapshot(ctx context.Context, id, name string) error {
	p := m.Pools.Pool()
	primaries, _ := m.Pools.Primaries()
	for _, a := range primaries {
		v, _ := p.Volume(ctx, a.ID) // an unreadable volume keeps its snapshots
		if s, ok := named(v.Snapshots, name); ok && s.For == id && a.ID != id {
			if err := p.DeleteSnapshot(ctx, a.ID, name); err != nil && !errors.Is(err, pool.ErrNotFound) {
				return err
			}
		}
	}
	return p.DeleteSnapshot(ctx, id, name)
}

// takeScheduled takes a snapshot that is due, unless it has been taken with another volume of the unit.
func (m *Manager) takeScheduled(ctx context.Context, id string, generation uint64, s state.SnapshotSchedule,
	st *scheduleState, now time.Time) error {
	v, err := m.Pools.Pool().Volume(ctx, id)
	if err != nil {
		return err
	}
	earlier := history(s, v.Snapshots)
	for _, taken := range earlier {
		if again, err := due(s, taken.Time, now, now); err != nil || !again && !taken.Time.After(now) {
			return err
		}
	}

	snapshot := pool.Snapshot{Kind: pool.Scheduled, Schedule: scheduleName(s), Time: now, Retention: st.wanted}
	if n := len(earlier); n > 0 {
		snapshot.Extra = !st.onTime
		if previous := earlier[n-1].SortTime(); !now.After(previous) {
			snapshot.Order = previous.Add(time.Nanosecond)
		}
	}
	_, err = m.take(ctx, &api.VolumeDataRequest{PoolID: id, Generation: generation}, scheduledPrefix, snapshot)
	return err
}
