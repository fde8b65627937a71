package images

import (
	"context"
	"fmt"

	"github.com/opencontainers/go-digest"
	specs "github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// annotationOwner names the owner in the index that wraps an image of a share.
const annotationOwner = "io.drover.namespace"

// BlobsOf converts Tree.Blobs.
func BlobsOf(sizes map[digest.Digest]int64) imageimport.Blobs {
	blobs := make(imageimport.Blobs, len(sizes))
	for id, size := range sizes {
		blobs[id.String()] = size
	}
	return blobs
}

// reuse takes the blob of an imported image for a file that the upload omits. The error is the same whether the store
// lacks the blob or has it for a private image.
func (a *archiveReader) reuse(ctx context.Context, name string, id digest.Digest) error {
	if a.cs.Public == nil || !a.cs.Public(id) {
		return imageimport.ErrLayerMissing
	}

	info, err := a.cs.Store.Info(ctx, id)
	file := ocispec.Descriptor{Digest: id, Size: info.Size}
	if err != nil || !a.leaseExisting(ctx, file) {
		return imageimport.ErrLayerMissing
	}

	a.files[name] = file
	a.cs.delivered.Add(id)
	return nil
}

// reserve counts a file against the limit of a share. It does not matter whether the store has the blob, which would
// reveal those of private images.
func (i *ImportStore) reserve(name string, size int64) error {
	if i.Rules == nil {
		return nil
	}
	return i.Rules.Reserve(digestInName(name).String(), size)
}

// readShared returns the image of an archive as an image of a share, if the share admits it.
func readShared(ctx context.Context, in *ImportStore, t importTarget) ([]importTarget, []state.Image, error) {
	index := ocispec.Index{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageIndex,
		Manifests:   []ocispec.Descriptor{t.Descriptor()},
		Annotations: map[string]string{annotationOwner: in.Rules.Owner},
	}
	var err error
	if t.root, err = (&archiveReader{cs: in}).write(ctx, index, index.MediaType); err != nil {
		return nil, nil, err
	}

	img, err := describe(ctx, in, t, newLayerDigests())
	if err != nil {
		return nil, nil, err
	}
	img.Source = in.Rules.Source
	if err := img.Validate(); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", runtime.ErrBadImage, err)
	}

	tree := NewTree(in, img.Missing)
	if err := tree.Check(ctx, t.root); err != nil {
		return nil, nil, err
	}
	return []importTarget{t}, []state.Image{img}, in.Rules.Admit(&img, BlobsOf(tree.Blobs))
}
