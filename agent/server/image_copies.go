package server

import (
	"time"

	"github.com/drover-io/drover/internal/imageshare"
)

// ReportImageCopies records a node's pulled images, and returns those that it should keep or fetch.
func (s *Server) ReportImageCopies(req *imageshare.CopyReport) (*imageshare.CopyOrders, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.NodeID); err != nil {
		return nil, err
	}
	return t.images.Report(s.store.Snapshot(), req, time.Now()), nil
}

// ImageSources returns where a node can fetch a pulled image.
func (s *Server) ImageSources(req *imageshare.SourceQuery) (*imageshare.ImageSources, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.NodeID); err != nil {
		return nil, err
	}
	return t.images.Locate(s.store.Snapshot(), req, time.Now()), nil
}
