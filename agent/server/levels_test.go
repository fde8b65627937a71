package server

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestAnUpgradeHoldsTheLevel(t *testing.T) {
	for _, c := range []struct {
		upgrade *state.Upgrade
		want    int
	}{
		{nil, 6},
		{&state.Upgrade{Level: 5, Status: state.UpgradeRunning}, 5},
		{&state.Upgrade{Level: 5, Status: state.UpgradeComplete}, 5},
		{&state.Upgrade{Level: 5, Status: state.UpgradeFailed}, 5},
		{&state.Upgrade{Level: 5, Status: state.UpgradeRunning, Rollback: true}, 5},
		{&state.Upgrade{Level: 5, Status: state.UpgradeComplete, Rollback: true}, 6},
		{&state.Upgrade{Level: 5, Status: state.UpgradeFinalized}, 6},
		{&state.Upgrade{Level: 5, Status: state.UpgradeFinalized, Nodes: []state.UpgradeNode{
			{Server: true, Status: state.UpgradeNodeRestarting},
		}}, 5},
	} {
		if got := heldLevel(c.upgrade, 6); got != c.want {
			t.Errorf("%+v: got level %d, want %d", c.upgrade, got, c.want)
		}
	}
}
