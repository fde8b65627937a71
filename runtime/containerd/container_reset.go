package containerd

import (
	"context"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/image-spec/identity"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

var _ runtime.Resetter = (*Driver)(nil)

// Reset returns a container to the state before its start, and keeps its writable layer. The container stays as the
// owner of that layer, so List, LayerBytes, Remove and the collection of images treat it like any other.
func (d *Driver) Reset(ctx context.Context, id runtime.TaskID) error {
	return d.removeWith(ctx, id, d.reset)
}

// reset marks the container last, so that an interrupted call is repeated.
func (d *Driver) reset(ctx context.Context, s *session, id string) error {
	cc, err := s.LoadContainer(ctx, id)
	if errdefs.IsNotFound(err) {
		return d.removeLeftovers(ctx, s, id)
	}
	if err != nil {
		return images.WrapDaemonError(err, "look up container %s", id)
	}

	defer d.removed.add(allocOf(id))
	if err := d.removeRun(ctx, s, cc); err != nil {
		return err
	}
	if err := d.removeRunState(s, id); err != nil {
		return err
	}

	_, err = cc.SetLabels(ctx, map[string]string{labelUnstarted: "true"})
	return images.WrapDaemonError(err, "reset container %s", id)
}

// removeIfOutdated removes a container that was reset, unless its writable layer is on top of img. The changes to one
// image's files would damage another's.
func (d *Driver) removeIfOutdated(ctx context.Context, s *session, id string, img client.Image) error {
	layers, err := img.RootFS(ctx)
	if err != nil {
		return images.WrapDaemonError(err, "read the layers of image %s", img.Name())
	}

	layer, err := s.SnapshotService(s.snapshotter).Stat(ctx, id)
	if err != nil && !errdefs.IsNotFound(err) {
		return images.WrapDaemonError(err, "look up the writable layer of container %s", id)
	}
	if err == nil && layer.Parent == identity.ChainID(layers).String() {
		return nil
	}
	return d.remove(ctx, s, id)
}
