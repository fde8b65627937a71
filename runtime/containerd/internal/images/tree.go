package images

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// Limits on the content of an image, somewhat above what registries accept.
const (
	MaxManifestBytes = 4 << 20
	maxConfigBytes   = 8 << 20
	maxImageBlobs    = 10_000
	maxIndexDepth    = 4
)

// Tree is the content of one image: its root and all blobs that the root references, directly or indirectly.
type Tree struct {
	cs      content.Store
	missing map[digest.Digest]bool // blobs that the index references but the cluster does not have
	layers  *layerDigests

	Blobs     map[digest.Digest]int64 // sizes by digest
	manifests []ocispec.Descriptor
	Leaves    []ocispec.Descriptor // configs and layers
}

// NewTree returns an empty tree over cs that skips the digests in missing.
func NewTree(cs content.Store, missing []string) *Tree {
	t := &Tree{cs: cs, missing: map[digest.Digest]bool{}, Blobs: map[digest.Digest]int64{}}
	t.layers = newLayerDigests()
	for _, d := range missing {
		t.missing[digest.Digest(d)] = true
	}
	return t
}

// Walk visits indexes and manifests, parents first, and collects the other blobs in Leaves. It calls ensure before it
// reads a blob.
func (t *Tree) Walk(ctx context.Context, d ocispec.Descriptor, depth int, ensure func(context.Context,
	ocispec.Descriptor) error) error {
	if t.missing[d.Digest] {
		return nil
	}
	if _, seen := t.Blobs[d.Digest]; seen {
		return nil
	}
	if err := CheckDescriptor(d); err != nil {
		return err
	}
	if depth > maxIndexDepth || len(t.Blobs) >= maxImageBlobs {
		return fmt.Errorf("%w: the image is nested deeper than %d levels or has more than %d blobs",
			runtime.ErrBadImage, maxIndexDepth,
			maxImageBlobs)
	}
	t.Blobs[d.Digest] = d.Size
	parent := c8dimages.IsManifestType(d.MediaType) || c8dimages.IsIndexType(d.MediaType)
	if !parent {
		t.Leaves = append(t.Leaves, d)
		return nil
	}
	if c8dimages.IsManifestType(d.MediaType) {
		t.manifests = append(t.manifests, d)
	}
	if err := ensure(ctx, d); err != nil {
		return err
	}
	children, err := childrenOf(ctx, t.cs, d)
	if err != nil {
		return err
	}
	for _, c := range children {
		if err := t.Walk(ctx, c, depth+1, ensure); err != nil {
			return err
		}
	}
	return nil
}

// CheckDescriptor rejects a descriptor with an invalid digest or size.
func CheckDescriptor(d ocispec.Descriptor) error {
	if !state.ValidDigest(d.Digest.String()) || d.Size < 0 || d.Size > runtime.MaxImageBytes {
		return fmt.Errorf("%w: invalid blob %.100q of %d bytes; only sha256 digests are supported",
			runtime.ErrBadImage, d.Digest, d.Size)
	}
	return nil
}

// childrenOf returns the descriptors that a manifest or an index references.
func childrenOf(ctx context.Context, cs content.Store, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	if err := checkSize(ctx, cs, d, MaxManifestBytes); err != nil {
		return nil, err
	}
	d.Data = nil // do not trust inline data
	children, err := c8dimages.Children(ctx, cs, d)
	if err != nil && !IsDaemonUnavailable(err) && !errdefs.IsNotFound(err) {
		return nil, fmt.Errorf("%w: %w", runtime.ErrBadImage, err)
	}
	return children, err
}

// checkSize rejects a JSON blob that is too large to decode, or whose size differs from its descriptor.
func checkSize(ctx context.Context, cs content.Store, d ocispec.Descriptor, limit int64) error {
	info, err := cs.Info(ctx, d.Digest)
	switch {
	case err != nil:
		return err
	case info.Size > limit:
		return fmt.Errorf("%w: %s has %d bytes; the limit is %d", runtime.ErrBadImage, d.Digest, info.Size, limit)
	case d.Size != info.Size:
		return fmt.Errorf("%w: %s has %d bytes, not the declared %d", runtime.ErrBadImage, d.Digest, info.Size, d.Size)
	}

	text, err := content.ReadBlob(ctx, cs, ocispec.Descriptor{Digest: d.Digest, Size: d.Size})
	if err != nil {
		return err
	}
	return checkValues(text)
}

// Check verifies that all blobs of the image are in the store.
func (t *Tree) Check(ctx context.Context, root ocispec.Descriptor) error {
	ensure := func(ctx context.Context, d ocispec.Descriptor) error { return checkPresent(ctx, t.cs, d) }
	if err := t.Walk(ctx, root, 0, ensure); err != nil {
		return err
	}
	for _, d := range t.Leaves {
		if err := checkPresent(ctx, t.cs, d); err != nil {
			return err
		}
	}
	return nil
}

func checkPresent(ctx context.Context, cs content.Store, d ocispec.Descriptor) error {
	info, err := cs.Info(ctx, d.Digest)
	if err != nil {
		return err
	}
	if info.Size != d.Size {
		return fmt.Errorf("%w: %s has %d bytes, not the declared %d", runtime.ErrBadImage, d.Digest, info.Size, d.Size)
	}
	return nil
}

