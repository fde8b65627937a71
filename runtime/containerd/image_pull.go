package containerd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	remoteserrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/containerd/internal/taskconfig"
)

// retryPolicy says how often and how soon a pull that failed is tried again.
type retryPolicy struct {
	attempts int
	first    time.Duration // doubles each time
	max      time.Duration
	longest  time.Duration // that a registry may ask us to wait (Retry-After)
}

// parallelLayers is how many layers of an image are fetched at once, as Docker does.
const parallelLayers = 3

func defaultRetry() retryPolicy {
	return retryPolicy{attempts: 8, first: 500 * time.Millisecond, max: 10 * time.Second, longest: time.Minute}
}

// pullLeases begins the names of this node's leases of downloads.
func (d *Driver) pullLeases() string { return "drover-pull-" + d.cfg.NodeID + "-" }

// pullShared fetches an image from its registry, once for all who ask with the same credentials meanwhile.
func (d *Driver) pullShared(ctx context.Context, s *session, named reference.Named,
	o taskconfig.Options) (client.Image, error) {
	ref := named.String()
	key := fmt.Sprintf("%s %x", ref, sha256.Sum256([]byte(o.Auth.Username+"\x00"+o.Auth.Password)))
	if !o.Auth.Empty() { // each tenant is granted a private image separately
		key += " " + o.ImageUser.Tenant
	}
	return d.share(ctx, key, func(ctx context.Context) (client.Image, error) {
		limit := cmp.Or(o.PullTimeout, d.cfg.Pulls.timeout())
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		p := newPullState(ref, reference.Domain(named), o, d.cfg.Pulls.stallTimeout())
		p.lease = d.pullLeases() + fmt.Sprintf("%x", sha256.Sum256([]byte(p.ref)))
		defer d.pulls.begin(&p.transfer, p.ref)()
		p.Delivery = d.unfinished.Take(key)
		img, err := d.pull(ctx, s, p)
		if err != nil && !errors.Is(err, runtime.ErrNotRetryable) {
			d.unfinished.Put(key, p.Delivery)
		}
		if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return nil, fmt.Errorf("pull image %s: not finished after %s (config.image_pull_timeout): %w", ref, limit,
				err)
		}
		return img, err
	})
}

// pull fetches an image under a lease of its own: what has come stays between attempts, and for the next start of the
// task when this one gives up. Without it containerd's garbage collector may take it in between.
func (d *Driver) pull(ctx context.Context, s *session, p *pullState) (client.Image, error) {
	_, err := s.LeasesService().Create(ctx, leases.WithID(p.lease), leases.WithExpiration(images.LeaseFor))
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return nil, daemonerr.Wrap(err, "pull image %s", p.ref)
	}
	img, err := d.attempts(leases.WithLease(ctx, p.lease), s, p)
	if err == nil || errors.Is(err, runtime.ErrNotRetryable) {
		clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		if failed := s.LeasesService().Delete(clean, leases.Lease{ID: p.lease}); failed != nil &&
			!errdefs.IsNotFound(failed) {
			d.log.Warn("cannot release the lease of a download; containerd will within a day", "lease", p.lease,
				"error", failed)
		}
	}
	return img, err
}

// attempts tries until it works, the error is one that time does not heal, or the attempts are used up. containerd
// itself tries a request twice and then fails the whole pull.
func (d *Driver) attempts(ctx context.Context, s *session, p *pullState) (client.Image, error) {
	backoff := pause.Backoff{Initial: d.retry.first, Max: d.retry.max}
	var before int64
	for attempt := 1; ; attempt++ {
		img, err := d.pullVerified(ctx, s, p)
		if err == nil {
			return img, nil
		}
		// What is half done goes on where it ended, unless that is what is wrong: containerd appends to a corrupted
		// download, and some registries cannot go on in the middle.
		done, _ := p.progress(ctx, s)
		startOver := damaged(err) || done <= before
		if startOver {
			p.abort(context.WithoutCancel(ctx), s)
		}
		p.failed(startOver)
		before = done
		if cause := permanent(err, p.auth); cause != "" {
			return nil, fmt.Errorf("pull image %s: %s: %w: %w", p.ref, cause, runtime.ErrNotRetryable, err)
		}
		if attempt >= d.retry.attempts || ctx.Err() != nil {
			return nil, explainPull(err, p.ref, attempt)
		}
		rest := max(backoff.Next(), min(p.takeRetryAfter(), d.retry.longest))
		d.log.Warn("cannot pull image, trying again", "image", p.ref, "attempt", attempt, "wait", rest, "error", err)
		if err := pause.For(ctx, rest); err != nil {
			return nil, explainPull(err, p.ref, attempt)
		}
	}
}

// damaged reports whether the bytes that arrived were not those of the digest.
func damaged(err error) bool {
	return errdefs.IsFailedPrecondition(err) || strings.Contains(err.Error(), "unexpected commit digest")
}

// explainPull leaves ErrUnavailable to the daemon: a registry that does not answer is not the driver's failure.
func explainPull(err error, ref string, attempts int) error {
	return fmt.Errorf("pull image %s: tried %d times: %w", ref, attempts, err)
}

// noRegistry is for those whose image is on their own node only.
const noRegistry = "; `drover image import` brings images that are in no registry"

