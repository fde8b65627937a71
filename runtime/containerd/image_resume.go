package containerd

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/remotes"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// errIdle is the cause of a context from untilIdle.
var errIdle = errors.New("no data has arrived")

// untilIdle returns a context that is canceled once the transfer has received nothing for as long as limit.
func (p *pullState) untilIdle(ctx context.Context, s *session, limit time.Duration) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() { // ends with ctx
		var furthest int64
		waitIdle(ctx, limit, func() int64 {
			done, _ := p.progress(ctx, s) // another pull may be downloading a common layer
			furthest = max(furthest, done)
			return furthest + p.received.Load()
		})
		cancel(errIdle)
	}()
	return ctx, func() { cancel(nil) }
}

// waitIdle returns when ctx is done, or a counter that starts at 0 has stood still for as long as limit.
func waitIdle(ctx context.Context, limit time.Duration, counter func() int64) {
	const samples = 10
	var last int64
	for idle := 0; idle < samples && pause.For(ctx, limit/samples) == nil; {
		if n := counter(); n != last {
			last, idle = n, 0
		} else {
			idle++
		}
	}
}

// keepPartial ends a failed attempt, and reports whether it has got further than all earlier ones. It keeps the partial
// downloads unless they are the problem: containerd appends to a corrupt one, and some registries reject ranges.
func (p *pullState) keepPartial(ctx context.Context, s *session, err error) (advanced bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()

	startOver := p.rangeRefused.Swap(false) || isCorrupt(err)
	for _, ref := range p.refs() {
		if st, err := s.ContentStore().Status(ctx, ref); err == nil && (startOver || st.Offset == 0) {
			_ = s.ContentStore().Abort(ctx, ref) // a real error recurs in the next attempt
		}
	}

	done, _ := p.progress(ctx, s)
	advanced, p.furthest = done > p.furthest, max(done, p.furthest)
	p.endAttempt(startOver || !advanced)
	return advanced
}

// holdsRecentDownload reports whether a lease protects a partial download that is not stale, however old the lease is.
func holdsRecentDownload(ctx context.Context, s *session, l leases.Lease, all []content.Status, now time.Time) bool {
	held, _ := s.LeasesService().ListResources(ctx, l) // on failure, the download starts over
	return slices.ContainsFunc(all, func(st content.Status) bool {
		return now.Sub(st.UpdatedAt) < images.StaleAfter &&
			slices.Contains(held, leases.Resource{ID: st.Ref, Type: "ingests"})
	})
}

// An images.Delivery ends with the agent's process. The rest of this file proves what an earlier process has received,
// which pullVerifier would otherwise download again.

// resumeFetcher returns bodies of type resumedBody.
type resumeFetcher struct {
	next remotes.Fetcher
	pull *pullState
}

// Fetch opens a blob.
func (f resumeFetcher) Fetch(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
	body, err := f.next.Fetch(ctx, desc)
	if seeker, ok := body.(io.ReadSeekCloser); ok && err == nil {
		return &resumedBody{ReadSeekCloser: seeker, pull: f.pull, desc: desc}, nil
	}
	return body, err
}

// resumedBody records in pullState.resumed that the registry has sent the rest of a partial download. Its start came
// from the same registry to the same owner (see withIngestRef), so the blob is delivered if it matches its digest.
type resumedBody struct {
	io.ReadSeekCloser
	pull          *pullState
	desc          ocispec.Descriptor
	start, offset int64
}

// Seek resumes a download.
func (b *resumedBody) Seek(offset int64, whence int) (at int64, err error) {
	at, err = b.ReadSeekCloser.Seek(offset, whence)
	b.start, b.offset = at, at
	return at, err
}

// Read reads from the body.
func (b *resumedBody) Read(p []byte) (int, error) {
	n, err := b.ReadSeekCloser.Read(p)
	if b.offset += int64(n); n > 0 && b.start > 0 && b.offset == b.desc.Size {
		b.pull.resumed.Store(b.desc.Digest, true)
	}
	return n, err
}

// download calls the handler that fetches a blob, compares it with its digest and stores it.
func (v *pullVerifier) download(ctx context.Context, next c8dimages.Handler,
	desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	children, err := next.Handle(ctx, desc)
	if _, resumed := v.p.resumed.LoadAndDelete(desc.Digest); resumed && err == nil {
		v.p.Add(desc.Digest)
	}
	return children, err
}

// deliveredLabel returns the label of the layers that a registry has sent in full for a recipient.
func deliveredLabel(recipient string) string {
	return fmt.Sprintf("drover.delivered.%x", sha256.Sum256([]byte(recipient)))
}

// markDelivered labels a stored layer that has been delivered.
func (v *pullVerifier) markDelivered(ctx context.Context, desc ocispec.Descriptor) {
	if !c8dimages.IsLayerType(desc.MediaType) || !v.p.Has(desc.Digest) {
		return
	}

	label := deliveredLabel(v.p.recipient())
	info := content.Info{Digest: desc.Digest, Labels: map[string]string{label: "true"}}
	_, _ = v.s.ContentStore().Update(ctx, info, "labels."+label) // on failure, it may be downloaded again
}
