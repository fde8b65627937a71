package containerd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/log"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

var _ runtime.VolumeInspector = (*Driver)(nil)

// RemoteImage is what a registry says about an image.
type RemoteImage struct {
	Platforms []string // nil if the image does not state them all
	Indexed   bool     // the image has an index
	Manifests []string // see images.RemoteManifests
	Volumes   []string // its VOLUME directories
	Built     int64    // in seconds since the Unix epoch; 0 if the image does not say
	Inspected bool     // Volumes could be read
}

// InspectImage asks the registry about the image in a task's configuration.
func (c PullConfig) InspectImage(ctx context.Context, config map[string]any) (RemoteImage, error) {
	o, err := taskconfig.Decode(config)
	if err != nil {
		return RemoteImage{}, err
	}
	named, err := reference.ParseDockerRef(o.Image)
	if err != nil {
		return RemoteImage{}, fmt.Errorf("invalid image name %q: %w", o.Image, err)
	}

	d := c.withoutDaemon()
	ctx = log.WithLogger(ctx, d.discardLog)
	p := newPullState(named.String(), reference.Domain(named), o, c.stallTimeout())
	resolver := d.resolver(ctx, p)
	_, root, err := resolver.Resolve(ctx, p.ref)
	if err != nil {
		return RemoteImage{}, queryError(p.explain(err), o.Auth)
	}
	fetcher, err := resolver.Fetcher(ctx, p.ref)
	if err != nil {
		return RemoteImage{}, err
	}

	once := onceFetcher{registryFetcher{fetcher}, map[digest.Digest][]byte{}}
	img := RemoteImage{Indexed: c8dimages.IsIndexType(root.MediaType)}
	if img.Platforms, err = images.RemotePlatforms(ctx, once, root); err != nil {
		return img, err
	}

	if img.Manifests, err = images.RemoteManifests(ctx, once, root); err != nil {
		return img, err
	}

	stated, err := images.RemoteConfig(ctx, once, root)
	img.Volumes, img.Built = stated.Volumes, max(0, stated.Built.Unix())
	img.Inspected = err == nil // the platforms are useful without them
	return img, nil
}

// onceFetcher downloads each small blob once, because Docker Hub counts requests for manifests. It is not safe for
// concurrent use.
type onceFetcher struct {
	from  remotes.Fetcher
	blobs map[digest.Digest][]byte
}

func (f onceFetcher) Fetch(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
	if f.blobs[desc.Digest] == nil {
		body, err := f.from.Fetch(ctx, desc)
		if err != nil {
			return nil, err
		}
		defer body.Close()

		text, err := io.ReadAll(io.LimitReader(body, min(desc.Size, images.MaxDescriptionBytes)))
		if err != nil {
			return nil, err
		}
		f.blobs[desc.Digest] = text
	}
	return io.NopCloser(bytes.NewReader(f.blobs[desc.Digest])), nil
}

// ImportedVolumes returns the VOLUME directories of an imported image that this node holds.
func (d *Driver) ImportedVolumes(ctx context.Context, dgst string) ([]string, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	return declaredVolumes(ctx, s, importedName(dgst))
}

// TaskVolumes returns the VOLUME directories of the image of a task's container.
func (d *Driver) TaskVolumes(ctx context.Context, id runtime.TaskID) ([]string, error) {
	s, ctx, err := d.session(ctx)
	if err != nil {
		return nil, err
	}
	c, err := s.ContainerService().Get(ctx, containerID(id))
	if err != nil {
		return nil, images.WrapDaemonError(err, "look up container %s", containerID(id))
	}
	return declaredVolumes(ctx, s, c.Image)
}

func declaredVolumes(ctx context.Context, s *session, image string) ([]string, error) {
	img, err := s.GetImage(ctx, image)
	if err != nil {
		return nil, images.WrapDaemonError(err, "look up image %s", image)
	}
	config, err := imageConfig(ctx, img)
	return slices.Sorted(maps.Keys(config.Volumes)), err
}
