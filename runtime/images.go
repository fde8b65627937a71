package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// Errors of image transfers between nodes. They are wrapped with the image's name; test for them with errors.Is.
var (
	// ErrBadImage means that an archive is not an image, is truncated or corrupt, or has unsupported content.
	ErrBadImage = errors.New("not a usable image")
	// ErrNoContent means that a node does not have the requested content or does not serve it.
	ErrNoContent = errors.New("content not found")
	// ErrHolderBusy means that a holder has reached its limit of concurrent transfers. Try another holder or retry
	// later.
	ErrHolderBusy = errors.New("holder busy")
)

// ImageStore is implemented by drivers that store imported images and serve them to other nodes. It is safe for
// concurrent use.
type ImageStore interface {
	// UseImages connects the store to the cluster, so that imported images are fetched from their holders. It is called
	// once, before any task starts.
	UseImages(src ImageSource)
	// ImportImage reads a whole archive and stores its images under name, or under the names in the archive if name is
	// "". On error it leaves nothing behind. It returns ErrBadImage if the archive is invalid. The returned images have
	// no holders yet.
	ImportImage(ctx context.Context, archive io.Reader, name string) ([]state.Image, error)
	// NoteImage stores the cluster's metadata with an image, so that the image can be registered again if the cluster
	// loses it.
	NoteImage(ctx context.Context, img state.Image) error
	// HeldImages returns the last stored metadata of the images that are complete on this node.
	HeldImages(ctx context.Context) ([]state.Image, error)
	// FetchImage downloads an image from its holders. Concurrent calls for one image share the download.
	FetchImage(ctx context.Context, img *ClusterImage) error
	// DropImage removes an image. Tasks that use it keep running. It succeeds if the image does not exist.
	DropImage(ctx context.Context, digest string) error
	// OpenBlob opens a blob of an image that is complete on this node. It returns ErrNoContent for any other digest.
	OpenBlob(ctx context.Context, digest string) (Blob, error)
}

// ImageResolver is implemented by drivers that can resolve an image tag at a registry.
type ImageResolver interface {
	// ResolveImage returns the digest that the registry currently has for the image in a task's configuration.
	ResolveImage(ctx context.Context, config map[string]any) (digest string, err error)
}

// Blob is a readable part of an image.
type Blob interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// ClusterImage is an imported image and the nodes that hold it.
type ClusterImage struct {
	state.Image
	From      []ImageHolder
	Restoring bool // the cluster is restoring it from a backup, so a fetch waits without a time limit
}

// ImageHolder is a node that has a complete copy of an image.
type ImageHolder struct {
	NodeID string
	Name   string
	Addr   string // address of the agent's peer listener
	Up     bool   // according to the cluster state
	Remote bool   // in another site
}

// ImageSource gives a driver access to the images in the cluster. The agent implements it.
type ImageSource interface {
	// FindImage looks up an image by name or digest, and prefers one that the namespace may use. It returns nil if the
	// image does not exist, and an error if the cluster cannot be queried.
	FindImage(ctx context.Context, namespace, ref string) (*ClusterImage, error)
	// ReadBlob streams a blob from a holder, starting at offset, until ctx is canceled. It returns ErrNoContent,
	// ErrHolderBusy, or another error if the holder is unreachable.
	ReadBlob(ctx context.Context, from ImageHolder, digest string, offset int64) (io.ReadCloser, error)
	// Stored reports that an image is now complete on this node. It does not block.
	Stored(digest string)
}

// MaxImageBytes limits the size of an archive and of each blob of an image.
const MaxImageBytes = 64 << 30

// ImageUser identifies on whose behalf a task uses its image. The zero value may use every cached image.
type ImageUser struct {
	// Tenant identifies the namespace; a namespace that is deleted and created again is another tenant.
	Tenant string
	// Inherited is set if the namespace used the image before nodes recorded who had pulled what.
	Inherited bool

	// Namespace chooses among the imported images that have one name.
	Namespace string
	// ChecksImports is set if the cluster must confirm that the namespace may use an imported image. It has done so
	// for the digest Approved.
	ChecksImports bool
	Approved      string
}

// IsApproved reports whether the user may run the imported image with a digest without asking the cluster.
func (u ImageUser) IsApproved(digest string) bool { return !u.ChecksImports || u.Approved == digest }

// FindImport looks up the imported image that a task names. It returns nil if the image must come from a registry,
// which includes an image that another namespace has imported too.
func (u ImageUser) FindImport(ctx context.Context, src ImageSource, image string) (*ClusterImage, error) {
	found, err := src.FindImage(ctx, u.Namespace, image)
	if found == nil || !u.ChecksImports || found.UsableBy(u.Namespace) {
		return found, err
	}

	if ref, _ := state.ParseImage(image); taskconfig.HasRegistry(ref) { // the cluster has parsed it
		return nil, nil
	}
	return nil, fmt.Errorf("image %s belongs to another namespace; build or import it for namespace %q: %w", image,
		u.Namespace, ErrNotRetryable)
}

func (r *record) imageUser(t *state.Task) ImageUser {
	if r.Images == nil {
		return ImageUser{Tenant: r.Alloc.Namespace, Inherited: true}
	}
	image, _ := t.Config["image"].(string)
	user := ImageUser{
		Tenant:    imageshare.Tenant(r.Alloc.Namespace, r.Images.NamespaceIndex),
		Inherited: slices.Contains(r.Images.Inherited, image),
		Namespace: r.Alloc.Namespace, ChecksImports: r.Images.ChecksImports,
	}
	if digest := image[strings.LastIndexByte(image, '@')+1:]; slices.Contains(r.Images.Imports, digest) {
		user.Approved = digest
	}
	return user
}
