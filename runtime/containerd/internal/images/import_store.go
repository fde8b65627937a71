package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/runtime"
)

// ImportStore wraps the content store for one import. It writes under unique refs, so that concurrent imports and the
// leftovers of failed ones do not interfere. It hides the content that the archive has not delivered, which may belong
// to another tenant.
type ImportStore struct {
	content.Store
	Prefix string
	Public func(digest.Digest) bool // optional; reports whether the importer may already use a blob
	Rules  *imageimport.Rules       // nil unless the import goes into a share

	delivered Delivery

	mu     sync.Mutex
	opened int      // writers
	refs   []string // of writes that are not committed
	bytes  int64    // total written
	failed error    // first error of the store, as opposed to an invalid archive
}

// Info describes a blob, unless it is hidden.
func (i *ImportStore) Info(ctx context.Context, id digest.Digest) (content.Info, error) {
	if err := i.checkVisible(id); err != nil {
		return content.Info{}, err
	}
	return i.Store.Info(ctx, id)
}

// ReaderAt opens a blob, unless it is hidden.
func (i *ImportStore) ReaderAt(ctx context.Context, desc ocispec.Descriptor) (content.ReaderAt, error) {
	if err := i.checkVisible(desc.Digest); err != nil {
		return nil, err
	}
	return i.Store.ReaderAt(ctx, desc)
}

func (i *ImportStore) checkVisible(id digest.Digest) error {
	if i.delivered.Has(id) || (i.Public != nil && i.Public(id)) {
		return nil
	}
	return fmt.Errorf("the archive does not contain %.100q: %w", id, errdefs.ErrNotFound)
}

// grow counts n written bytes against the size limit.
func (i *ImportStore) grow(n int) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.bytes += int64(n); i.bytes > runtime.MaxImageBytes {
		return fmt.Errorf("%w: the archive unpacks to more than %d GiB", runtime.ErrBadImage, runtime.MaxImageBytes>>30)
	}
	return nil
}

// Writer returns a writer for one file of the archive.
func (i *ImportStore) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	i.mu.Lock()
	ref := fmt.Sprintf("%s%d", i.Prefix, i.opened)
	i.opened++
	i.refs = append(i.refs, ref)
	i.mu.Unlock()

	w, err := i.Store.Writer(ctx, append(opts, content.WithRef(ref))...)
	if err != nil {
		return nil, i.recordFailure(err)
	}
	return &importWriter{Writer: w, store: i, ref: ref}, nil
}

// committed records that a write needs no abort, which would cost containerd a transaction.
func (i *ImportStore) committed(ref string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.refs = slices.DeleteFunc(i.refs, func(r string) bool { return r == ref })
}

// recordFailure records the store's first error and returns err.
func (i *ImportStore) recordFailure(err error) error {
	if err == nil || errdefs.IsAlreadyExists(err) {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.failed == nil {
		i.failed = err
	}
	return err
}

// Classify returns the error to report for a failed import. A failure of the store takes precedence over err.
func (i *ImportStore) Classify(err error) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.failed != nil && !errors.Is(i.failed, context.Canceled) {
		return WrapDaemonError(i.failed, "import image: write content")
	}
	if IsDaemonUnavailable(err) {
		return WrapDaemonError(err, "import image")
	}
	return fmt.Errorf("import image: %w", err)
}

// AbortAll discards the import's partial writes.
func (i *ImportStore) AbortAll(ctx context.Context) {
	i.mu.Lock()
	refs := slices.Clone(i.refs)
	i.mu.Unlock()
	for _, ref := range refs {
		_ = i.Abort(ctx, ref) // otherwise it is removed with the import's lease
	}
}

// importWriter writes one file of an archive.
type importWriter struct {
	content.Writer
	store *ImportStore
	ref   string
}

// Write writes to the store, enforcing the size limit and recording the store's errors.
func (w *importWriter) Write(p []byte) (int, error) {
	if err := w.store.grow(len(p)); err != nil {
		return 0, err
	}
	n, err := w.Writer.Write(p)
	return n, w.store.recordFailure(err)
}

// Status records the store's errors.
func (w *importWriter) Status() (content.Status, error) {
	status, err := w.Writer.Status()
	return status, w.store.recordFailure(err)
}

// Commit records the store's errors. A digest that does not match is an error of the archive.
func (w *importWriter) Commit(ctx context.Context, size int64, expected digest.Digest, opts ...content.Opt) error {
	err := w.Writer.Commit(ctx, size, expected, opts...)
	switch {
	case err == nil:
		w.store.committed(w.ref)
	case errdefs.IsFailedPrecondition(err):
		return err
	}
	return w.store.recordFailure(err)
}
