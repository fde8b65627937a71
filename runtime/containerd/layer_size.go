package containerd

import (
	"context"

	"github.com/containerd/errdefs"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
)

// labelLayerCounts marks the containers whose writable layer counts towards ephemeral_disk. Those of earlier versions
// lack it, so that upgrading the agent stops no task.
const labelLayerCounts = "drover.layer-counts"

var _ runtime.LayerSizer = (*Driver)(nil)

// LayerBytes returns the disk usage of a container's writable layer, excluding the image.
func (d *Driver) LayerBytes(ctx context.Context, id runtime.TaskID) (int64, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return 0, err
	}
	size, err := layerBytes(ctx, s, containerID(id))
	if errdefs.IsNotFound(err) {
		return 0, nil
	}
	return size, daemonerr.Wrap(err, "measure the writable layer of container %s", containerID(id))
}

func layerBytes(ctx context.Context, s *session, id string) (int64, error) {
	c, err := s.ContainerService().Get(ctx, id)
	if err != nil || c.Labels[labelLayerCounts] == "" {
		return 0, err
	}
	snapshots := s.SnapshotService(c.Snapshotter)
	used, err := snapshots.Usage(ctx, c.SnapshotKey)
	if err != nil || c.Snapshotter != "native" {
		return used.Size, err
	}
	// A native snapshot starts as a full copy of its parent.
	info, err := snapshots.Stat(ctx, c.SnapshotKey)
	if err != nil || info.Parent == "" {
		return used.Size, err
	}
	image, err := snapshots.Usage(ctx, info.Parent)
	if err != nil {
		return 0, err
	}
	return max(0, used.Size-image.Size), nil
}
