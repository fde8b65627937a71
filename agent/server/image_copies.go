package server

import (
	"context"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/pause"
)

// ReportImageCopies records a node's pulled images, and returns those that it should keep or fetch. The leader
// later calls resolve for the unpinned tags among them.
func (s *Server) ReportImageCopies(
	req *imageshare.CopyReport, resolve imageshare.TagResolver,
) (*imageshare.CopyOrders, error) {
	t, err := s.leaderTerm()
	if err != nil {
		return nil, err
	}
	if err := s.checkCluster(req.ClusterID, "node "+req.NodeID); err != nil {
		return nil, err
	}

	t.images.UseResolver(resolve)
	return t.images.Report(s.store.Snapshot(), req, t.now()), nil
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
	return t.images.Locate(s.store.Snapshot(), req, t.now()), nil
}

// recordTags records the digests of unpinned tags until ctx is canceled.
func (t *term) recordTags(ctx context.Context) error {
	for pause.Aligned(ctx, imageshare.MinInterval) == nil {
		var err error
		if cmd := t.images.ResolveTags(ctx, t.s.store.Snapshot(), t.now()); len(cmd.Put)+len(cmd.Delete) > 0 {
			cmd.Term, cmd.Time = t.number, t.clock.Now()
			_, _, err = t.s.commit(ctx, cmd)
		}
		t.observe(ctx, "record the digests of image tags", err)
	}
	return context.Cause(ctx)
}

// now returns the cluster time.
func (t *term) now() time.Time { return time.Unix(0, t.clock.Now()) }
