package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// blobIdleTimeout is how long a holder may stall within a blob. It detects dead nodes.
	blobIdleTimeout = 10 * time.Second
	// fetchRetryInitial and fetchRetryMax limit the delay after a round in which all holders failed.
	fetchRetryInitial = 500 * time.Millisecond
	fetchRetryMax     = 10 * time.Second
	// restorePoll is how often a fetch checks whether its image has been restored from a backup.
	restorePoll = 2 * time.Second
	// fetchChunk is the size of one read.
	fetchChunk = 256 << 10
)

// BlobSink receives the content of a blob. It keeps partial content, so that an interrupted transfer can resume from
// another source.
type BlobSink interface {
	io.Writer
	// Offset returns the number of bytes written.
	Offset() (int64, error)
	// Reset discards the written bytes.
	Reset(ctx context.Context) error
	// Commit finalizes a completely written blob. It returns ErrBadImage if the content does not match the digest.
	Commit(ctx context.Context) error
}

// sinkError is a failure of this node, not of a holder.
type sinkError struct{ error }

// Unwrap returns the underlying error.
func (e sinkError) Unwrap() error { return e.error }

// ImageFetch copies the content of one image from the nodes that hold it. If a holder fails, disconnects or sends
// corrupt data, the fetch continues with the next one. Blob is safe for concurrent use.
type ImageFetch struct {
	Source ImageSource
	Image  *ClusterImage
	Stall  time.Duration   // fail when no data arrives for this long
	Moved  func(bytes int) // called with the size of each received chunk; may be nil
	Logger hclog.Logger    // may be nil

	mu         sync.Mutex
	holders    []ImageHolder
	restoring  bool
	failed     map[string]time.Time // time of the last failure, by node ID
	corrupt    map[string]bool      // node ID plus digest for which the node sent corrupt data
	lastDataAt time.Time            // when data last arrived
}

// Blob copies one blob of size bytes.
func (f *ImageFetch) Blob(ctx context.Context, digest string, size int64, to BlobSink) error {
	f.init()
	backoff := pause.Backoff{Initial: fetchRetryInitial, Max: fetchRetryMax}
	for {
		var failures []string
		for _, h := range f.rankHolders(digest) {
			before := f.lastData()
			err := f.copyFrom(ctx, h, digest, size, to)
			if err == nil {
				return nil
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if errors.As(err, new(sinkError)) {
				return fmt.Errorf("fetch %s of image %s: %w", state.ShortDigest(digest), f.name(), err)
			}
			if f.lastData().After(before) {
				backoff.Reset()
			}
			f.recordFailure(h, err)
			if f.Logger != nil {
				f.Logger.Debug("cannot fetch an image blob from a node", "image", f.name(), "part", digest, "node",
					h.Name, "error", err)
			}
			failures = append(failures, fmt.Sprintf("%s: %v", h.Name, err))
		}

		wait := backoff.Next()
		if f.awaitRestore() {
			wait = restorePoll
		} else if since := time.Since(f.lastData()); since >= f.Stall {
			return fmt.Errorf("fetch %s of image %s: no data for %s: %s", state.ShortDigest(digest), f.name(),
				since.Round(time.Second), f.describeFailures(failures))
		}
		if pause.For(ctx, wait/2+rand.N(wait)) != nil { // jitter spreads out the retries
			return context.Cause(ctx)
		}
		if err := f.refresh(ctx); err != nil {
			return err
		}
	}
}

func (f *ImageFetch) init() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lastDataAt.IsZero() {
		f.lastDataAt, f.holders = time.Now(), f.Image.From
		f.restoring = f.Image.Restoring
		f.failed = map[string]time.Time{}
		f.corrupt = map[string]bool{}
	}
}

// rankHolders returns the holders in the order to try: nodes that are up, then those that recently failed, then those
// that are down. The order within a rank is random, to spread the load.
func (f *ImageFetch) rankHolders(digest string) []ImageHolder {
	f.mu.Lock()
	defer f.mu.Unlock()
	var ranks [4][]ImageHolder
	for _, i := range rand.Perm(len(f.holders)) {
		h := f.holders[i]
		rank := 0
		switch {
		case f.corrupt[h.NodeID+digest]:
			continue
		case !h.Up:
			rank = 3
		case !f.failed[h.NodeID].IsZero():
			rank = 2
		case h.Remote:
			rank = 1
		}
		ranks[rank] = append(ranks[rank], h)
	}
	if f.restoring { // each node that is down can delay the next look at the holders by blobIdleTimeout
		ranks[3] = ranks[3][:min(len(ranks[3]), 1)]
	}
	return slices.Concat(ranks[:]...)
}

