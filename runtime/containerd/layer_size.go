package containerd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/runtime/internal/safefs"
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
	return size, images.WrapDaemonError(err, "measure the writable layer of container %s", containerID(id))
}

func layerBytes(ctx context.Context, s *session, id string) (int64, error) {
	c, err := s.ContainerService().Get(ctx, id)
	if err != nil || c.Labels[labelLayerCounts] == "" {
		return 0, err
	}
	snapshots := s.SnapshotService(c.Snapshotter)
	dir, err := layerDir(ctx, snapshots, c.SnapshotKey)
	if err != nil {
		return 0, err
	}
	used, err := diskspace.Measure(ctx, dir) // the daemon would open the running task's files by path
	if c.Snapshotter != "native" {
		return used.Bytes, err
	}
	if err != nil {
		return 0, err
	}

	// A native snapshot starts as a full copy of its parent.
	info, err := snapshots.Stat(ctx, c.SnapshotKey)
	if err != nil || info.Parent == "" {
		return used.Bytes, err
	}
	image, err := snapshots.Usage(ctx, info.Parent)
	if err != nil {
		return 0, err
	}
	return max(0, used.Bytes-image.Size), nil
}

// layerDir returns the directory that holds a container's writable layer.
func layerDir(ctx context.Context, from snapshots.Snapshotter, key string) (string, error) {
	mounts, err := from.Mounts(ctx, key)
	if err != nil {
		return "", err
	}

	for _, m := range mounts {
		if m.Type == "bind" && slices.Contains(m.Options, "rw") {
			return m.Source, nil
		}
		for _, option := range m.Options {
			if dir, ok := strings.CutPrefix(option, "upperdir="); ok {
				return dir, nil
			}
		}
	}
	return "", fmt.Errorf("snapshot %s has no writable directory", key)
}

// removeLayer deletes the files of a stopped container, unless the daemon can do that in the background. The daemon
// needs a descriptor for each level of directories, so a deep tree would use up its descriptors and stay on the disk.
func (d *Driver) removeLayer(ctx context.Context, s *session, id string) {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout/3)
	defer cancel()

	dir, err := layerDir(ctx, s.SnapshotService(s.snapshotter), id)
	if err == nil {
		_, err = diskspace.Measure(ctx, dir)
	}
	mayBeDeep := errors.Is(err, diskspace.ErrTooDeep) || errors.Is(err, context.DeadlineExceeded)
	space, statErr := diskspace.Stat(dir)
	needsAgent := mayBeDeep || space.Low() // the daemon needs free space to record a deletion
	if needsAgent && statErr == nil {
		err = safefs.RemoveTree(dir)
	}
	if err != nil && !errdefs.IsNotFound(err) {
		d.log.Warn("cannot remove a container's files; leaving them to containerd", "container", id, "error", err)
	}
}
