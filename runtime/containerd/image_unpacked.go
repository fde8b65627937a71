package containerd

import (
	"context"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/image-spec/identity"
)

// labelSnapshotRef, followed by a snapshotter's name, is containerd's reference from an image's config to its files.
const labelSnapshotRef = "containerd.io/gc.ref.snapshot."

// keepUnpacked reports whether an image is unpacked. If so, the garbage collector keeps its files as long as the image.
func (s *session) keepUnpacked(ctx context.Context, img client.Image) (bool, error) {
	config, err := img.Config(ctx)
	if err != nil {
		return false, err
	}
	info, err := s.ContentStore().Info(ctx, config.Digest)
	if err != nil {
		return false, err
	}
	diffIDs, err := img.RootFS(ctx)
	if err != nil {
		return false, err
	}

	// An unpack adds the reference last. If the agent died before that, the snapshot exists only until the next
	// collection, so the reference must precede the lookup.
	label, snapshot := labelSnapshotRef+s.snapshotter, identity.ChainID(diffIDs).String()
	if info.Labels[label] != snapshot {
		update := content.Info{Digest: config.Digest, Labels: map[string]string{label: snapshot}}
		if _, err := s.ContentStore().Update(ctx, update, "labels."+label); err != nil {
			return false, err
		}
	}

	_, err = s.SnapshotService(s.snapshotter).Stat(ctx, snapshot)
	if errdefs.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}
