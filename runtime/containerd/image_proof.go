package containerd

import (
	"context"
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
)

// foreignLayers are the uncompressed digests of the layers that the node has only from images of other registries
// which the tenant may not use. containerd does not download a layer that it has, so a registry could name one of
// these without having it. Within one registry, it is the registry that decides who may refer to a layer.
func (d *Driver) foreignLayers(ctx context.Context, s *session, p *pullState) (map[digest.Digest]bool, error) {
	if p.user.Tenant == "" {
		return nil, nil
	}
	all, err := s.ListImages(ctx)
	if err != nil {
		return nil, explain(err, "list images")
	}
	foreign, usable := map[digest.Digest]bool{}, []digest.Digest(nil)
	for _, img := range all {
		layers, err := img.RootFS(ctx)
		if err != nil { // incomplete, or for another platform
			continue
		}
		named, err := reference.ParseDockerRef(img.Name())
		switch {
		case d.access(ctx, img, runtime.ImageUser{Tenant: p.user.Tenant}) == always:
			usable = append(usable, layers...)
		case err != nil || reference.Domain(named) != p.registry || d.grants(img.Name()).pending():
			for _, layer := range layers {
				foreign[layer] = true
			}
		}
	}
	for _, layer := range usable {
		delete(foreign, layer)
	}
	return foreign, nil
}

// pending reports whether a pull has begun and nobody has been granted the image yet.
func (g imageGrants) pending() bool { return g != nil && len(g) == 0 }

// proveLayers downloads the foreign layers of a pulled image, to verify that its registry has them. An image that fails
// is removed.
func (d *Driver) proveLayers(ctx context.Context, s *session, p *pullState, img client.Image,
	foreign map[digest.Digest]bool) error {
	want, err := img.RootFS(ctx)
	if err != nil || !slices.ContainsFunc(want, func(layer digest.Digest) bool { return foreign[layer] }) {
		return explain(err, "read image %s", p.ref)
	}
	manifest, err := images.Manifest(ctx, s.ContentStore(), img.Target(), platforms.Default())
	if err != nil {
		return explain(err, "read image %s", p.ref)
	}
	fetcher, err := d.resolver(ctx, p).Fetcher(ctx, p.ref)
	if len(manifest.Layers) != len(want) {
		err = fmt.Errorf("its manifest has %d layers, its configuration %d", len(manifest.Layers), len(want))
	}
	for i := 0; i < len(want) && err == nil; i++ {
		if foreign[want[i]] {
			err = proveLayer(ctx, fetcher, manifest.Layers[i], want[i])
		}
	}
	if err == nil {
		return nil
	}
	if failed := s.ImageService().Delete(context.WithoutCancel(ctx), img.Name()); failed != nil &&
		!errdefs.IsNotFound(failed) {
		d.log.Warn("cannot remove an image that its registry does not have in full", "image", p.ref, "error", failed)
	}
	return fmt.Errorf("pull image %s: the registry did not deliver all of its layers: %w", p.ref, err)
}

func proveLayer(ctx context.Context, f remotes.Fetcher, layer ocispec.Descriptor, want digest.Digest) error {
	body, err := f.Fetch(ctx, layer)
	if err != nil {
		return err
	}
	defer body.Close()
	plain, err := compression.DecompressStream(body)
	if err != nil {
		return err
	}
	defer plain.Close()
	got, err := digest.FromReader(plain)
	if err == nil && got != want {
		return fmt.Errorf("layer %s has other content than the image says: %w", layer.Digest, runtime.ErrNotRetryable)
	}
	return err
}
