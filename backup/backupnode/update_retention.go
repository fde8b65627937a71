package backupnode

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// reviewInterval is how often the snapshots of updates are reviewed while their assignment stays the same.
	reviewInterval = 30 * time.Second
	// unlistedGrace is how long a new snapshot keeps its protection while no assignment lists it.
	unlistedGrace = time.Minute
	// migrationGrace is how long a needed snapshot stays pinned. A migration can outlast a deployment whose tasks have
	// no check, or run in the background.
	migrationGrace = time.Hour
	// clockDoubt is how long nothing expires after a step of the clock, which may be corrected.
	clockDoubt = time.Hour
)

// review is the last review of a volume's update snapshots.
type review struct {
	at   time.Time
	with api.PoolAssignment
}

// retainUpdates protects and expires the snapshots of updates until ctx is canceled.
func (m *Manager) retainUpdates(ctx context.Context) {
	var clock clockWatch
	var trustedFrom time.Time
	reviews := map[string]review{}
	for pause.Aligned(ctx, scheduleInterval) == nil {
		now := time.Now()
		if clock.Stepped(now) {
			trustedFrom = now.Add(clockDoubt)
		}

		primaries, _ := m.Pools.Primaries()
		current := make(map[string]review, len(primaries))
		for _, a := range primaries {
			if a.Updates == nil {
				continue
			}

			last := reviews[a.ID]
			if now.Sub(last.at) >= reviewInterval || !reflect.DeepEqual(last.with, a) {
				last = review{now, a}
				err := m.reviewUpdates(ctx, &a, now, !now.Before(trustedFrom))
				condition.ObserveVolume(ctx, a.Key, "retain the snapshots of updates", err)
			}
			current[a.ID] = last
		}
		reviews = current
	}
}

// reviewUpdates sets the protection of a volume's update snapshots, and deletes those that have expired.
func (m *Manager) reviewUpdates(ctx context.Context, a *api.PoolAssignment, now time.Time, mayExpire bool) error {
	p := m.Pools.Pool()
	v, err := p.Volume(ctx, a.ID)
	for _, s := range v.Snapshots {
		if s.Kind != pool.Scheduled || s.Deployment == "" {
			continue
		}

		var changeErr error
		age := now.Sub(s.Time)
		switch wanted := protection(a, s, age, p.HaltedFor(a.ID)); {
		case mayExpire && age > a.Updates.MaxAge && wanted != pool.Pinned && a.Restore == 0:
			changeErr = p.DeleteSnapshot(ctx, a.ID, s.Name)
		case wanted != s.Protection:
			changeErr = p.SetProtection(ctx, a.ID, s.Name, wanted)
		}
		if !errors.Is(changeErr, pool.ErrNotFound) { // the pool may have needed its space
			err = errors.Join(err, changeErr)
		}
	}
	return err
}

// protection returns the protection that an update snapshot of some age should have. haltedFor names the snapshot for
// which the volume is halted, which only a user may give up.
func protection(a *api.PoolAssignment, s pool.Snapshot, age time.Duration, haltedFor string) pool.Protection {
	isNeeded := slices.Contains(a.Updates.Needed, s.ID)
	switch {
	case a.Policy.NoUpdateSnapshots:
		return ""
	case s.Name == haltedFor, slices.Contains(a.Updates.Pinned, s.ID), isNeeded && age.Abs() < migrationGrace:
		return pool.Pinned
	case isNeeded:
		return pool.Needed
	case age.Abs() < unlistedGrace:
		return s.Protection
	}
	return ""
}
