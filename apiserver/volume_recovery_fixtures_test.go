package apiserver

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func fakeOrphans(*state.Snapshot) []api.OrphanedImage {
	return []api.OrphanedImage{{ID: "found", Name: "found", Namespace: api.DefaultNamespace, NodeID: "c1",
		Generation: 1, Primary: true, CapacityMB: 64}}
}

// VolumeRecovery returns the fixtures of the routes for lost volumes.
func (fixtureSets) VolumeRecovery() map[string]fixture {
	waiting := func(m *matrix) string {
		m.h.poolVolume("pooled", "c1")
		m.h.apply(state.CreateVolume{Volume: &state.Volume{Name: "found",
			Copy: &state.VolumeCopy{NodeID: "c1", Dir: "new"}, Pool: &state.PoolVolume{ID: "new", CapacityMB: 64}}})
		m.h.must(state.ReportPoolVolumes{Term: testTerm, NodeID: "c1", Reports: []state.PoolReport{
			{Key: "found", ID: "found", Status: state.PoolStatus{Generation: 1}, Foreign: true}}})
		return "found"
	}

	return map[string]fixture{
		"volume.allow-empty": {id: waiting, unknown: api.CodeConflict},
		"volume.adopt": {id: waiting, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.VolumeAdoptRequest{} }},
	}
}
