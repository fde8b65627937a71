package images

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// Config is what the configuration of an image says about its data.
type Config struct {
	Volumes []string  // its VOLUME directories, sorted
	Built   time.Time // zero if it is not stated
}

// RemoteConfig reads the configuration of an image in a registry. Of an index, it reads the image for this machine's
// platform, or else the first one for Linux.
func RemoteConfig(ctx context.Context, f remotes.Fetcher, root ocispec.Descriptor) (Config, error) {
	if c8dimages.IsIndexType(root.MediaType) {
		var index struct{ Manifests []ocispec.Descriptor }
		if err := fetchJSON(ctx, f, root, &index); err != nil {
			return Config{}, err
		}

		runnable := slices.DeleteFunc(index.Manifests, func(m ocispec.Descriptor) bool {
			return m.Platform != nil && m.Platform.OS != "linux"
		})
		if len(runnable) == 0 {
			return Config{}, errors.New("the index has no image for Linux")
		}
		root = runnable[max(0, slices.IndexFunc(runnable, func(m ocispec.Descriptor) bool {
			return m.Platform != nil && platforms.DefaultStrict().Match(*m.Platform)
		}))]
	}

	var manifest struct{ Config ocispec.Descriptor }
	if err := fetchJSON(ctx, f, root, &manifest); err != nil {
		return Config{}, err
	}
	var image struct {
		Created string
		Config  struct{ Volumes map[string]struct{} }
	}
	if err := fetchJSON(ctx, f, manifest.Config, &image); err != nil {
		return Config{}, err
	}
	built, _ := time.Parse(time.RFC3339, image.Created) // it is optional
	return Config{slices.Sorted(maps.Keys(image.Config.Volumes)), built}, nil
}
