package backupnode

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes"
	"github.com/drover-io/drover/volumes/pool"
)

// oneUnit is the primary, in generation 0, of the volumes "a" and "b", which are written together.
type oneUnit struct{ pool *pool.Pool }

func (u oneUnit) Pool() *pool.Pool { return u.pool }

func (oneUnit) Primaries() ([]api.PoolAssignment, uint64) {
	return []api.PoolAssignment{{ID: "a"}, {ID: "b"}}, 0
}

func (u oneUnit) WithPrimary(id string, generation uint64, do func(api.PoolAssignment) error) error {
	return u.WithUnit(id, generation, func([]string) error { return do(api.PoolAssignment{ID: id}) })
}

func (oneUnit) WithUnit(_ string, generation uint64, do func([]string) error) error {
	if generation != 0 {
		return api.NewError(api.CodeConflict, "", "another generation")
	}
	return do([]string{"a", "b"})
}

// newManager returns a Manager with the volumes of oneUnit in a simulated pool, and the empty directory volume "d".
func newManager(t *testing.T) *Manager {
	dir := t.TempDir()
	p := pool.New(pool.Config{Dir: dir + "/pool", Simulated: true})
	for _, id := range []string{"a", "b"} {
		must(t, p.Create(t.Context(), id, pool.MinCapacity, nil))
	}

	m := &Manager{Pools: oneUnit{p}, Store: volumes.Open(dir), Log: hclog.NewNullLogger(),
		InUse: func() []string { return nil }, NamedPath: func(string) string { return "" }}
	_, err := m.Store.Make("d", "d-1", "", volumes.Owner{})
	must(t, err)
	return m
}

func wantSnapshots(t *testing.T, m *Manager, id string, want int) {
	t.Helper()
	if v, err := m.Pools.Pool().Volume(t.Context(), id); len(v.Snapshots) != want {
		t.Errorf("%s has the snapshots %v (%v), want %d", id, v.Snapshots, err, want)
	}
}

func TestDeletionKeepsSnapshotsThatOtherVolumesRequested(t *testing.T) {
	for want, requesters := range [][]string{{"a"}, {"a", "b"}} {
		simtime.Test(t, func(t *testing.T) {
			m := newManager(t)
			for _, id := range requesters {
				_, err := m.create(t.Context(), &api.VolumeDataRequest{PoolID: id, Snapshot: "s"})
				must(t, err)
			}

			must(t, m.deleteSnapshot(t.Context(), "a", "s"))
			wantSnapshots(t, m, "a", 0)
			wantSnapshots(t, m, "b", want)
		})
	}
}

