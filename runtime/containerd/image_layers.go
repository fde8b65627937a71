package containerd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// minSharedLayer is the size in bytes from which a layer is worth asking other nodes for.
const minSharedLayer = 1 << 20

func isSharedLayer(desc ocispec.Descriptor) bool {
	return c8dimages.IsLayerType(desc.MediaType) && desc.Size >= minSharedLayer
}

// layerWait limits the wait for a node that fetches a layer. That node offers it only with its whole image, which may
// be far larger.
func layerWait(size int64) time.Duration {
	return 5*time.Second + time.Duration(min(size>>20, 3600))*time.Second
}

// sharedLayers returns imageshare.ImageCopy.Layers. As in findUsable, it is not enough that the manifest lists a blob.
func sharedLayers(ctx context.Context, img client.Image) (ids []string) {
	manifest, manifestErr := c8dimages.Manifest(ctx, img.ContentStore(), img.Target(), platforms.Default())
	unpacked, err := img.RootFS(ctx)
	if manifestErr != nil || err != nil { // the copy is partial
		return nil
	}

	for _, layer := range manifest.Layers {
		if isSharedLayer(layer) && slices.Contains(unpacked, uncompressedDigest(ctx, img.ContentStore(), layer)) {
			ids = append(ids, imageshare.ID(layer.Digest.String()))
		}
	}
	return ids
}

// uncompressedDigest returns the digest that a stored layer had when it was unpacked, or "".
func uncompressedDigest(ctx context.Context, cs content.Store, layer ocispec.Descriptor) digest.Digest {
	info, _ := cs.Info(ctx, layer.Digest) // zero on failure
	return digest.Digest(info.Labels[labels.LabelUncompressed])
}

// fetchBase takes the lower layers of a manifest from other images in the site, once per pull. It stops at the first
// layer that it cannot get, so a pull that has claimed a layer never waits for another one.
func (v *pullVerifier) fetchBase(ctx context.Context, blobs []ocispec.Descriptor) {
	f := v.p.peers
	if f == nil || v.usable || !slices.ContainsFunc(blobs, isSharedLayer) || f.skipBase.Swap(true) {
		return
	}

	for _, layer := range blobs {
		if !isSharedLayer(layer) || v.p.Has(layer.Digest) ||
			v.layers[uncompressedDigest(ctx, v.s.ContentStore(), layer)] {
			continue
		}
		if images.CheckDescriptor(layer) != nil || !f.layerFromSite(ctx, layer) {
			return
		}
		v.p.Add(layer.Digest) // it belongs to an image that the recipient may use
	}
}

// layerFromSite fetches a layer from a node of this site, and waits while one of them is fetching it. If it returns
// false, the layer must come from the registry.
func (f *peerPull) layerFromSite(ctx context.Context, layer ocispec.Descriptor) bool {
	use := f.use
	use.Layer = imageshare.LayerUse{ID: imageshare.ID(layer.Digest.String()), Public: f.p.recipient() == everyTenant}

	deadline, claimant := time.Now().Add(layerWait(layer.Size)), ""
	backoff := pause.Backoff{Initial: 100 * time.Millisecond, Max: time.Second}
	for {
		sources, err := f.cluster.Locate(ctx, use, imageshare.Acquire)
		if err != nil {
			f.d.log.Warn("cannot find the nodes that have a layer, trying its registry", "error", err)
			return false
		}
		if len(sources.Holders) == 0 && sources.Claimant == "" {
			f.claimedLayer.Store(&use)
			return false
		}

		f.delayed.Store(true)
		claimant = cmp.Or(claimant, sources.Claimant)
		waits := sources.Claimant != "" && sources.Claimant == claimant // after one has failed, the next may too
		for _, h := range sources.Holders {
			err := f.layerFromHolder(ctx, h, layer)
			if err == nil {
				return true
			}
			waits = waits || errors.Is(err, runtime.ErrHolderBusy)
		}

		if !waits || time.Now().After(deadline) || backoff.Wait(ctx) != nil {
			return false
		}
		f.p.awaited.Add(1)
	}
}

func (f *peerPull) layerFromHolder(ctx context.Context, h imageshare.CopyHolder, layer ocispec.Descriptor) error {
	ctx, cancel := context.WithTimeout(ctx, 2*layerWait(layer.Size)) // a slower fetch may have locked the blob
	defer cancel()

	fetch, source := f.newFetch(h, false)
	err := f.d.fetchBlob(ctx, f.s, fetch, &f.p.transfer, layer)
	switch {
	case err == nil:
		f.d.log.Info("layer fetched from another node", "digest", layer.Digest, "node", h.Name, "bytes", layer.Size)
	case source.Busy.Load():
		return runtime.ErrHolderBusy
	default:
		f.d.log.Warn("cannot fetch a layer from a node", "digest", layer.Digest, "node", h.Name, "error", err)
	}
	return err
}
