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

func TestPlanGrantsHostAccessToGitSources(t *testing.T) {
	c := statetest.New(t)
	c.Job.Stack = "data"
	for _, name := range []string{"data", "site"} {
		c.Add(&state.StackSource{Namespace: "default", Name: name, Settings: state.SourceSettings{Policy: "deployer"}})
	}

	const want = "drover stack follow --policy deployer,host-access data"
	if got := grantCommands(c.Snapshot()); len(got) != 2 || got[1] != want {
		t.Errorf("got %q, want a token's command and %q", got, want)
	}
}
