package voldata

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/condition"
	"github.com/drover-io/drover/internal/cron"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// scheduleInterval is how often the schedules are evaluated.
	scheduleInterval = time.Second
	// retryInterval is the delay after a scheduled snapshot has failed.
	retryInterval = 30 * time.Second
)

// scheduleName identifies the snapshots of a schedule. It does not include Keep, which may change.
func scheduleName(s state.SnapshotSchedule) string {
	if s.Cron != "" {
		return "cron " + s.Cron
	}
	return "every " + s.Every.String()
}

// due reports whether a schedule calls for a snapshot. last is the time of its previous snapshot, or zero, and since is
// when the node began to run it. Any number of missed times results in one snapshot.
func due(s state.SnapshotSchedule, last, since, now time.Time) (bool, error) {
	if s.Cron == "" { // periods are aligned to the clock, so that delays do not add up
		return s.Every > 0 && (last.IsZero() || !last.Truncate(s.Every).Equal(now.Truncate(s.Every))), nil
	}
	schedule, err := cron.Parse([]string{s.Cron}, "")
	if err != nil {
		return false, err
	}
	if last.IsZero() || last.After(now) { // the clock was set back
		last = since
	}
	next := schedule.Next(last)
	return !next.IsZero() && !next.After(now), nil
}

// byTime returns the snapshots in the order in which they were taken. A node may have received them in any order.
func byTime(all []pool.Snapshot) []pool.Snapshot {
	return slices.SortedStableFunc(slices.Values(all), func(a, b pool.Snapshot) int { return a.Time.Compare(b.Time) })
}

// history returns the snapshots that a schedule has taken, oldest first.
func history(s state.SnapshotSchedule, all []pool.Snapshot) (taken []pool.Snapshot) {
	for _, snapshot := range byTime(all) {
		if snapshot.Kind == pool.Scheduled && snapshot.Schedule == scheduleName(s) {
			taken = append(taken, snapshot)
		}
	}
	return taken
}

// expired returns the names of the snapshots that their schedules no longer keep. The snapshots of a schedule that was
// removed do not expire. Those dated after now are not counted, or they would displace every new one.
func expired(schedules []state.SnapshotSchedule, all []pool.Snapshot, now time.Time) (names []string) {
	keep := map[string]int{}
	for _, s := range schedules {
		keep[scheduleName(s)] = max(keep[scheduleName(s)], s.Keep, 1)
	}
	for _, s := range slices.Backward(byTime(all)) {
		switch left, scheduled := keep[s.Schedule]; {
		case s.Kind != pool.Scheduled || !scheduled || s.Time.After(now):
		case left > 0:
			keep[s.Schedule]--
		default:
			names = append(names, s.Name)
		}
	}
	return names
}

// scheduleState is what the node remembers of one schedule of one volume.
type scheduleState struct {
	since   time.Time // when it was first seen
	last    time.Time // its last snapshot, even if the pool has deleted that to free space
	retryAt time.Time
	err     error // result of the last attempt
	loaded  bool  // last includes the snapshots on disk
	keep    int   // the Keep with which the snapshots were last pruned
}

// Run takes and deletes scheduled snapshots until ctx is canceled.
func (m *Manager) Run(ctx context.Context) error {
	states := map[[2]string]*scheduleState{}
	for {
		current := map[[2]string]*scheduleState{}
		for _, a := range m.Pools.Primaries() {
			for _, s := range a.Policy.Snapshots {
				key := [2]string{a.ID, scheduleName(s)}
				current[key] = cmp.Or(states[key], &scheduleState{since: time.Now().Round(0)})
				m.runSchedule(ctx, &a, s, current[key])
				condition.ObserveVolume(ctx, a.Key, "take the snapshot scheduled as "+scheduleName(s), current[key].err)
			}
		}
		states = current
		if err := pause.For(ctx, scheduleInterval); err != nil {
			return err
		}
	}
}

func (m *Manager) runSchedule(ctx context.Context, a *api.PoolAssignment, s state.SnapshotSchedule, st *scheduleState) {
	if time.Now().Before(st.retryAt) {
		return
	}
	if st.err = m.advance(ctx, a, s, st); st.err != nil && ctx.Err() == nil {
		st.retryAt = time.Now().Add(retryInterval)
		m.Log.Warn("cannot take a scheduled snapshot", "volume", a.Key, "schedule", scheduleName(s), "error", st.err)
	}
}

// advance takes a schedule's snapshot if it is due, and only then deletes those that have expired.
func (m *Manager) advance(ctx context.Context, a *api.PoolAssignment, s state.SnapshotSchedule,
	st *scheduleState) error {
	p := m.Pools.Pool()
	if !st.loaded {
		v, err := p.Volume(ctx, a.ID)
		if err != nil {
			return err
		}
		if taken := history(s, v.Snapshots); len(taken) > 0 {
			st.last = taken[len(taken)-1].Time
		}
		st.loaded = true
	}
	now := time.Now().Round(0)
	if st.since.After(now) {
		st.since = now
	}
	take, err := due(s, st.last, st.since, now)
	if err != nil {
		return err
	}
	if take {
		if err := m.takeScheduled(ctx, a.ID, a.Generation, s, now); err != nil {
			return err
		}
		st.last, st.keep = now, 0
	}
	if st.keep == s.Keep {
		return nil
	}
	v, err := p.Volume(ctx, a.ID)
	for _, name := range expired(a.Policy.Snapshots, v.Snapshots, time.Now()) {
		if deleteErr := p.DeleteSnapshot(ctx, a.ID, name); !errors.Is(deleteErr, pool.ErrNotFound) {
			err = errors.Join(err, deleteErr)
		}
	}
	if err == nil {
		st.keep = s.Keep
	}
	return err
}