func TestOldSnapshotDoesNotPassForANewOne(t *testing.T) {
	for name, old := range map[string]pool.Snapshot{
		"its own":       {Name: "s", For: "a"},
		"not requested": {Name: "s"},
		"too old":       {Name: "s", For: "b", Time: time.Now().Add(-time.Hour)},
	} {
		m := newManager(t)
		_, err := m.Pools.Pool().Snapshot(t.Context(), "a", old)
		must(t, err)

		_, err = m.create(t.Context(), &api.VolumeDataRequest{PoolID: "a", Snapshot: "s"})
		if !errors.Is(err, pool.ErrExist) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestReservedSnapshotNames(t *testing.T) {
	m := newManager(t)
	for name, want := range map[string]bool{"my-1": true, "auto-1": false, "lost-1": false, "replica-1": false} {
		if _, err := m.create(t.Context(), &api.VolumeDataRequest{PoolID: "a", Snapshot: name}); (err == nil) != want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestManualSnapshotsAreLimited(t *testing.T) {
	for kind, want := range map[pool.Kind]error{pool.Manual: api.ErrConflict, pool.Scheduled: nil} {
		v := pool.Volume{Snapshots: slices.Repeat([]pool.Snapshot{{Kind: kind}}, maxManualSnapshots)}
		if err := checkManualLimit(v); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", kind, err, want)
		}
	}
}

func TestSnapshotsStayWithinTheShareOfTheNamespace(t *testing.T) {
	ctx, m := t.Context(), newManager(t)
	root, err := m.Pools.Pool().Mount(ctx, "a")
	must(t, err)
	data := make([]byte, 2<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	must(t, os.WriteFile(root+"/file", data, 0o600))

	req := &api.VolumeDataRequest{PoolID: "a", ShareMB: 1, SharedBy: "a b"}
	_, err = m.create(ctx, req)
	must(t, err)

	_, createErr := m.create(ctx, req)
	_, replaceErr := m.replace(ctx, req, func(string) error { return nil })
	if !errors.Is(createErr, api.ErrConflict) || !errors.Is(replaceErr, api.ErrConflict) {
		t.Errorf("a snapshot gets %v, and a restore %v", createErr, replaceErr)
	}
}

func TestScheduleDeletesOnlyExpiredSnapshots(t *testing.T) {
	hourly := state.SnapshotSchedule{Every: time.Hour}
	for name, c := range map[string]struct {
		kind                pool.Kind
		restore, generation uint64
		want                int
	}{
		"expired":              {pool.Scheduled, 0, 0, 1},
		"manual":               {pool.Manual, 0, 0, 3},
		"held after a restore": {pool.Scheduled, 1, 0, 3},
		"the new one fails":    {pool.Scheduled, 0, 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			m := newManager(t)
			for _, old := range []string{"s1", "s2"} {
				_, err := m.Pools.Pool().Snapshot(t.Context(), "a", pool.Snapshot{Name: old, Kind: c.kind,
					Schedule: scheduleName(hourly), Time: time.Unix(1, 0), Retention: pool.Retention{Keep: 2}})
				must(t, err)
			}

			st := &scheduleState{wanted: pool.Retention{Keep: 1, Restore: c.restore}, onTime: true}
			m.runSchedule(t.Context(), &api.PoolAssignment{ID: "a", Generation: c.generation}, hourly, st)
			wantSnapshots(t, m, "a", c.want)
		})
	}
}

func TestRestoreKeepsContentsUnderTheLeadersName(t *testing.T) {
	const name = "before-restore-20270101-000000-7"
	m := newManager(t)
	req := &api.VolumeDataRequest{Action: api.VolumeRestoreSnapshot, PoolID: "a", Snapshot: "s", KeepAs: name}
	_, err := m.create(t.Context(), req)
	must(t, err)

	for _, want := range []string{name, name + "-2"} { // a repetition replaces other contents
		if got, err := m.Snapshots(t.Context(), req); err != nil || got[0].Name != want {
			t.Errorf("got %v and %v, want %s", got, err, want)
		}
	}
}

func TestStartWithAWrongClockDisplacesNoSnapshot(t *testing.T) {
	hourly := state.SnapshotSchedule{Every: time.Hour}
	for _, years := range []int{-1, 1} {
		simtime.Test(t, func(t *testing.T) {
			m, correct := newManager(t), time.Now().AddDate(years, 0, 0)
			p := m.Pools.Pool()
			_, err := p.Snapshot(t.Context(), "a", pool.Snapshot{
				Name: "old", Kind: pool.Scheduled, Schedule: scheduleName(hourly), Time: correct,
			})
			must(t, err)

			st := &scheduleState{wanted: pool.Retention{Keep: 1}}
			m.runSchedule(t.Context(), &api.PoolAssignment{ID: "a"}, hourly, st)
			wantSnapshots(t, m, "a", 2)

			time.Sleep(time.Hour)
			m.runSchedule(t.Context(), &api.PoolAssignment{ID: "a"}, hourly, st)
			v, err := p.Volume(t.Context(), "a")
			must(t, err)
			gone := expired(history(hourly, v.Snapshots), 1, correct)
			if newest := v.Snapshots[len(v.Snapshots)-1]; len(v.Snapshots)-len(gone) != 1 ||
				slices.Contains(gone, newest.Name) {
				t.Errorf("%d years: the correction deletes %v of %v", years, gone, v.Snapshots)
			}
		})
	}
}
