package apiserver

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestLostVolumeGetsTheSettingsOfItsGroup(t *testing.T) {
	g := &state.TaskGroup{Volumes: map[string]state.VolumeRequest{"v": {Source: "pg", PerAlloc: true, CapacityMB: 64}}}
	for name, want := range map[string]int64{"pg[2]": 64, "pg": 0} {
		req := api.VolumeCreateRequest{Name: name}
		fitToGroup(state.NewStore().Snapshot(), &state.Job{NodePool: "db"}, g, &req)
		if req.CapacityMinMB != want || (req.NodePool == "db") != (want > 0) {
			t.Errorf("%s: got %+v", name, req)
		}
	}
}
