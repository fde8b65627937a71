package apply

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestCopyStaysWithItsServices(t *testing.T) {
	mounts := map[string]state.VolumeRequest{"p.copy/a": {}}
	j := &state.Job{TaskGroups: []state.TaskGroup{{Name: "web", Volumes: mounts}, {Name: "db"}}}
	on := func(group, node, status string) (a api.AllocListItem) {
		a.TaskGroup, a.NodeID = group, node
		a.DesiredStatus, a.ClientStatus = state.DesiredRun, status
		return a
	}

	allocs := []api.AllocListItem{
		on("web", "n1", state.ClientRunning), on("web", "n2", state.ClientLost), on("db", "n3", state.ClientRunning),
	}
	if got := commonNode(j, "p.copy/a", allocs); got != "n1" {
		t.Errorf("got %q, want n1", got)
	}
	if got := commonNode(j, "p.copy/a", append(allocs, on("web", "n2", state.ClientRunning))); got != "" {
		t.Errorf("got %q for replicas on two nodes", got)
	}
}