// Label sets the labels that make containerd's garbage collector keep the image's blobs.
func (t *Tree) Label(ctx context.Context, root ocispec.Descriptor) error {
	children := c8dimages.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		all, err := childrenOf(ctx, t.cs, d)
		return slices.DeleteFunc(all, func(c ocispec.Descriptor) bool { return t.missing[c.Digest] }), err
	})
	mark := c8dimages.SetChildrenLabels(t.cs, children)
	seen := map[digest.Digest]bool{}
	var visit func(d ocispec.Descriptor) error
	visit = func(d ocispec.Descriptor) error {
		if seen[d.Digest] || !c8dimages.IsManifestType(d.MediaType) && !c8dimages.IsIndexType(d.MediaType) {
			return nil
		}
		seen[d.Digest] = true
		labeled, err := mark(ctx, d)
		for i := 0; i < len(labeled) && err == nil; i++ {
			err = visit(labeled[i])
		}
		return err
	}
	return visit(root)
}

// Size returns the total size of the image in bytes.
func (t *Tree) Size() (sum int64) {
	for _, n := range t.Blobs {
		sum += n
	}
	return sum
}

// findMissing records the children of an index that are absent or incomplete, because an archive may contain only one
// of several platforms. It verifies the other manifests, and reports whether d is complete.
func (t *Tree) findMissing(ctx context.Context, d ocispec.Descriptor, depth int) (complete bool, err error) {
	if err := CheckDescriptor(d); err != nil {
		return false, err
	}
	if depth > maxIndexDepth || len(t.missing) > maxImageBlobs {
		return false, fmt.Errorf("%w: the image is nested deeper than %d levels", runtime.ErrBadImage, maxIndexDepth)
	}
	if err := checkPresent(ctx, t.cs, d); err != nil {
		return false, ignoreMissing(err)
	}
	if !c8dimages.IsManifestType(d.MediaType) && !c8dimages.IsIndexType(d.MediaType) {
		return true, nil
	}
	children, err := childrenOf(ctx, t.cs, d)
	if err != nil {
		return false, err
	}
	if len(children) > maxImageBlobs {
		return false, fmt.Errorf("%w: the image has more than %d blobs", runtime.ErrBadImage, maxImageBlobs)
	}

	complete, err = t.findMissingChildren(ctx, d, children, depth)
	if complete && c8dimages.IsManifestType(d.MediaType) {
		err = t.VerifyDiffIDs(ctx, children[0], children[1:])
	}
	return complete, err
}

// findMissingChildren calls findMissing on the children of d. A manifest needs all of them to be complete, and an index
// at least one.
func (t *Tree) findMissingChildren(ctx context.Context, d ocispec.Descriptor, children []ocispec.Descriptor,
	depth int) (bool, error) {
	index := c8dimages.IsIndexType(d.MediaType)
	found := 0
	for _, c := range children {
		ok, err := t.findMissing(ctx, c, depth+1)
		switch {
		case err != nil:
			return false, err
		case ok:
			found++
		case index:
			t.missing[c.Digest] = true
		}
	}
	return found == len(children) || index && found > 0, nil
}

func ignoreMissing(err error) error {
	if errdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// imageConfig holds the fields of an image config that this package reads.
type imageConfig struct {
	ocispec.Platform
	RootFS ocispec.RootFS `json:"rootfs"`
}

// platformOf returns the platform of a manifest, or "" if it is not an image, such as a signature or an SBOM.
func (t *Tree) platformOf(ctx context.Context, manifest ocispec.Descriptor) (string, error) {
	parts, err := childrenOf(ctx, t.cs, manifest)
	if err != nil || len(parts) == 0 || !c8dimages.IsConfigType(parts[0].MediaType) {
		return "", err
	}
	if err := checkSize(ctx, t.cs, parts[0], maxConfigBytes); err != nil {
		return "", err
	}
	config := parts[0]
	config.Data = nil
	text, err := content.ReadBlob(ctx, t.cs, config)
	if err != nil {
		return "", err
	}
	var head imageConfig
	if err := json.Unmarshal(text, &head); err != nil {
		return "", fmt.Errorf("%w: invalid image config %s: %w", runtime.ErrBadImage, config.Digest, err)
	}
	if head.OS == "" || head.OS == "unknown" {
		return "", nil
	}
	return platforms.Format(platforms.Normalize(head.Platform)), checkLayers(parts[1:], head.RootFS.DiffIDs)
}

// checkLayers compares the layers with the config's diff IDs, as far as that is possible without unpacking.
func checkLayers(layers []ocispec.Descriptor, want []digest.Digest) error {
	layers = slices.DeleteFunc(slices.Clone(layers),
		func(d ocispec.Descriptor) bool { return !c8dimages.IsLayerType(d.MediaType) })
	if len(layers) != len(want) {
		return fmt.Errorf("%w: the image has %d layers, but its config lists %d", runtime.ErrBadImage, len(layers),
			len(want))
	}
	for i, d := range layers {
		plain := d.MediaType == c8dimages.MediaTypeDockerSchema2Layer || d.MediaType == ocispec.MediaTypeImageLayer
		if plain && d.Digest != want[i] {
			return fmt.Errorf("%w: layer %d is %s, but the image config lists %s", runtime.ErrBadImage, i+1, d.Digest,
				want[i])
		}
	}
	return nil
}
