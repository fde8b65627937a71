package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"uuid"

	"github.com/containerd/containerd/v2/client"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// unverifiedImagePrefix starts the name that a pulled image has until it is verified. It is not a valid image
// reference, so no job can name it.
const unverifiedImagePrefix = "drover unverified "

// errChainID is the error of verifyBottomLayer.
var errChainID = fmt.Errorf("the image's first layer is not a tar archive; build and push the image again: %w",
	errdefs.ErrFailedPrecondition)

// errFalseDiffID means that a registry has delivered a layer intact, and that it differs from the image's config.
var errFalseDiffID = fmt.Errorf("it does not match the digest in the image's config: %w", errdefs.ErrFailedPrecondition)

// pullVerifier is the resolver of one pull attempt. containerd does not download blobs that it has or layers whose
// snapshots it has, so a registry could name another tenant's content without having it. pullVerifier requires that
// each blob either arrives from the registry or belongs to an image that is verified for the recipients of the pull.
type pullVerifier struct {
	remotes.ResolverWithOptions
	d *Driver
	s *session
	p *pullState

	root    ocispec.Descriptor
	fetcher remotes.Fetcher
	usable  bool                   // the recipients may already use this exact image
	layers  map[digest.Digest]bool // the uncompressed digests of the layers that they may use
}

