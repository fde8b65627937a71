package regions

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestPassiveClusterHasNoPeersInItsTable(t *testing.T) {
	peers := func(c *st.Cluster) int { return len(Table(c.Snapshot(), nil).Peers) }
	st.Check(t, st.Row(&state.Peer{Name: "us"}), peers, st.Cases[int]{1: {"active": nil}, 0: {"passive": st.Passive}})
}
