package netleader

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestPeersAppearOnActivation(t *testing.T) {
	passive := st.New(t, st.Passive, st.Row(&state.Keyring{}), st.Row(&state.Peer{Name: "us"})).Snapshot()
	active, _ := passive.With(passive.Index()+1, st.Term, state.ActivateCluster{})

	table := New()
	for _, snap := range []*state.Snapshot{passive, active} {
		table.Update(snap)
		if got, _ := table.Current(); (got.Regions.Peer("us") == nil) != snap.Passive() {
			t.Errorf("passive %t: the table has %+v", snap.Passive(), got.Regions)
		}
	}
}
