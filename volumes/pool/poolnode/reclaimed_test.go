package poolnode

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

func TestReclaimedUpdateSnapshotsAreReported(t *testing.T) {
	n, a := idlePrimary(t), as(state.PoolPrimary, 1, 5)
	kept, err := n.pool.Snapshot(n.ctx, testID, pool.Snapshot{Name: "update", Kind: pool.Scheduled, Deployment: "d1"})
	check(t, err)

	now := time.Now()
	for _, s := range []pool.Snapshot{
		kept, // received again
		{ID: "update", Deployment: "d2", Time: now},
		{ID: "update", Deployment: "d2", Time: now},
		{ID: "expired", Deployment: "d0", Time: now.Add(-state.UpdateSnapshotAge - time.Hour)},
		{ID: "daily", Time: now},
	} {
		n.noteReclaimed([]pool.Reclaimed{{Volume: testID, Snapshot: s}})
	}

	want := []string{"update"}
	if got := n.reconcile(a).Reclaimed; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	n.restart()
	if got := n.stepwise().reconcile(a).Reclaimed; !slices.Equal(got, want) {
		t.Errorf("got %q after a restart, want %q", got, want)
	}
}

func TestOnlyAnUnpinnedSnapshotIsAtRisk(t *testing.T) {
	v := pool.Volume{Snapshots: []pool.Snapshot{{Name: "daily"}, {Name: "open", Protection: pool.Pinned}}}
	if got := oldestNeeded(v); got != "" {
		t.Errorf("%s is at risk", got)
	}

	v.Snapshots = append(v.Snapshots, pool.Snapshot{Name: "settled", Protection: pool.Needed})
	if got := oldestNeeded(v); got != "settled" {
		t.Errorf("%q is at risk, want settled", got)
	}
}
