package images

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sort"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// maxArchiveImages limits the images in one archive.
const maxArchiveImages = 64

// importTarget is one image of an archive, with its names.
type importTarget struct {
	root  ocispec.Descriptor
	names []string
}

// Descriptor returns the root descriptor without annotations or platform.
func (t importTarget) Descriptor() ocispec.Descriptor {
	return ocispec.Descriptor{MediaType: t.root.MediaType, Digest: t.root.Digest, Size: t.root.Size}
}

// ReadImages reads an archive into the store and returns the images to import, with their descriptions.
func ReadImages(ctx context.Context, in *ImportStore, r io.Reader, name string) (targets []importTarget,
	all []state.Image, err error) {
	top, err := ReadArchive(ctx, in, r)
	if err != nil {
		return nil, nil, err
	}
	if targets, err = pickImages(ctx, in, top, name); err != nil {
		return nil, nil, err
	}
	if in.Rules != nil {
		return readShared(ctx, in, targets[0]) // with a name, there is only one
	}

	layers := newLayerDigests()
	for _, t := range targets {
		img, err := describe(ctx, in, t, layers)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, img)
	}
	return targets, all, nil
}

// pickImages returns the images in the archive's index, with their names.
func pickImages(ctx context.Context, cs content.Store, top ocispec.Descriptor, name string) ([]importTarget, error) {
	entries, err := childrenOf(ctx, cs, top)
	if err != nil {
		return nil, err
	}
	byDigest := map[digest.Digest]*importTarget{}
	var order []digest.Digest
	for _, e := range entries {
		isImage := c8dimages.IsManifestType(e.MediaType) || c8dimages.IsIndexType(e.MediaType)
		if !isImage || e.Annotations[c8dimages.AnnotationManifestSubject] != "" {
			continue // for example, the signature of another entry
		}
		if err := CheckDescriptor(e); err != nil {
			return nil, err
		}
		t := byDigest[e.Digest]
		if t == nil {
			t = &importTarget{root: e}
			byDigest[e.Digest] = t
			order = append(order, e.Digest)
		}
		if n := entryName(e); n != "" {
			t.names = append(t.names, n)
		}
	}
	if len(order) == 0 || len(order) > maxArchiveImages {
		return nil, fmt.Errorf("%w: the archive has %d images; it must have 1 to %d", runtime.ErrBadImage, len(order),
			maxArchiveImages)
	}
	targets := make([]importTarget, 0, len(order))
	for _, dgst := range order {
		targets = append(targets, *byDigest[dgst])
	}
	return nameTargets(top, targets, name)
}

// nameTargets names the images of an archive: with the user's name if there is one, and otherwise with their own.
func nameTargets(top ocispec.Descriptor, targets []importTarget, name string) ([]importTarget, error) {
	var named, withPlatform int
	for _, t := range targets {
		if len(t.names) > 0 {
			named++
		}
		if t.root.Platform != nil {
			withPlatform++
		}
	}
	if len(targets) > 1 && named == 0 && withPlatform == len(targets) { // one image for several platforms
		targets = []importTarget{{root: top}}
	}
	switch {
	case name != "" && len(targets) > 1:
		return nil,
			fmt.Errorf("%w: the archive contains %d images (%s), too many for one name; omit --name, or save them "+
				"separately",
				runtime.ErrBadImage, len(targets), strings.Join(namesOf(targets), ", "))
	case name != "":
		targets[0].names = []string{name}
	case named < len(targets):
		return nil, fmt.Errorf("%w: the image has no name; set one with --name app:1", runtime.ErrBadImage)
	}
	return targets, nil
}

func namesOf(targets []importTarget) []string {
	var out []string
	for _, t := range targets {
		for _, n := range t.names {
			out = append(out, state.FamiliarImage(n))
		}
		if len(t.names) == 0 {
			out = append(out, state.ShortDigest(t.root.Digest.String()))
		}
	}
	sort.Strings(out)
	return out
}

// entryName returns the full name of an index entry, or "" if it has none. The OCI annotation is often only a tag.
func entryName(e ocispec.Descriptor) string {
	for _, text := range []string{e.Annotations[c8dimages.AnnotationImageName],
		e.Annotations[ocispec.AnnotationRefName]} {
		if !strings.ContainsAny(text, "/:") {
			continue
		}
		if ref, err := state.ParseImage(text); err == nil && ref.Name != "" {
			return ref.Name
		}
	}
	return ""
}

// describe validates an image and returns its record for the cluster.
func describe(ctx context.Context, cs content.Store, t importTarget, layers *layerDigests) (state.Image, error) {
	tree := NewTree(cs, nil)
	tree.layers = layers
	complete, err := tree.findMissing(ctx, t.root, 0)
	if err == nil && complete {
		err = tree.Check(ctx, t.root)
	}
	if err != nil {
		return state.Image{}, err
	}
	if !complete {
		return state.Image{}, fmt.Errorf("%w: parts of the image are missing or damaged; the file may be truncated",
			runtime.ErrBadImage)
	}
	img := state.Image{
		Digest: t.root.Digest.String(), MediaType: t.root.MediaType, Names: sortedStrings(t.names),
		RootSize: t.root.Size, Size: tree.Size(),
	}
	for d := range tree.missing {
		img.Missing = append(img.Missing, d.String())
	}
	sort.Strings(img.Missing)
	for _, m := range tree.manifests {
		p, err := tree.platformOf(ctx, m)
		if err != nil {
			return img, err
		}
		if p != "" {
			img.Platforms = append(img.Platforms, p)
		}
	}
	if img.Platforms = sortedStrings(img.Platforms); len(img.Platforms) == 0 {
		return img, fmt.Errorf("%w: the archive has no runnable image", runtime.ErrBadImage)
	}
	if err := (&img).Validate(); err != nil {
		return img, fmt.Errorf("%w: %w", runtime.ErrBadImage, err)
	}
	return img, nil
}

func sortedStrings(list []string) []string {
	out := slices.Clone(list)
	sort.Strings(out)
	return slices.Compact(out)
}
