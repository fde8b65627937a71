package backupnode

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/cron"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// scheduleInterval is how often the schedules are evaluated.
	scheduleInterval = time.Second
	// retryInterval is the delay after a scheduled snapshot has failed.
	retryInterval = 30 * time.Second
	// maxExtra is the number of a schedule's snapshots that may be exempt from its Keep.
	maxExtra = 3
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
		return s.Every > 0 && (last.IsZero() || last.Truncate(s.Every).Before(now.Truncate(s.Every))), nil
	}
	schedule, err := cron.Parse([]string{s.Cron}, "")
	if err != nil {
		return false, err
	}
	if last.IsZero() {
		last = since
	}
	next := schedule.Next(last)
	return !next.IsZero() && !next.After(now), nil
}

// byTime returns the snapshots in the order in which they were taken. A node may have received them in any order.
func byTime(all []pool.Snapshot) []pool.Snapshot {
	return slices.SortedStableFunc(slices.Values(all), func(a, b pool.Snapshot) int {
		return a.SortTime().Compare(b.SortTime())
	})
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

// retention returns a snapshot's retention under the present one of its schedule, which had count snapshots. A restore
// of the cluster that lowers Keep holds the existing snapshots, until a user changes it.
func retention(old, present pool.Retention, count int) pool.Retention {
	if old.Restore == present.Restore {
		present.Held = old.Held && old.Keep == present.Keep
	} else {
		present.Held = old.Held || present.Keep < cmp.Or(old.Keep, count) // older agents record nothing
	}
	return present
}

// expired returns the names of the snapshots in a schedule's history that it no longer keeps. Those dated after now are
// not counted, because the clock may be behind. Nor are a few extra ones.
func expired(taken []pool.Snapshot, keep int, now time.Time) (names []string) {
	keep, extra := max(keep, 1), maxExtra
	for _, s := range slices.Backward(taken) {
		switch {
		case s.Retention.Held || s.Time.After(now) && !s.Extra:
		case keep > 0 && s.Extra && extra > 0:
			extra--
		case keep > 0:
			keep--
		default:
			names = append(names, s.Name)
		}
	}
	return names
}

// keepOf returns the highest Keep of the schedules that take the same snapshots as s.
func keepOf(s state.SnapshotSchedule, all []state.SnapshotSchedule) int {
	for _, other := range all {
		if scheduleName(other) == scheduleName(s) {
			s.Keep = max(s.Keep, other.Keep)
		}
	}
	return s.Keep
}

// scheduleState is what the node remembers of one schedule of one volume.
type scheduleState struct {
	since   time.Time // when it was first seen
	last    time.Time // its last snapshot, even if the pool has deleted that to free space
	retryAt time.Time
	clock   clockWatch
	err     error // result of the last attempt
	onTime  bool  // the schedule has caught up since it was loaded, and since the last step of the clock
	loaded  bool  // last includes the snapshots on disk

	wanted pool.Retention // according to the assignment
	pruned pool.Retention // with which the snapshots were last pruned
}

// namespaceSchedules is the state of the schedules of one namespace.
type namespaceSchedules struct {
	busy   atomic.Bool                  // a pass is in progress, and owns states
	states map[[2]string]*scheduleState // by volume ID and schedule name
}

// Run takes and deletes scheduled snapshots until ctx is canceled. Namespaces do not wait for each other, because a
// snapshot waits for its volume's writes and for other operations on it.
func (m *Manager) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer panics.Wait(&wg)
	wg.Go(func() { m.retainUpdates(ctx) })

	all := map[string]*namespaceSchedules{}
	for {
		primaries, restore := m.Pools.Primaries()
		scheduled := scheduledByNamespace(primaries)
		maps.DeleteFunc(all, func(namespace string, n *namespaceSchedules) bool {
			return scheduled[namespace] == nil && !n.busy.Load()
		})

		for namespace, assignments := range scheduled {
			n := cmp.Or(all[namespace], &namespaceSchedules{})
			all[namespace] = n
			if n.busy.CompareAndSwap(false, true) {
				wg.Go(func() {
					defer n.busy.Store(false)
					m.runSchedules(ctx, n, assignments, restore)
				})
			}
		}

		if err := pause.Aligned(ctx, scheduleInterval); err != nil {
			return err
		}
	}
}

