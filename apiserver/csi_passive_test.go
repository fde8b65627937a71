package apiserver

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
)

func TestPassiveClusterHasNoSnapshotController(t *testing.T) {
	// The call has no server, so it would panic if it looked for the plugin.
	snap := st.New(t, st.CSIVolume, st.Passive).Snapshot()
	_, err := new(call).snapshotController(snap, new(api.CSISnapshot), snap.Volume("data"))
	if !errors.Is(err, api.ErrConflict) {
		t.Errorf("got %v, want a conflict", err)
	}
}
