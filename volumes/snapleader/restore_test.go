package snapleader

import (
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestHalfRestoredUnitIsNotReleased(t *testing.T) {
	refusal := &api.Error{Code: api.CodeNotFound, Cause: cause.Unrestorable}
	for restoredIn, want := range map[uint64]string{0: state.RestoreCanceled, 1: ""} {
		r := &state.SnapshotRestore{Volumes: []state.RestoredSnapshot{{RestoredIn: restoredIn}, {}}}
		if got := failure(r, refusal); got.Phase != want || got.Untouched != (want != "") {
			t.Errorf("first volume restored in generation %d: got %+v", restoredIn, got)
		}
	}
}

func TestPassiveClusterCarriesOutOnlyNewRestores(t *testing.T) {
	snap := st.New(t, st.SecondVolume(nil), st.Passive).Snapshot()
	volumes := []state.RestoredSnapshot{{Volume: "wal", PoolID: snap.Volume("wal").Pool.ID}}
	if err := snap.CheckSnapshotRestore(&state.SnapshotRestore{Volumes: volumes}); err != nil {
		t.Error(err)
	}

	own := snap.Generation()
	for generation, want := range map[uint64]string{own: state.RestoreDone, own + 1: state.RestoreCanceled} {
		r := &state.SnapshotRestore{Phase: state.RestoreReplacing, Generation: generation}
		if got, err := new(Restorer).step(t.Context(), snap, r); err != nil || got.Phase != want {
			t.Errorf("generation %d: got %+v, %v", generation, got, err)
		}
	}
}