// scheduledByNamespace groups the volumes that have a snapshot schedule.
func scheduledByNamespace(all []api.PoolAssignment) map[string][]api.PoolAssignment {
	groups := map[string][]api.PoolAssignment{}
	for _, a := range all {
		if len(a.Policy.Snapshots) > 0 {
			namespace, _ := state.SplitVolumeKey(a.Key)
			namespace = cmp.Or(a.Namespace, namespace, state.NamespaceDefault)
			groups[namespace] = append(groups[namespace], a)
		}
	}
	return groups
}

func (m *Manager) runSchedules(ctx context.Context, n *namespaceSchedules, all []api.PoolAssignment, restore uint64) {
	current := map[[2]string]*scheduleState{}
	for _, a := range all {
		for _, s := range a.Policy.Snapshots {
			key := [2]string{a.ID, scheduleName(s)}
			current[key] = cmp.Or(n.states[key], &scheduleState{since: time.Now().Round(0)})
			current[key].wanted = pool.Retention{Keep: keepOf(s, a.Policy.Snapshots), Restore: restore}
			m.runSchedule(ctx, &a, s, current[key])
			condition.ObserveVolume(ctx, a.Key, "take the snapshot scheduled as "+scheduleName(s), current[key].err)
		}
	}
	n.states = current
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
		for _, taken := range history(s, v.Snapshots) {
			if taken.Time.After(st.last) && !taken.Time.After(time.Now()) {
				st.last = taken.Time
			}
		}
		st.loaded = true
	}

	now := time.Now()
	if st.clock.Stepped(now) {
		st.onTime = false
		if st.last.After(now) || st.since.After(now) {
			st.last, st.since = now.Round(0), now.Round(0)
		}
	}
	now = now.Round(0)

	take, err := due(s, st.last, st.since, now)
	if err != nil {
		return err
	}
	if take {
		if err := m.takeScheduled(ctx, a.ID, a.Generation, s, st, now); err != nil {
			return err
		}
		st.last, st.pruned = now, pool.Retention{}
	}
	st.onTime = true

	if st.pruned != st.wanted {
		if err := m.prune(ctx, a.ID, s, st.wanted); err != nil {
			return err
		}
		st.pruned = st.wanted
	}
	return nil
}

// prune updates the retention of a schedule's snapshots, and deletes those that have expired.
func (m *Manager) prune(ctx context.Context, id string, s state.SnapshotSchedule, present pool.Retention) error {
	p := m.Pools.Pool()
	v, err := p.Volume(ctx, id)
	note := func(e error) {
		if !errors.Is(e, pool.ErrNotFound) { // the pool may have needed its space
			err = errors.Join(err, e)
		}
	}

	taken, earlier := history(s, v.Snapshots), 0
	for _, snapshot := range taken {
		if snapshot.Retention != present {
			earlier++
		}
	}
	for i, old := range taken {
		taken[i].Retention = retention(old.Retention, present, earlier)
		if taken[i].Retention != old.Retention {
			note(p.SetRetention(ctx, id, old.Name, taken[i].Retention))
		}
	}

	for _, name := range expired(taken, present.Keep, time.Now()) {
		note(p.DeleteSnapshot(ctx, id, name))
	}
	return err
}

// stepTolerance is the largest change that does not count as a step.
const stepTolerance = time.Minute

// clockWatch detects steps of the machine's clock, for work that has neither cluster time nor the accepted date. It
// compares the wall clock with the monotonic clock. Suspending the machine counts as a step. The zero value
// is ready.
type clockWatch struct{ last time.Time }

// Stepped takes a result of time.Now, and reports whether the clock has stepped since the last call.
func (w *clockWatch) Stepped(now time.Time) bool { return w.advance(now, now.Sub(w.last)) }

func (w *clockWatch) advance(now time.Time, elapsed time.Duration) (stepped bool) {
	stepped = !w.last.IsZero() && (now.Round(0).Sub(w.last)-elapsed).Abs() > stepTolerance
	w.last = now
	return stepped
}
