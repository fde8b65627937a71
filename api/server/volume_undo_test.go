package server

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestUndoNeedsTheSnapshotsOfOneRestore(t *testing.T) {
	const data, wal, older = "before-restore-2", "before-restore-3", "before-restore-1"
	snap := st.New(t,
		st.Row(&state.VolumeRestore{Key: "data", Requested: true, Previous: data, CreateIndex: 1}),
		st.Row(&state.VolumeRestore{Key: "wal", Requested: true, Previous: wal, CreateIndex: 1})).Snapshot()

	for names, want := range map[[2]string]bool{{wal, data}: true, {wal, older}: false, {older, data}: false} {
		if got := undoSameRestore(snap, "wal", names[0], names[1]); got != want {
			t.Errorf("%q: got %t, want %t", names, got, want)
		}
	}
}