// permanent names the cause of an error that another attempt would meet again, or "".
func permanent(err error, auth taskconfig.Credentials) string {
	var status remoteserrors.ErrUnexpectedStatus
	code := 0
	if errors.As(err, &status) {
		code = status.StatusCode
	}
	text := err.Error()
	refused := code == http.StatusUnauthorized || code == http.StatusForbidden ||
		errors.Is(err, docker.ErrInvalidAuthorization) ||
		strings.Contains(text, "401 Unauthorized") || strings.Contains(text, "403 Forbidden") ||
		strings.Contains(text, "no basic auth credentials")
	var login *loginError
	switch {
	case errors.As(err, &login):
		return login.Error()
	case refused && auth.Username == "":
		return "the registry wants a login (config.auth, or the node's), or does not have it" + noRegistry
	case refused:
		return "the registry refused the login of config.auth"
	case strings.Contains(text, "no match for platform"):
		return "it is not made for " + platforms.DefaultString()
	case errdefs.IsNotFound(err):
		return "the registry does not have it" + noRegistry
	case errdefs.IsInvalidArgument(err):
		return "the name is not valid"
	}
	return ""
}

// pullState is one download: what it needs, what it has touched, and what the registry asked for.
type pullState struct {
	ref      string
	registry string // the image's
	auth     taskconfig.Credentials
	softFail bool
	stall    time.Duration
	user     runtime.ImageUser

	*images.Delivery
	transfer

	mu         sync.Mutex
	retryAfter time.Duration
	mirrors    map[string]bool // hosts of mirrors that gave something during this attempt
	shaky      map[string]bool // hosts of mirrors that an attempt failed with: they are asked last
}

func newPullState(ref, registry string, o taskconfig.Options, stall time.Duration) *pullState {
	return &pullState{ref: ref, registry: registry, auth: o.Auth, softFail: o.AuthSoftFail, stall: stall,
		user: o.ImageUser, Delivery: &images.Delivery{}}
}

// handle is told of each part before it is fetched.
func (p *pullState) handle(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	p.note(desc, remotes.MakeRefKey(ctx, desc))
	return nil, nil
}

// abort throws away what is half done.
func (p *pullState) abort(ctx context.Context, s *session) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for _, ref := range p.refs() {
		// Most are complete and have nothing left over, and an error here shows again at the next attempt.
		_ = s.ContentStore().Abort(ctx, ref)
	}
}

func (p *pullState) takeRetryAfter() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := p.retryAfter
	p.retryAfter = 0
	return d
}

func (p *pullState) noteRetryAfter(resp *http.Response) {
	if resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode != http.StatusServiceUnavailable {
		return
	}
	wait := retryAfter(resp.Header.Get("Retry-After"))
	p.mu.Lock()
	p.retryAfter = max(p.retryAfter, wait)
	p.mu.Unlock()
}

// retryAfter reads what a registry says of when to come back: seconds, or a date. 0 means nothing that makes sense.
func retryAfter(text string) time.Duration {
	const longest = 24 * time.Hour
	wait := time.Duration(0)
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		wait = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(text); err == nil {
		wait = time.Until(at)
	}
	if wait < 0 || wait > longest {
		return 0
	}
	return wait
}

// served notes that a mirror answered.
func (p *pullState) served(mirror string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mirrors == nil {
		p.mirrors = map[string]bool{}
	}
	p.mirrors[mirror] = true
}

// failed ends an attempt. When it got nowhere, the mirrors that took part in it come after the registry from now on:
// one that hangs, or gives wrong bytes, would do so again.
func (p *pullState) failed(nowhere bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if nowhere {
		p.shaky = p.mirrors
	}
	p.mirrors = nil
}

func (p *pullState) isShaky(mirror string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.shaky[mirror]
}

// errStalled says that a body gave nothing for too long.
var errStalled = errors.New("the download stalled")

// watchedTransport gives up on bodies that stall, listens to what registries ask for, and keeps logins from other
// hosts.
type watchedTransport struct {
	next   http.RoundTripper
	pull   *pullState
	mirror string // its host, when it is for one
}

// RoundTrip sends one request.
func (t *watchedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	req = req.WithContext(ctx)
	if carriesLogin(req) {
		req.Header = req.Header.Clone()
		req.Header.Del("Authorization")
	}
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	t.pull.noteRetryAfter(resp)
	if t.mirror != "" && resp.StatusCode < http.StatusMultipleChoices {
		t.pull.served(t.mirror)
	}
	resp.Body = &watchedBody{ReadCloser: resp.Body, ctx: ctx, stall: t.pull.stall, cancel: cancel}
	return resp, nil
}

// carriesLogin reports whether a redirected request takes the login of the first host to another one. net/http keeps
// the header for subdomains and for other ports, where other programs may listen.
func carriesLogin(req *http.Request) bool {
	first := req
	for first.Response != nil {
		first = first.Response.Request
	}
	login := req.Header.Get("Authorization")
	away := first.URL.Host != req.URL.Host || first.URL.Scheme == "https" && req.URL.Scheme != "https"
	return away && login != "" && login == first.Header.Get("Authorization")
}

// watchedBody ends when no byte has come for a while.
type watchedBody struct {
	io.ReadCloser
	ctx    context.Context
	stall  time.Duration
	cancel context.CancelCauseFunc
}

// Read reads what has come.
func (b *watchedBody) Read(p []byte) (int, error) {
	timer := time.AfterFunc(b.stall, func() { b.cancel(errStalled) })
	defer timer.Stop()
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF && errors.Is(context.Cause(b.ctx), errStalled) {
		return n, fmt.Errorf("%w: no data for %s", errStalled, b.stall)
	}
	return n, err
}

// Close ends the request.
func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
