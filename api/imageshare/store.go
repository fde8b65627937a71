package imageshare

import (
	"context"
	"errors"
	"io"
)

// LocalCopy is a copy with the details that stay on its node.
type LocalCopy struct {
	ImageCopy
	Name  string
	Blobs []string // digests
	Kept  bool     // protected from garbage collection
}

// Blob is a readable part of an image.
type Blob interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// Store is implemented by drivers that share pulled images. It is safe for concurrent use.
type Store interface {
	// Copies returns the node's copies without their keys, most recently used first.
	Copies(ctx context.Context) ([]LocalCopy, error)
	// SpareRoom returns CopyReport.Room.
	SpareRoom() int64
	// FetchCopy fetches an image from other nodes, and never from its registry.
	FetchCopy(ctx context.Context, use ImageUse) error
	// KeepCopy sets whether a copy is protected from garbage collection. The setting survives a restart.
	KeepCopy(ctx context.Context, name string, keep bool) error
	// VerifyBlobs reads blobs, and removes those that are damaged.
	VerifyBlobs(ctx context.Context, digests []string) error
	// RecheckImages repeats the checks for damage that have failed, and returns their errors.
	RecheckImages(ctx context.Context) error
	// UnverifiedTasks returns the tasks whose images are invalid or not verified yet. It reads no image.
	UnverifiedTasks(ctx context.Context) ([]UnverifiedTask, error)
	// VerifyImage checks an UnverifiedTask.Image on the node, and records the result for its tasks. If only its
	// registry can verify it, it returns the name that each task must pull; see WithVerification.
	VerifyImage(ctx context.Context, image string) (pull string, err error)
	// OpenCopyBlob opens any blob. The caller decides who may read it.
	OpenCopyBlob(ctx context.Context, digest string) (Blob, error)
}

// Cluster is an optional extension of runtime.ImageSource.
type Cluster interface {
	// Locate asks the leader where to fetch an image.
	Locate(ctx context.Context, use ImageUse, claim ClaimAction) (*ImageSources, error)
	// PinTag returns ImageSources.Pinned for a fully qualified tag, or "".
	PinTag(ctx context.Context, tag ImageUse, q TagQuery) (string, error)
	// CopiesChanged makes the next report list the copies again. It does not block.
	CopiesChanged()
}

// ErrReplaced means that a task cannot be verified, because the name of its image now refers to other layers.
var ErrReplaced = errors.New("the task's image has been replaced on this node")

// UnverifiedTask is a task whose image version 0.5.0 has stored. Such an image may have another tenant's layers.
type UnverifiedTask struct {
	AllocID, Task string
	Image         string // the driver's name for it
	Invalid       bool   // it has layers that its archive or registry did not contain
}

type verificationKey struct{}

// WithVerification returns the context for a pull that verifies the image of a running task. It fails unless the
// registry or a verified copy has the image, even if the image is cached.
func WithVerification(ctx context.Context) context.Context {
	return context.WithValue(ctx, verificationKey{}, true)
}

// IsVerification reports whether WithVerification has returned ctx or a parent of it.
func IsVerification(ctx context.Context) bool { return ctx.Value(verificationKey{}) != nil }
