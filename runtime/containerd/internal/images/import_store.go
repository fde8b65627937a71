package images

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
)

// ImportStore wraps the content store for one import. It writes under unique refs, so that concurrent imports and the
// leftovers of failed ones do not interfere.
type ImportStore struct {
	content.Store
	Prefix string

	mu     sync.Mutex
	refs   []string
	bytes  int64 // total written
	failed error // first error of the store, as opposed to an invalid archive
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

// digestName matches the file names that archives derive from a digest.
var digestName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:blobs/sha256/([0-9a-f]{64})|sha256:([0-9a-f]{64})|([0-9a-f]{64})\.json)$`)
})

// Writer returns a writer for one file of the archive.
func (i *ImportStore) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	var o content.WriterOpts
	for _, opt := range opts {
		if err := opt(&o); err != nil {
			return nil, err
		}
	}
	i.mu.Lock()
	n := len(i.refs)
	ref := fmt.Sprintf("%s%d", i.Prefix, n)
	i.refs = append(i.refs, ref)
	i.mu.Unlock()
	if n >= MaxArchiveEntries {
		return nil, fmt.Errorf("%w: the archive has more than %d files", runtime.ErrBadImage, MaxArchiveEntries)
	}
	w, err := i.Store.Writer(ctx, append(opts, content.WithRef(ref))...)
	if err != nil {
		return nil, i.recordFailure(err)
	}
	out := &importWriter{Writer: w, store: i, file: strings.TrimPrefix(o.Ref, "tar-")}
	if m := digestName().FindStringSubmatch(path.Clean(out.file)); m != nil {
		out.want = digest.NewDigestFromEncoded(digest.SHA256, m[1]+m[2]+m[3])
	}
	return out, nil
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
		return daemonerr.Wrap(i.failed, "import image: write content")
	}
	if daemonerr.IsUnavailable(err) {
		return daemonerr.Wrap(err, "import image")
	}
	return fmt.Errorf("import image: %w", err)
}

// AbortAll discards the import's partial writes.
func (i *ImportStore) AbortAll(ctx context.Context) {
	i.mu.Lock()
	refs := slices.Clone(i.refs)
	i.mu.Unlock()
	for _, ref := range refs {
		_ = i.Abort(ctx, ref) // most refs are already committed
	}
}

// importWriter writes one file of an archive.
type importWriter struct {
	content.Writer
	store *ImportStore
	file  string
	want  digest.Digest // taken from the file name
}

// Write writes to the store, enforcing the size limit and recording the store's errors.
func (w *importWriter) Write(p []byte) (int, error) {
	if err := w.store.grow(len(p)); err != nil {
		return 0, err
	}
	n, err := w.Writer.Write(p)
	return n, w.store.recordFailure(err)
}

// Commit rejects a file whose content does not match the digest in its name.
func (w *importWriter) Commit(ctx context.Context, size int64, expected digest.Digest, opts ...content.Opt) error {
	if expected == "" {
		expected = w.want
	}
	err := w.Writer.Commit(ctx, size, expected, opts...)
	if err == nil || errdefs.IsAlreadyExists(err) {
		return err
	}
	if w.want != "" && errdefs.IsFailedPrecondition(err) {
		return fmt.Errorf("%w: the file %s in the archive is damaged: its digest does not match", runtime.ErrBadImage,
			w.file)
	}
	return w.store.recordFailure(err)
}
