package images

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
)

// chunkBytes is the size of one write to containerd. With its header, it fits into the largest pooled buffer of gRPC.
const chunkBytes = 1<<20 - 4096

var errDamaged = fmt.Errorf("%w: the file is damaged: its digest does not match", runtime.ErrBadImage)

// storeBlob stores the content of a file and returns its digest.
func (a *archiveReader) storeBlob(ctx context.Context, name string, size int64, r io.Reader) (digest.Digest, error) {
	file := ocispec.Descriptor{Digest: digestInName(name), Size: size}
	if file.Digest == "" || !a.leaseExisting(ctx, file) {
		return a.writeBlob(ctx, file, r)
	}

	// Knowing a digest must not give access to its content.
	verifier := file.Digest.Verifier()
	if _, err := io.CopyBuffer(verifier, r, a.buffer); err != nil {
		return "", err
	}
	if !verifier.Verified() {
		return "", errDamaged
	}
	return file.Digest, nil
}

// leaseExisting reports whether the store has a blob, and if so protects it with the import's lease.
func (a *archiveReader) leaseExisting(ctx context.Context, file ocispec.Descriptor) bool {
	if _, err := a.cs.Store.Info(ctx, file.Digest); err != nil {
		return false
	}
	w, err := a.cs.Writer(ctx, content.WithDescriptor(file))
	if err == nil {
		_ = w.Close() // the blob has just been collected; the empty write ends with the lease
	}
	return errdefs.IsAlreadyExists(err)
}

// writeBlob writes a file, whose digest may be unknown, and returns its digest.
func (a *archiveReader) writeBlob(ctx context.Context, file ocispec.Descriptor, r io.Reader) (digest.Digest, error) {
	size := file.Size
	w, err := a.cs.Writer(ctx, content.WithDescriptor(ocispec.Descriptor{Size: size}))
	if err != nil {
		return "", err
	}
	defer w.Close()

	for left := size; left > 0; {
		chunk := a.buffer[:min(left, chunkBytes)]
		if _, err := io.ReadFull(r, chunk); err != nil {
			return "", err
		}
		if _, err := w.Write(chunk); err != nil {
			return "", err
		}
		left -= int64(len(chunk))
	}

	// Commit neither verifies nor returns a digest that containerd already has. Status updates the writer's digest.
	if _, err := w.Status(); err != nil {
		return "", err
	}
	want := w.Digest()
	if file.Digest != "" && file.Digest != want {
		return "", errDamaged
	}

	// Given a digest that it already has, containerd would return without adding the blob to the import's lease.
	err = w.Commit(ctx, size, "")
	switch {
	case errdefs.IsAlreadyExists(err):
		return want, nil
	case errdefs.IsFailedPrecondition(err):
		return "", errDamaged
	}
	return want, err
}

// anyDigest matches the paths of layers and of the files that accompany them.
var anyDigest = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[0-9a-f]{64}`) })

// digestName matches the file names that archives derive from a digest.
var digestName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:blobs/sha256/([0-9a-f]{64})|sha256:([0-9a-f]{64})|([0-9a-f]{64})\.json)$`)
})

// digestInName returns the digest that a file's name states, or "".
func digestInName(name string) digest.Digest {
	if m := digestName().FindStringSubmatch(name); m != nil {
		return digest.NewDigestFromEncoded(digest.SHA256, m[1]+m[2]+m[3])
	}
	return ""
}
