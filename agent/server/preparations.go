package server

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// prepareOrders returns all preparations of a node.
func prepareOrders(snap *state.Snapshot, nodeID string) (orders []api.PrepareOrder) {
	for p := range snap.PreparationsOn(nodeID) {
		a := snap.AllocOn(nodeID, p.ID)
		if a == nil {
			continue
		}

		j := *snap.JobVersion(p.Namespace, p.JobID, p.JobVersion)
		g := j.Group(p.TaskGroup)
		j.TaskGroups = []state.TaskGroup{*g}
		orders = append(orders, api.PrepareOrder{
			Alloc: a, Job: &j, Volumes: snap.VolumeScope(&j, g), Images: snap.ImageScope(&j, g), Status: p.Status,
		})
	}
	return orders
}

// hasNewPreparation reports whether a node was given a preparation after an index.
func hasNewPreparation(snap *state.Snapshot, nodeID string, since uint64) bool {
	for p := range snap.PreparationsOn(nodeID) {
		if p.CreateIndex > since {
			return true
		}
	}
	return false
}

// reportPreparations commits the status of a node's preparations, if it has changed.
func (s *Server) reportPreparations(ctx context.Context, t *term, req *api.ReportRequest) error {
	if len(req.Prepared) == 0 {
		return nil
	}

	changed := map[string]state.PreparationStatus{}
	for p := range s.store.Snapshot().PreparationsOn(req.Report.NodeID) {
		if status, reported := req.Prepared[p.ID]; reported && status != p.Status {
			changed[p.ID] = status
		}
	}
	if len(changed) == 0 {
		return nil
	}

	cmd := state.ReportPreparations{NodeID: req.Report.NodeID, Status: changed, Time: t.clock.Now()}
	_, _, err := s.commit(ctx, cmd)
	return err
}
