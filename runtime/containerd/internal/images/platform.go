package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
)

// PlatformChildren returns a handler that selects the children of a blob as a pull on this node does.
func PlatformChildren(cs content.Store) c8dimages.HandlerFunc {
	children := func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if !c8dimages.IsManifestType(d.MediaType) && !c8dimages.IsIndexType(d.MediaType) {
			return nil, nil
		}
		return childrenOf(ctx, cs, d)
	}
	return c8dimages.LimitManifests(c8dimages.FilterPlatforms(children, platforms.Default()), platforms.Default(), 1)
}

// PlatformBlobs returns the digests and the total size of the blobs that this node needs of an image. If one is missing
// or unreadable, it returns an error and the digests that it found.
func PlatformBlobs(ctx context.Context, cs content.Store, root ocispec.Descriptor) (blobs []string, size int64,
	err error) {
	var missing error
	collect := c8dimages.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if len(blobs) >= maxImageBlobs {
			return nil, fmt.Errorf("%w: the image has more than %d blobs", runtime.ErrBadImage, maxImageBlobs)
		}
		blobs = append(blobs, d.Digest.String())
		size += d.Size
		missing = cmp.Or(missing, checkPresent(ctx, cs, d))
		return nil, nil
	})
	err = c8dimages.Walk(ctx, c8dimages.Handlers(collect, PlatformChildren(cs)), root)
	return blobs, size, cmp.Or(err, missing)
}

// BlobDamaged reports whether the store lists a blob, but its file is missing or does not match the digest.
func BlobDamaged(ctx context.Context, cs content.Store, id digest.Digest) (bool, error) {
	if err := id.Validate(); err != nil {
		return false, err
	}
	r, err := cs.ReaderAt(ctx, ocispec.Descriptor{Digest: id})
	if err != nil {
		return false, ignoreMissing(err)
	}
	defer r.Close()

	verifier := id.Verifier()
	_, err = io.CopyBuffer(verifier, io.NewSectionReader(r, 0, r.Size()), make([]byte, 1<<20))
	err = errgrpc.ToNative(err)
	truncated := errors.Is(err, io.EOF) || errdefs.IsOutOfRange(err) || errdefs.IsNotFound(err)
	if err != nil && !truncated {
		return false, err
	}
	return !verifier.Verified(), nil
}
