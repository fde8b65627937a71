package backupnode

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

func TestUpdateSnapshotsExpireByAge(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		m := newManager(t)
		a := &api.PoolAssignment{ID: "a", Updates: &api.UpdateRetention{MaxAge: state.UpdateSnapshotAge}}
		for version := 1; version <= 6; version++ {
			req := updateRequest("default/web", version, version)
			req.Limit = 5
			id := takeUpdate(t, m, req).ID
			if version == 3 {
				a.Updates.Pinned = []string{id}
			}
		}

		review := func(after time.Duration, mayExpire bool, want int) {
			t.Helper()
			must(t, m.reviewUpdates(t.Context(), a, time.Now().Add(after), mayExpire))
			wantSnapshots(t, m, "a", want)
		}
		review(state.UpdateSnapshotAge-time.Hour, true, 5)
		review(state.UpdateSnapshotAge+time.Hour, false, 5)
		review(state.UpdateSnapshotAge+time.Hour, true, 1)
	})
}

func TestProtection(t *testing.T) {
	for name, c := range map[string]struct {
		id, haltedFor string
		age           time.Duration
		waived        bool
		want          pool.Protection
	}{
		"open update":       {id: "open", age: 48 * time.Hour, want: pool.Pinned},
		"recent update":     {id: "done", age: 10 * time.Minute, want: pool.Pinned},
		"settled update":    {id: "done", age: 2 * time.Hour, want: pool.Needed},
		"not listed yet":    {id: "other", age: time.Second, want: pool.Pinned},
		"earlier update":    {id: "other", age: 10 * time.Minute},
		"reason for a halt": {id: "other", haltedFor: "s", age: 48 * time.Hour, want: pool.Pinned},
		"turned off":        {id: "open", haltedFor: "s", waived: true},
	} {
		a := &api.PoolAssignment{
			Policy:  state.VolumePolicy{NoUpdateSnapshots: c.waived},
			Updates: &api.UpdateRetention{Pinned: []string{"open"}, Needed: []string{"done"}},
		}
		s := pool.Snapshot{ID: c.id, Name: "s", Protection: pool.Pinned}
		if got := protection(a, s, c.age, c.haltedFor); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
