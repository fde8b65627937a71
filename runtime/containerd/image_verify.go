package containerd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/containerd/containerd/v2/client"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/google/uuid"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// unverifiedImages begins the name that a pulled image has until it is verified. It is not a valid image reference, so
// no job can name it.
const unverifiedImages = "drover unverified "

// pullProof is the resolver of one attempt to pull. containerd downloads no blob that it has and no layer whose
// snapshot it has, so a registry could name another tenant's content without having it. pullProof requires that each
// part either arrives from the registry or belongs to an image that the recipients of the pull may use already.
type pullProof struct {
	remotes.ResolverWithOptions
	d *Driver
	s *session
	p *pullState

	root    ocispec.Descriptor
	fetcher remotes.Fetcher
	usable  bool                   // the recipients may use this very image already
	layers  map[digest.Digest]bool // the uncompressed digests of the layers that they may use
}

// pullVerified makes one attempt to pull an image. The image gets its name and its grant only once it is verified.
func (d *Driver) pullVerified(ctx context.Context, s *session, p *pullState) (client.Image, error) {
	resolver, ok := d.resolver(ctx, p).(remotes.ResolverWithOptions)
	if !ok {
		return nil, fmt.Errorf("containerd's resolver takes no options: %w", errdefs.ErrNotImplemented)
	}
	v := &pullProof{ResolverWithOptions: resolver, d: d, s: s, p: p}
	img, err := s.Pull(ctx, p.ref, client.WithPullUnpack, client.WithPullSnapshotter(s.snapshotter),
		client.WithMaxConcurrentDownloads(parallelLayers), client.WithResolver(v),
		client.WithImageHandler(c8dimages.HandlerFunc(p.handle)), client.WithImageHandlerWrapper(v.wrap))
	if err != nil {
		return nil, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		if err := s.ImageService().Delete(ctx, img.Name()); err != nil && !errdefs.IsNotFound(err) {
			d.log.Warn("cannot remove the temporary name of an image", "name", img.Name(), "error", err)
		}
	}()
	if err := v.proveImage(ctx, img); err != nil {
		return nil, err
	}
	if err := d.grant(p.ref, p.recipient(), img.Target().Digest.String()); err != nil {
		return nil, err
	}
	named, err := s.ImageService().Create(ctx, c8dimages.Image{Name: p.ref, Target: img.Target()})
	if errdefs.IsAlreadyExists(err) {
		named, err = s.ImageService().Update(ctx, c8dimages.Image{Name: p.ref, Target: img.Target()})
	}
	if err != nil {
		return nil, fmt.Errorf("name the image: %v", err) // not wrapped: "not found" is not the registry's response
	}
	return client.NewImage(s.Client, named), nil
}

// recipient is who may use the pulled image: every tenant, unless the pull took the job's login.
func (p *pullState) recipient() string {
	if p.UsedLogin.Load() {
		return p.user.Tenant
	}
	return everyTenant
}

// Resolve asks the registry for the image's digest, and gives the image a temporary name.
func (v *pullProof) Resolve(ctx context.Context, ref string) (_ string, _ ocispec.Descriptor, err error) {
	if _, v.root, err = v.ResolverWithOptions.Resolve(ctx, ref); err != nil {
		return "", v.root, err
	}
	return unverifiedImages + uuid.NewString(), v.root, v.findUsable(ctx)
}

// Fetcher returns a fetcher that records what the registry delivers.
func (v *pullProof) Fetcher(ctx context.Context, _ string) (remotes.Fetcher, error) {
	f, err := v.ResolverWithOptions.Fetcher(ctx, v.p.ref)
	v.fetcher = images.RecordingFetcher{Next: f, To: v.p.Delivery}
	return v.fetcher, err
}

