package images

import (
	"context"
	"errors"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// StaleAfter is how long a partial download may be idle before it counts as abandoned and is not resumed.
const StaleAfter = 2 * time.Hour

// Delivery records what a registry has actually sent for one image name and set of credentials, as opposed to what was
// cached.
type Delivery struct {
	UsedJobCredentials atomic.Bool // the registry required credentials and received the job's

	complete sync.Map // set of digests of blobs and uncompressed layers that arrived in full
	partial  sync.Map // *blobHash by digest, for downloads that may be resumed
}

// Has reports whether the content with the given digest has been delivered in full.
func (d *Delivery) Has(id digest.Digest) bool {
	_, ok := d.complete.Load(id)
	return ok
}

// Add records that the content with the given digest has been delivered in full.
func (d *Delivery) Add(id digest.Digest) { d.complete.Store(id, true) }

// UnfinishedPulls keeps the deliveries of failed pulls, so that the next pull does not download their blobs again.
type UnfinishedPulls struct {
	mu    sync.Mutex
	byKey map[string]unfinishedPull
}

type unfinishedPull struct {
	*Delivery
	failedAt time.Time
}

// Take removes and returns the delivery of a failed pull, or returns an empty one.
func (u *UnfinishedPulls) Take(key string) *Delivery {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.byKey, func(_ string, p unfinishedPull) bool { return time.Since(p.failedAt) > StaleAfter })
	p, ok := u.byKey[key]
	if !ok {
		return &Delivery{}
	}
	delete(u.byKey, key)
	return p.Delivery
}

// Put saves the delivery of a failed pull.
func (u *UnfinishedPulls) Put(key string, d *Delivery) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byKey == nil {
		u.byKey = map[string]unfinishedPull{}
	}
	u.byKey[key] = unfinishedPull{d, time.Now()}
}

// RecordingFetcher records in a delivery the blobs that are read in full.
type RecordingFetcher struct {
	Next remotes.Fetcher
	To   *Delivery
}

// Fetch opens a blob.
func (f RecordingFetcher) Fetch(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
	if err := desc.Digest.Validate(); err != nil {
		return nil, err
	}
	body, err := f.Next.Fetch(ctx, desc)
	if err != nil {
		return nil, err
	}
	return &recordingBody{ReadCloser: body, desc: desc, to: f.To}, nil
}

// blobHash is the hash of the first bytes of a blob.
type blobHash struct {
	digest.Verifier
	size int64
}

// recordingBody hashes a blob as it is read. After a seek it continues the hash of an earlier download, if that got as
// far: the bytes in containerd's partial download may have come from another registry.
type recordingBody struct {
	io.ReadCloser
	desc   ocispec.Descriptor
	to     *Delivery
	offset int64
	hash   *blobHash // nil if bytes before offset are unaccounted for
}

// Read reads from the body and hashes the bytes.
func (b *recordingBody) Read(p []byte) (int, error) {
	if b.offset == 0 {
		b.hash = &blobHash{Verifier: b.desc.Digest.Verifier()}
	}
	n, err := b.ReadCloser.Read(p)
	start := b.offset
	b.offset += int64(n)
	if h := b.hash; h != nil && start <= h.size && h.size < b.offset {
		_, _ = h.Write(p[h.size-start : n]) // never fails
		if h.size = b.offset; h.size == b.desc.Size && h.Verified() {
			b.to.Add(b.desc.Digest)
		}
	}
	return n, err
}

// Seek resumes a download.
func (b *recordingBody) Seek(offset int64, whence int) (int64, error) {
	seeker, ok := b.ReadCloser.(io.Seeker)
	if !ok {
		return 0, errors.ErrUnsupported
	}
	at, err := seeker.Seek(offset, whence)
	if err != nil {
		return at, err
	}
	b.offset = at
	if earlier, ok := b.to.partial.LoadAndDelete(b.desc.Digest); ok {
		b.hash = earlier.(*blobHash)
	}
	return at, nil
}

// Close saves the hash of an incomplete download and closes the body.
func (b *recordingBody) Close() error {
	if b.hash != nil && b.hash.size > 0 && b.hash.size < b.desc.Size {
		b.to.partial.Store(b.desc.Digest, b.hash)
	}
	b.hash = nil
	return b.ReadCloser.Close()
}
