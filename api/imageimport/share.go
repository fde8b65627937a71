package imageimport

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

const (
	// Domain starts the names of builds, and of all images in a Share.
	Domain = state.ImageDomain
	// DefaultLimit is the default of Share.Limit.
	DefaultLimit = 10 << 30
	// MaxImages limits the images in a Share, so that it cannot take all of the cluster's 1,000.
	MaxImages = 250

	// BuildMark starts the source of an image that the CLI has built for a job.
	BuildMark = state.ImageBuildMark

	// headroom covers the files of an archive that a Question omits, because they are small.
	headroom = 1 << 20
	// ownerMark separates the source of an image from its owner. An image outlives its names, but not its source.
	ownerMark = state.ImageOwnerMark
)

// Share is the part of the cluster's images that belongs to a namespace.
type Share struct {
	Owner string // see Slug
	Limit int64  // bytes
}

// Slug converts the name of a namespace or a job to a component of an image's name. Several names can have one slug.
func Slug(name string) string { return state.ImageSlug(name) }

// NamespaceOf returns NAMESPACE if a name has the form drover.local/NAMESPACE/NAME[:TAG], and otherwise "".
func NamespaceOf(name string) string {
	ref, err := state.ParseImage(name)
	if err != nil || ref.Digest != "" {
		return ""
	}
	return ref.Namespace()
}

// Source returns the state.Image.Source of an image in the share.
func (s Share) Source(origin string) string {
	return strings.TrimPrefix(origin+", "+ownerMark+s.Owner, ", ")
}

// SplitSource is the inverse of Share.Source. owner is "" if the image is in no share.
func SplitSource(source string) (origin, owner string) {
	i := strings.LastIndex(source, ownerMark)
	if i < 0 {
		return source, ""
	}
	return strings.TrimSuffix(source[:i], ", "), source[i+len(ownerMark):]
}

// OwnerOf returns the owner of the share that an image is in, or "".
func OwnerOf(img *state.Image) string {
	_, owner := SplitSource(img.Source)
	return owner
}

// Blobs maps the digests of an image's blobs to their sizes.
type Blobs map[string]int64

// Image is an image of a share. Blobs is nil if they are unknown.
type Image struct {
	Digest string
	Size   int64
	Blobs  Blobs
}

// Usage returns the usage of the share if it has the given images.
func (s Share) Usage(images []Image) *Usage {
	u := &Usage{Share: s}
	for _, img := range images {
		u.Count(img.Digest, img.Size, img.Blobs)
	}
	return u
}

// Usage adds up the images of a share. A blob that several of them have counts once.
type Usage struct {
	Share
	stored, added int64
	counted       Blobs
	images        map[string]bool // by digest
	unmatched     map[int64]int   // the number of stored blobs that a file without a digest could be, by size
}

// Count records an image that the share has. If its blobs are unknown, it counts with its whole size.
func (u *Usage) Count(digest string, size int64, blobs Blobs) {
	if u.images == nil {
		u.images, u.unmatched = map[string]bool{}, map[int64]int{}
	}
	u.images[digest] = true

	if blobs == nil {
		u.stored += size
	}
	for blob, size := range blobs {
		if u.once(blob, size) > 0 {
			u.stored += size
			u.unmatched[size]++
		}
	}
}

// Has reports whether Count has recorded an image.
func (u *Usage) Has(digest string) bool { return u.images[digest] }

// once returns size unless a blob has been counted before. A file that only claims its digest has another size.
func (u *Usage) once(digest string, size int64) int64 {
	if digest == "" {
		return size
	}
	if u.counted == nil {
		u.counted = Blobs{}
	}

	before, known := u.counted[digest]
	if known && before == size {
		return 0
	}
	u.counted[digest] = size
	return size
}

// AddBlob counts a new blob, whose digest may be "". It returns a *LimitError if the blob does not fit.
func (u *Usage) AddBlob(digest string, size int64) error {
	// An upload to a node that lacks the share's images repeats their layers. AddImage checks their digests.
	if digest == "" && u.unmatched[size] > 0 {
		u.unmatched[size]--
		size = 0
	}

	u.added += u.once(digest, min(max(size, 0), 1<<50)) // prevents overflow
	if u.added > 0 && u.stored+u.added > u.Limit {
		return &LimitError{fmt.Sprintf(
			"the image needs at least %d MiB more, but the images of namespace %q already use %d of %d MiB",
			(u.added+1<<20-1)>>20, u.Owner, u.stored>>20, u.Limit>>20)}
	}
	return nil
}

// AddImage is like AddBlob for a whole image.
func (u *Usage) AddImage(digest string, blobs Blobs) error {
	if u.Has(digest) {
		return nil
	}
	if len(u.images) >= MaxImages {
		return &LimitError{fmt.Sprintf("namespace %q already has %d imported images", u.Owner, MaxImages)}
	}

	var err error
	for blob, size := range blobs {
		err = u.AddBlob(blob, size) // the last error has the total
	}
	return err
}

// MakeRoom returns as few of the first expendable images as must go for a new image to fit. If all are not enough, it
// returns a *LimitError, so that none is removed in vain.
func (s Share) MakeRoom(images []Image, q *Question) (remove []string, err error) {
	images, blobs := slices.Clone(images), Blobs{"": headroom}
	for _, l := range q.Layers {
		blobs[l.Digest] = l.Size
	}

	err = s.Usage(images).AddImage("", blobs)
	for _, digest := range q.Expendable {
		i := slices.IndexFunc(images, func(img Image) bool { return img.Digest == digest })
		if err != nil && i >= 0 {
			images, remove = slices.Delete(images, i, i+1), append(remove, digest)
			err = s.Usage(images).AddImage("", blobs)
		}
	}
	if err != nil {
		return nil, err
	}
	return remove, nil
}

// LimitError means that a share has no room for an image.
type LimitError struct{ reason string }

// Error implements error.
func (e *LimitError) Error() string { return e.reason }

// Rules restrict an import into a share.
type Rules struct {
	Owner  string
	Source string // of the image
	// Reserve is called before a file of the archive is stored. digest is "" unless the file's name states it.
	Reserve func(digest string, size int64) error
	// Admit is called before the image is created.
	Admit func(img *state.Image, blobs Blobs) error
}

// Store is an optional extension of runtime.ImageStore.
type Store interface {
	// ImportedBlobs returns the blobs of the imported images that are complete on this node, by the image's digest.
	ImportedBlobs(ctx context.Context) (map[string]Blobs, error)
	// ImportShared is like ImportImage with a name, but gives the image a digest that is specific to the owner.
	ImportShared(ctx context.Context, archive io.Reader, name string, rules *Rules) ([]state.Image, error)
}