// pullVerified makes one attempt to pull an image. The image gets its name and its grant only once it is verified.
func (d *Driver) pullVerified(ctx context.Context, s *session, p *pullState) (client.Image, error) {
	resolver, ok := d.resolver(ctx, p).(remotes.ResolverWithOptions)
	if !ok {
		return nil, fmt.Errorf("containerd's resolver does not accept options: %w", errdefs.ErrNotImplemented)
	}
	p.resolved = false
	v := &pullVerifier{ResolverWithOptions: resolver, d: d, s: s, p: p}
	unpack := []client.UnpackOpt{s.durably(), client.WithUnpackFetchAllContent()} // for other nodes, and for repairs
	img, err := s.Pull(ctx, p.ref, client.WithPullUnpack, client.WithPullSnapshotter(s.snapshotter),
		client.WithMaxConcurrentDownloads(parallelLayers), client.WithResolver(v), client.WithUnpackOpts(unpack),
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
	if err := v.verifyImage(ctx, img); err != nil {
		return nil, err
	}
	return d.publish(ctx, s, p.ref, p.recipient(), img.Target())
}

// publish gives an unpacked image its name, and lets a tenant use it.
func (d *Driver) publish(ctx context.Context, s *session, ref, tenant string, root ocispec.Descriptor) (client.Image,
	error) {
	if err := d.grant(ref, tenant, root.Digest.String()); err != nil {
		return nil, err
	}
	img, err := s.saveImage(ctx, c8dimages.Image{Name: ref, Target: root})
	if err != nil {
		return nil, fmt.Errorf("tag image: %v", err) // not wrapped: "not found" is not the registry's response
	}

	d.copiesChanged()
	return img, nil
}

// recipient returns the tenant that may use the pulled image: every tenant, unless the pull used the job's credentials.
func (p *pullState) recipient() string {
	if p.UsedJobCredentials.Load() {
		return p.user.Tenant
	}
	return everyTenant
}

// Resolve queries the registry for the image's digest, and gives the image a temporary name.
func (v *pullVerifier) Resolve(ctx context.Context, ref string) (_ string, _ ocispec.Descriptor, err error) {
	if _, v.root, err = v.ResolverWithOptions.Resolve(ctx, ref); err != nil {
		return "", v.root, err
	}
	v.p.resolved = true
	return unverifiedImagePrefix + uuid.New().String(), v.root, v.findUsable(ctx)
}

// Fetcher returns a fetcher that records what the registry delivers.
func (v *pullVerifier) Fetcher(ctx context.Context, _ string) (remotes.Fetcher, error) {
	f, err := v.ResolverWithOptions.Fetcher(ctx, v.p.ref)
	v.fetcher = images.RecordingFetcher{Next: resumeFetcher{registryFetcher{f}, v.p}, To: v.p.Delivery}
	return v.fetcher, err
}

// registryFetcher ignores the external URLs that a manifest gives for a blob. containerd would request them with
// http.DefaultClient, which no netguard.Guard restricts.
type registryFetcher struct{ next remotes.Fetcher }

// Fetch downloads a blob from the registry or its mirrors.
func (f registryFetcher) Fetch(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
	desc.URLs = nil
	return f.next.Fetch(ctx, desc)
}

// findUsable collects the content that needs no verification. The blob digests of other images do not count, because a
// manifest can list any digest for a layer whose snapshot exists.
func (v *pullVerifier) findUsable(ctx context.Context) error {
	if v.usable = v.p.user.Tenant == ""; v.usable {
		return nil
	}
	all, err := v.s.ListImages(ctx)
	if err != nil {
		return images.WrapDaemonError(err, "list images")
	}
	v.layers = map[digest.Digest]bool{}
	for _, img := range all {
		if !v.d.grants(img.Name()).isVerified(v.p.recipient(), img.Target().Digest.String()) {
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

// wrap verifies each blob before containerd parses or unpacks it.
func (v *pullVerifier) wrap(next c8dimages.Handler) c8dimages.Handler {
	return c8dimages.HandlerFunc(func(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		ctx = v.p.withIngestRef(ctx, desc)
		if info, err := v.s.ContentStore().Info(ctx, desc.Digest); err == nil {
			if c8dimages.IsLayerType(desc.MediaType) && v.layers[digest.Digest(info.Labels[labels.LabelUncompressed])] {
				return next.Handle(ctx, desc)
			}
			if info.Labels[deliveredLabel(v.p.recipient())] != "" {
				v.p.Add(desc.Digest)
			}
			if err := v.verifyBlob(ctx, desc); err != nil {
				return nil, err
			}
		}
		children, err := v.download(ctx, next, desc)
		if err != nil {
			return nil, err
		}
		if err := v.verifyBlob(ctx, desc); err != nil { // another pull may have stored it meanwhile
			return nil, err
		}

		v.markDelivered(ctx, desc)
		v.fetchBase(ctx, children)
		return children, nil
	})
}

// verifyBlob checks that the registry has a blob, by downloading and discarding it if it has not been delivered yet.
func (v *pullVerifier) verifyBlob(ctx context.Context, desc ocispec.Descriptor) error {
	if c8dimages.IsLayerType(desc.MediaType) && v.d.overlaps.delivered(v.p, desc.Digest) {
		v.p.Add(desc.Digest)
	}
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
		return fmt.Errorf("the registry sent content that does not match %s: %w", desc.Digest,
			errdefs.ErrFailedPrecondition)
	}
	return nil
}

// verifyImage verifies the content that a container is created from: the config and the layers that it lists.
func (v *pullVerifier) verifyImage(ctx context.Context, img client.Image) error {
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
	if err := v.verifyBlob(ctx, manifest.Config); err != nil {
		return err
	}
	want, err := img.RootFS(ctx)
	if err != nil {
		return err
	}
	layers := slices.DeleteFunc(manifest.Layers,
		func(d ocispec.Descriptor) bool { return !c8dimages.IsLayerType(d.MediaType) })
	if len(layers) != len(want) {
		return fmt.Errorf("the image's manifest has %d layers, but its config lists %d", len(layers), len(want))
	}
	if err := v.s.verifyBottomLayer(ctx, img); err != nil {
		return err
	}
	for i, layer := range layers {
		if err := v.verifyLayer(ctx, layer, want[i]); err != nil {
			return err
		}
	}
	return nil
}

// verifyBottomLayer rejects a first diff ID that names the snapshot of several layers. Such a name is the digest of a
// short text, which a registry can deliver as a layer.
func (s *session) verifyBottomLayer(ctx context.Context, img client.Image) error {
	diffIDs, err := img.RootFS(ctx)
	if err != nil || len(diffIDs) == 0 {
		return err
	}
	info, err := s.SnapshotService(s.snapshotter).Stat(ctx, diffIDs[0].String())
	if err == nil && info.Parent != "" {
		return errChainID
	}
	return err
}

// verifyCached repeats the check that the pulls of version 0.5.0 lacked. An invalid image is pulled again at its next
// use, because the registry may have replaced it.
func (s *session) verifyCached(ctx context.Context, img client.Image) error {
	err := s.verifyBottomLayer(ctx, img)
	if errors.Is(err, errChainID) {
		err = errors.Join(err, s.flagImage(ctx, img.Name(), labelDamaged, true))
	}
	return images.WrapDaemonError(err, "verify image %s", img.Target().Digest)
}

// verifyLayer checks that the registry has a layer with the uncompressed digest want, by which snapshots are looked up.
func (v *pullVerifier) verifyLayer(ctx context.Context, layer ocispec.Descriptor, want digest.Digest) error {
	if v.layers[want] || v.p.Has(want) {
		return nil
	}
	var delivered digest.Digest
	if v.p.Has(layer.Digest) {
		delivered, _ = c8dimages.GetDiffID(ctx, v.s.ContentStore(), layer) // on failure, it is downloaded again
	}
	if delivered != "" && delivered == want {
		return nil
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
	if got == delivered {
		return fmt.Errorf("layer %s: %w", layer.Digest, errFalseDiffID)
	}
	if got != want {
		return fmt.Errorf("layer %s does not match the digest in the image's config: %w", layer.Digest,
			errdefs.ErrFailedPrecondition)
	}
	v.p.Add(want)
	return nil
}
