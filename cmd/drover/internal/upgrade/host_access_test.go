package upgrade

import (
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestPlanNamesOnlyPrivilegedJobs(t *testing.T) {
	c := statetest.New(t) // db uses the host network
	c.AddJob("web").TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkBridge}}

	if rows := privilegedJobs(c.Snapshot()); len(rows) != 1 || rows[0][0] != "db" {
		t.Errorf("got %q, want only db", rows)
	}
}
