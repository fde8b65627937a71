package images

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/runtime"
)

const (
	// A holder is too slow once it has fallen maxLag behind minRate, which is in bytes per second.
	minRate = 512 << 10
	maxLag  = 5 * time.Second
)

var errTooSlow = errors.New("the node sends too slowly")

// HolderSource reads the blobs of one node's copy of a pulled image.
type HolderSource struct {
	runtime.ImageSource
	Key       string // of the copy
	AllowSlow bool   // there is no other source

	Busy atomic.Bool // the holder has rejected a request because it serves too many nodes
}

// ReadBlob opens a blob of the copy.
func (s *HolderSource) ReadBlob(ctx context.Context, from runtime.ImageHolder, digest string,
	offset int64) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	r := &pacedBody{ctx: ctx, cancel: cancel, allowance: maxLag, allowSlow: s.AllowSlow}
	_, err := r.timed(func() (_ int, err error) {
		r.body, err = s.ImageSource.ReadBlob(ctx, from, imageshare.BlobAlias(s.Key, digest), offset)
		return 0, err
	})
	if errors.Is(err, runtime.ErrHolderBusy) {
		s.Busy.Store(true)
	}
	if err != nil {
		cancel(nil)
		return nil, err
	}
	return r, nil
}

// pacedBody fails if its holder is too slow. The time between reads does not count, because the local disk uses it.
type pacedBody struct {
	body      io.ReadCloser
	ctx       context.Context
	cancel    context.CancelCauseFunc
	allowance time.Duration
	allowSlow bool
}

func (b *pacedBody) timed(read func() (int, error)) (int, error) {
	if b.allowSlow {
		return read()
	}

	start := time.Now()
	timer := time.AfterFunc(b.allowance, func() { b.cancel(errTooSlow) })
	defer timer.Stop()

	n, err := read()
	b.allowance = min(maxLag, b.allowance-time.Since(start)+time.Duration(n)*time.Second/minRate)
	if err != nil && b.ctx.Err() != nil {
		err = context.Cause(b.ctx)
	}
	return n, err
}

// Read reads from the body.
func (b *pacedBody) Read(p []byte) (int, error) {
	return b.timed(func() (int, error) { return b.body.Read(p) })
}

// Close closes the body and releases the request's context.
func (b *pacedBody) Close() error {
	defer b.cancel(nil)
	return b.body.Close()
}
