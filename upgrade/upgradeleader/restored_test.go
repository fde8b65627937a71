package upgradeleader

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestOnlyEarlierServersRuleOutExtendedLeases(t *testing.T) {
	snap := state.NewStore().Snapshot().Refounded(state.TrustedNode{NodeID: "new", Server: true}, "epoch", 1, 1)
	machines := []*Machine{{ID: "new", Server: true}, {ID: "old", Server: true}, {ID: "worker"}}

	type reports = map[string]*api.UpgradeReport
	for name, tc := range map[string]struct {
		reports reports
		want    bool
	}{
		"an earlier server":       {reports{"old": {}}, true},
		"a new server, a worker":  {reports{"new": {}, "worker": {}}, false},
		"files for a late worker": {reports{"old": {HasFiles: true}}, false},
		"a worker's upgrade":      {reports{"old": {}, "worker": {ID: "u"}}, false},
		"a new member's lease":    {reports{"old": {}, "new": {LeasesExtended: true}}, false},
	} {
		seen := map[string]observation{}
		for id, report := range tc.reports {
			seen[id] = observation{report: report}
		}

		survey := leaseSurvey{}.updated(snap, machines, seen, time.Now())
		if got := survey.clear(snap); got != tc.want {
			t.Errorf("%s: clear() = %t, want %t", name, got, tc.want)
		}
	}
}

func TestServersKeepTheFilesWhileALeaseMayBeExtended(t *testing.T) {
	for node, want := range map[state.UpgradeNode]bool{
		{Status: state.UpgradeNodePending}:                true,
		{Status: state.UpgradeNodeVerified}:               true,
		{Status: state.UpgradeNodeFailed, LeasesUntil: 1}: true,
		{Status: state.UpgradeNodeDone}:                   false,
	} {
		if got := filesNeeded(&state.Upgrade{Nodes: []state.UpgradeNode{node}}); got != want {
			t.Errorf("with %+v, filesNeeded() = %t, want %t", node, got, want)
		}
	}
}
