package images

import (
	"context"
	"errors"
	"maps"
	"slices"

	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// RemoteVolumes returns the sorted VOLUME directories of an image in a registry. Of an index, it reads the image for
// this machine's platform, or else the first one for Linux.
func RemoteVolumes(ctx context.Context, f remotes.Fetcher, root ocispec.Descriptor) ([]string, error) {
	if c8dimages.IsIndexType(root.MediaType) {
		var index struct{ Manifests []ocispec.Descriptor }
		if err := fetchJSON(ctx, f, root, &index); err != nil {
			return nil, err
		}

		runnable := slices.DeleteFunc(index.Manifests, func(m ocispec.Descriptor) bool {
			return m.Platform != nil && m.Platform.OS != "linux"
		})
		if len(runnable) == 0 {
			return nil, errors.New("the index has no image for Linux")
		}
		root = runnable[max(0, slices.IndexFunc(runnable, func(m ocispec.Descriptor) bool {
			return m.Platform != nil && platforms.DefaultStrict().Match(*m.Platform)
		}))]
	}

	var manifest struct{ Config ocispec.Descriptor }
	if err := fetchJSON(ctx, f, root, &manifest); err != nil {
		return nil, err
	}
	var image struct {
		Config struct{ Volumes map[string]struct{} }
	}
	if err := fetchJSON(ctx, f, manifest.Config, &image); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(image.Config.Volumes)), nil
}
