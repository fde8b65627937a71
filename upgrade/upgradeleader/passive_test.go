package upgradeleader

import (
	"context"
	"errors"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestInheritedUpgradeWaitsForFormerNodes(t *testing.T) {
	errActs := errors.New("it sends orders or changes the upgrade")
	acts := func(c *st.Cluster) bool {
		controller := New(Config{
			Snapshot:     c.Store().Snapshot,
			Now:          func() int64 { return c.Now },
			Servers:      func() []Machine { return nil },
			VerifyLeader: func(context.Context) error { return errActs },
			Commit:       func(context.Context, state.Command) error { return errActs },
		})
		return errors.Is(controller.Pass(c.T.Context()), errActs)
	}

	u := &state.Upgrade{Status: state.UpgradeRunning,
		Nodes: []state.UpgradeNode{{ID: "a", Status: state.UpgradeNodeVerified}}}
	st.Check(t, st.Row(u), acts, st.Cases[bool]{
		true:  {"active": nil, "removed": st.All(st.Passive, st.Removed("a"), st.Row(&state.RemovedNode{NodeID: "a"}))},
		false: {"passive": st.Passive},
	})
}