// findUsable collects what needs no proof. The digests of other images' blobs do not count: a manifest can list any
// digest for a layer whose snapshot exists.
func (v *pullProof) findUsable(ctx context.Context) error {
	if v.usable = v.p.user.Tenant == ""; v.usable {
		return nil
	}
	all, err := v.s.ListImages(ctx)
	if err != nil {
		return daemonerr.Wrap(err, "list images")
	}
	v.layers = map[digest.Digest]bool{}
	for _, img := range all {
		if v.d.access(ctx, img, runtime.ImageUser{Tenant: v.p.recipient()}) != always {
			continue
		}
		layers, err := img.RootFS(ctx)
		if err != nil { // incomplete, or for another platform
			continue
		}
		if t := img.Target(); t.Digest == v.root.Digest && t.MediaType == v.root.MediaType {
			v.usable = true
			return nil
		}
		for _, layer := range layers {
			v.layers[layer] = true
		}
	}
	return nil
}

// wrap proves each blob before containerd parses or unpacks it.
func (v *pullProof) wrap(next c8dimages.Handler) c8dimages.Handler {
	return c8dimages.HandlerFunc(func(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if info, err := v.s.ContentStore().Info(ctx, desc.Digest); err == nil {
			if c8dimages.IsLayerType(desc.MediaType) && v.layers[digest.Digest(info.Labels[labels.LabelUncompressed])] {
				return next.Handle(ctx, desc)
			}
			if err := v.proveBlob(ctx, desc); err != nil {
				return nil, err
			}
		}
		children, err := next.Handle(ctx, desc)
		if err != nil {
			return nil, err
		}
		return children, v.proveBlob(ctx, desc) // another pull may have stored it meanwhile
	})
}

// proveBlob downloads a blob that the registry has not delivered yet, and discards it.
func (v *pullProof) proveBlob(ctx context.Context, desc ocispec.Descriptor) error {
	if v.usable || v.p.Has(desc.Digest) || len(desc.Data) > 0 && digest.FromBytes(desc.Data) == desc.Digest {
		return nil
	}
	body, err := v.fetcher.Fetch(ctx, desc)
	if err != nil {
		return err
	}
	defer body.Close()
	if _, err := io.Copy(io.Discard, io.LimitReader(body, desc.Size)); err != nil {
		return err
	}
	if !v.p.Has(desc.Digest) {
		return fmt.Errorf("the registry sent other content for %s: %w", desc.Digest, errdefs.ErrFailedPrecondition)
	}
	return nil
}

// proveImage proves what a container is made of: the configuration, and the layers that it lists.
func (v *pullProof) proveImage(ctx context.Context, img client.Image) error {
	if v.usable {
		return nil
	}
	if err := v.findUsable(ctx); err != nil || v.usable { // other pulls may have finished meanwhile
		return err
	}
	manifest, err := c8dimages.Manifest(ctx, v.s.ContentStore(), img.Target(), platforms.Default())
	if err != nil {
		return err
	}
	if err := v.proveBlob(ctx, manifest.Config); err != nil {
		return err
	}
	want, err := img.RootFS(ctx)
	if err != nil {
		return err
	}
	layers := slices.DeleteFunc(manifest.Layers,
		func(d ocispec.Descriptor) bool { return !c8dimages.IsLayerType(d.MediaType) })
	if len(layers) != len(want) {
		return fmt.Errorf("its manifest has %d layers, its configuration %d", len(layers), len(want))
	}
	for i, layer := range layers {
		if err := v.proveLayer(ctx, layer, want[i]); err != nil {
			return err
		}
	}
	return nil
}

// proveLayer verifies that the registry has a layer with the uncompressed digest want, by which snapshots are found.
func (v *pullProof) proveLayer(ctx context.Context, layer ocispec.Descriptor, want digest.Digest) error {
	if v.layers[want] || v.p.Has(want) {
		return nil
	}
	if v.p.Has(layer.Digest) {
		if got, err := c8dimages.GetDiffID(ctx, v.s.ContentStore(), layer); err == nil && got == want {
			return nil
		}
	}
	body, err := v.fetcher.Fetch(ctx, layer)
	if err != nil {
		return err
	}
	defer body.Close()
	plain, err := compression.DecompressStream(io.LimitReader(body, layer.Size))
	if err != nil {
		return err
	}
	defer plain.Close()
	got, err := digest.FromReader(plain)
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("layer %s has other content than the image's configuration says: %w", layer.Digest,
			errdefs.ErrFailedPrecondition)
	}
	v.p.Add(want)
	return nil
}