// awaitRestore reports whether the image is being restored from a backup. That time does not count as a stall.
func (f *ImageFetch) awaitRestore() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.restoring {
		f.lastDataAt = time.Now()
	}
	return f.restoring
}

func (f *ImageFetch) lastData() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lastDataAt
}

// recordFailure records that a holder has failed. Being busy does not count as a failure.
func (f *ImageFetch) recordFailure(h ImageHolder, err error) {
	if errors.Is(err, ErrHolderBusy) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failed[h.NodeID] = time.Now()
}

// refresh updates the list of holders, because more nodes may have fetched the image in the meantime.
func (f *ImageFetch) refresh(ctx context.Context) error {
	img, err := f.Source.FindImage(ctx, "", f.Image.Digest)
	if err != nil {
		return nil // keep using the old list
	}
	if img == nil {
		return fmt.Errorf("fetch image %s: the image was removed from the cluster: %w", f.name(), ErrNotRetryable)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.holders, f.restoring = img.From, img.Restoring
	for id, at := range f.failed {
		if time.Since(at) > fetchRetryMax {
			delete(f.failed, id)
		}
	}
	return nil
}

func (f *ImageFetch) name() string {
	if len(f.Image.Names) > 0 {
		return f.Image.Names[0]
	}
	return state.ShortDigest(f.Image.Digest)
}

// describeFailures summarizes the failures of the last round.
func (f *ImageFetch) describeFailures(failures []string) string {
	if len(failures) == 0 {
		return "no remaining node has the image"
	}
	return strings.Join(failures, "; ")
}

// copyFrom copies the missing part of a blob from one holder and commits the blob once it is complete.
func (f *ImageFetch) copyFrom(ctx context.Context, h ImageHolder, digest string, size int64, to BlobSink) error {
	offset, err := to.Offset()
	if err == nil && offset > size {
		offset, err = 0, to.Reset(ctx)
	}
	if err != nil {
		return sinkError{err}
	}
	if offset < size {
		if err := f.read(ctx, h, digest, offset, size, to); err != nil {
			return err
		}
	}
	err = to.Commit(ctx)
	switch {
	case errors.Is(err, ErrBadImage):
		f.markCorrupt(h, digest, offset)
		if failed := to.Reset(ctx); failed != nil {
			return sinkError{failed}
		}
		return err
	case err != nil:
		return sinkError{err}
	}
	return nil
}

// markCorrupt excludes a holder from further attempts for the blob. It does nothing if the transfer was resumed,
// because another holder may have sent the corrupt part.
func (f *ImageFetch) markCorrupt(h ImageHolder, digest string, offset int64) {
	if offset > 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.corrupt[h.NodeID+digest] = true
}

// read copies the blob from offset to its end. It fails if the holder stalls for blobIdleTimeout.
func (f *ImageFetch) read(ctx context.Context, h ImageHolder, digest string, offset, size int64, to BlobSink) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(blobIdleTimeout, func() { cancel(fmt.Errorf("no data for %s", blobIdleTimeout)) })
	defer idle.Stop()
	body, err := f.Source.ReadBlob(ctx, h, digest, offset)
	if err != nil {
		return causeOf(ctx, err)
	}
	defer func() { _ = body.Close() }() // only read from
	buf := make([]byte, fetchChunk)
	for offset < size {
		idle.Reset(blobIdleTimeout)
		n, err := body.Read(buf[:min(int64(len(buf)), size-offset)])
		if n > 0 {
			idle.Stop() // a slow local write is not the holder's fault
			if _, err := to.Write(buf[:n]); err != nil {
				return sinkError{err}
			}
			offset += int64(n)
			f.recordProgress(n)
		}
		if err != nil && offset < size {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return causeOf(ctx, fmt.Errorf("after %d of %d bytes: %w", offset, size, err))
		}
	}
	return nil
}

// causeOf returns the cause of ctx if it is canceled, and err otherwise.
func causeOf(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (f *ImageFetch) recordProgress(n int) {
	f.mu.Lock()
	f.lastDataAt = time.Now()
	f.mu.Unlock()
	if f.Moved != nil {
		f.Moved(n)
	}
}
