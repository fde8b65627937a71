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

	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/internal/network/netguard"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/task/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/daemonerr"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// retryPolicy controls the retries of a failed pull.
type retryPolicy struct {
	attempts      int
	initial       time.Duration // doubles after each attempt
	max           time.Duration
	maxRetryAfter time.Duration // the longest Retry-After that is honored
}

// parallelLayers is the number of layers of an image that are fetched concurrently, as in Docker.
const parallelLayers = 3

func defaultRetry() retryPolicy {
	return retryPolicy{attempts: 8, initial: 500 * time.Millisecond, max: 10 * time.Second, maxRetryAfter: time.Minute}
}

// pullLeasePrefix returns the prefix of this node's pull leases.
func (d *Driver) pullLeasePrefix() string { return "drover-pull-" + d.cfg.NodeID + "-" }

// pullOwner returns the tenant whose credentials, timeout or restrictions apply to a pull, or "" if the pull is the
// same for every tenant.
func pullOwner(ctx context.Context, o taskconfig.Options) string {
	if !o.Auth.Empty() || o.PullTimeout != 0 || netguard.FromContext(ctx) != nil {
		return o.ImageUser.Tenant
	}
	return ""
}

// pullShared pulls an image. Concurrent callers with the same owner and credentials share the work.
func (d *Driver) pullShared(ctx context.Context, s *session, named reference.Named,
	o taskconfig.Options) (client.Image, error) {
	ref, owner := named.String(), pullOwner(ctx, o)
	key := fmt.Sprintf("%s %x", ownedName(ref, owner), sha256.Sum256([]byte(o.Auth.Username+"\x00"+o.Auth.Password)))
	if netguard.FromContext(ctx) != nil { // its restrictions must not fail the pulls of others
		key += " confined"
	}
	leaseOwner := owner
	if imageshare.Name(ref) != "" { // other nodes may give this tenant an image that another one must not get
		key += " for " + o.ImageUser.Tenant
		leaseOwner = o.ImageUser.Tenant
	}
	defer d.pulls.await(key)()

	return d.fetchShared(ctx, key, func(ctx context.Context) (client.Image, error) {
		limit := cmp.Or(o.PullTimeout, d.cfg.Pulls.timeout())
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() { // ends with the pull
			d.pulls.waitAbandoned(ctx, key, d.cfg.Pulls.timeout())
			cancel()
		}()

		p := newPullState(ref, reference.Domain(named), o, d.cfg.Pulls.stallTimeout())
		p.lease = d.pullLeasePrefix() + fmt.Sprintf("%x", sha256.Sum256([]byte(ownedName(ref, leaseOwner))))
		p.owner = owner
		defer d.pulls.add(&p.transfer, ref, ownedName(ref, owner))()
		p.Delivery = d.unfinished.Take(key)
		defer d.overlaps.add(p)()

		img, err := d.withPullLease(ctx, s, p, func(ctx context.Context) (client.Image, error) {
			pull := func() (client.Image, error) { return d.pull(ctx, s, p, limit) }
			if peers := d.newPeerPull(s, p); peers != nil {
				return peers.run(ctx, limit, pull)
			}
			return pull()
		})
		if err != nil && !errors.Is(err, runtime.ErrNotRetryable) {
			d.unfinished.Put(key, p.Delivery)
		}
		return img, err
	})
}

// pull pulls an image from its registry within a time limit.
func (d *Driver) pull(ctx context.Context, s *session, p *pullState, limit time.Duration) (client.Image, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	img, err := d.pullWithRetries(ctx, s, p)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, fmt.Errorf("pull image %s: timed out after %s (config.image_pull_timeout): %w", p.ref, limit, err)
	}
	return img, err
}

// withPullLease calls pull under a lease, which protects the downloaded blobs from garbage collection between attempts
// and until the task's next start.
func (d *Driver) withPullLease(ctx context.Context, s *session, p *pullState,
	pull func(context.Context) (client.Image, error)) (client.Image, error) {
	_, err := s.LeasesService().Create(ctx, leases.WithID(p.lease), leases.WithExpiration(leaseTTL))
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return nil, daemonerr.Wrap(err, "pull image %s", p.ref)
	}
	img, err := pull(leases.WithLease(ctx, p.lease))
	if err == nil || errors.Is(err, runtime.ErrNotRetryable) {
		cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		if releaseErr := s.LeasesService().Delete(cleanupCtx, leases.Lease{ID: p.lease}); releaseErr != nil &&
			!errdefs.IsNotFound(releaseErr) {
			d.log.Warn("cannot release the lease of a download; it expires within a day", "lease", p.lease,
				"error", releaseErr)
		}
	}
	return img, err
}

// pullWithRetries pulls until it succeeds, the error is permanent, or no attempts remain. containerd itself tries a
// request only twice before it fails the whole pull.
func (d *Driver) pullWithRetries(ctx context.Context, s *session, p *pullState) (client.Image, error) {
	backoff := pause.Backoff{Initial: d.retry.initial, Max: d.retry.max}
	var prevDone int64
	for attempt := 1; ; attempt++ {
		img, err := d.pullVerified(ctx, s, p)
		if err == nil {
			return img, nil
		}
		// Partial downloads are resumed unless they may be the problem: containerd appends to a corrupted download, and
		// some registries do not support resuming.
		done, _ := p.progress(ctx, s)
		startOver := isCorrupt(err) || done <= prevDone
		if startOver {
			p.abort(context.WithoutCancel(ctx), s)
		}
		p.endAttempt(startOver)
		prevDone = done
		d.verifyDownload(ctx, s, &p.transfer)

		img, peerErr := p.peers.lastResort(ctx)
		if img != nil {
			return img, nil
		}
		if peerErr != nil { // the registry's refusal is not final while a node may have the image
			err = fmt.Errorf("%w; from other nodes: %v", err, peerErr)
		} else if cause := p.permanentCause(err); cause != "" {
			return nil, fmt.Errorf("pull image %s: %s: %w: %w", p.ref, cause, runtime.ErrNotRetryable, err)
		}
		if attempt >= d.retry.attempts || ctx.Err() != nil {
			return nil, pullError(err, p.ref, attempt)
		}
		p.lastError.Store(&err)
		delay := max(backoff.Next(), min(p.takeRetryAfter(), d.retry.maxRetryAfter))
		// No condition: the overview reports the allocation that waits for the image.
		d.log.Warn("cannot pull image, retrying", "image", p.ref, "attempt", attempt, "wait", delay, "error", err)
		if err := pause.For(ctx, delay); err != nil {
			return nil, pullError(err, p.ref, attempt)
		}
	}
}

// isCorrupt reports whether the downloaded bytes did not match their digest.
func isCorrupt(err error) bool {
	return errdefs.IsFailedPrecondition(err) || strings.Contains(err.Error(), "unexpected commit digest")
}

// pullError wraps the final error of a pull. It does not add ErrUnavailable, which is reserved for the daemon: an
// unreachable registry is not a driver failure.
func pullError(err error, ref string, attempts int) error {
	return fmt.Errorf("pull image %s: failed after %d attempts: %w", ref, attempts, err)
}

// importHint is for users whose image exists only on their own machine.
const importHint = "; use `drover image import` for images that are not in a registry"

// isRefusal reports whether a host has denied access. The strings it matches are containerd's.
func isRefusal(err error) bool {
	var status remoteserrors.ErrUnexpectedStatus
	code := 0
	if errors.As(err, &status) {
		code = status.StatusCode
	}
	text := err.Error()
	return code == http.StatusUnauthorized || code == http.StatusForbidden ||
		errors.Is(err, docker.ErrInvalidAuthorization) ||
		strings.Contains(text, "401 Unauthorized") || strings.Contains(text, "403 Forbidden") ||
		strings.Contains(text, "no basic auth credentials")
}

func isWrongPlatform(err error) bool { return strings.Contains(err.Error(), "no match for platform") }

// permanentCause is like the function, but a refused or missing blob of an image that exists is worth a retry: the
// response may be that of a mirror or a blob store.
func (p *pullState) permanentCause(err error) string {
	missing := errdefs.IsNotFound(err) && !isWrongPlatform(err)
	if p.resolved && (missing || isRefusal(err)) {
		return ""
	}
	return permanentCause(err, p.auth)
}

// permanentCause describes the cause of an error that a retry would not fix, or returns "".
func permanentCause(err error, auth taskconfig.Credentials) string {
	refused := isRefusal(err)
	var login *loginError
	switch {
	case errors.As(err, &login):
		return login.Error()
	case errors.Is(err, errFalseDiffID):
		return "the image is invalid; build and push it again"
	case errors.Is(err, netguard.ErrInternal):
		return "the job's namespace may not use this address; an operator can allow its host with a registry block " +
			"in the agent's configuration"
	case errors.Is(err, netguard.ErrNodeLocal):
		return "an operator can allow that host with a registry block in the agent's configuration"
	case refused && auth.Username == "":
		return "the image does not exist, or the registry requires credentials " +
			"(`drover registry login`, config.auth or the node's)" + importHint
	case refused:
		return "the registry rejected the credentials in config.auth or the namespace's login"
	case isWrongPlatform(err):
		return "wrong architecture: the image is not built for " + platforms.DefaultString() +
			"; build it with --platform " + platforms.DefaultString()
	case errdefs.IsNotFound(err):
		return "the image does not exist in the registry" + importHint
	case errdefs.IsInvalidArgument(err):
		return "the image name is invalid"
	}
	return ""
}

// pullState is the state of one pull across its attempts.
type pullState struct {
	ref      string
	registry string // the image's registry
	owner    string // see pullOwner
	auth     taskconfig.Credentials
	softFail bool
	stall    time.Duration
	user     runtime.ImageUser
	peers    *peerPull // nil if the image can come only from the registry
	resolved bool      // this attempt has found the manifest

	*images.Delivery
	transfer

	mu         sync.Mutex
	retryAfter time.Duration
	mirrors    map[string]bool // hosts of mirrors that responded during this attempt
	unreliable map[string]bool // hosts of mirrors that took part in a failed attempt; they are tried last
}

func newPullState(ref, registry string, o taskconfig.Options, stall time.Duration) *pullState {
	return &pullState{ref: ref, registry: registry, auth: o.Auth, softFail: o.AuthSoftFail, stall: stall,
		user: runtime.ImageUser(o.ImageUser), Delivery: &images.Delivery{}}
}

// withIngestRef returns the context for downloading a blob. containerd locks a download by its ref, by default the
// digest alone, so a slow registry could block all other pulls of a common layer.
func (p *pullState) withIngestRef(ctx context.Context, desc ocispec.Descriptor) context.Context {
	scope := sha256.Sum256([]byte(ownedName(p.registry, p.owner)))
	return remotes.WithMediaTypeKeyPrefix(ctx, desc.MediaType, fmt.Sprintf("drover-pull-%x", scope[:16]))
}

// handle records each blob before it is fetched.
func (p *pullState) handle(ctx context.Context, desc ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	p.addBlob(desc, remotes.MakeRefKey(ctx, desc))
	return nil, nil
}

// abort discards the partial downloads.
func (p *pullState) abort(ctx context.Context, s *session) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for _, ref := range p.refs() {
		// Most refs are already committed, and a real error recurs in the next attempt.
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

func (p *pullState) recordRetryAfter(resp *http.Response) {
	if resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode != http.StatusServiceUnavailable {
		return
	}
	wait := retryAfter(resp.Header.Get("Retry-After"))
	p.mu.Lock()
	p.retryAfter = max(p.retryAfter, wait)
	p.mu.Unlock()
}

// retryAfter parses a Retry-After header, which holds seconds or a date. It returns 0 if the value is invalid or
// implausible.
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

// recordMirror records that a mirror responded successfully.
func (p *pullState) recordMirror(mirror string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mirrors == nil {
		p.mirrors = map[string]bool{}
	}
	p.mirrors[mirror] = true
}

// endAttempt finishes a failed attempt. If it made no progress, the mirrors that it used are tried after the registry
// from now on, because a mirror that hangs or serves corrupt data would do so again.
func (p *pullState) endAttempt(noProgress bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if noProgress {
		p.unreliable = p.mirrors
	}
	p.mirrors = nil
}

func (p *pullState) isUnreliable(mirror string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unreliable[mirror]
}

// errStalled means that a response body delivered no data for too long.
var errStalled = errors.New("the download stalled")

// pullTransport cancels stalled responses, records Retry-After headers, and keeps credentials from reaching other
// hosts.
type pullTransport struct {
	next   http.RoundTripper
	pull   *pullState
	mirror string // the mirror's host, or "" for the registry
}

// RoundTrip sends one request.
func (t *pullTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(req.Context())
	req = req.WithContext(ctx)
	if leaksCredentials(req) {
		req.Header = req.Header.Clone()
		req.Header.Del("Authorization")
	}
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	t.pull.recordRetryAfter(resp)
	if t.mirror != "" && resp.StatusCode < http.StatusMultipleChoices {
		t.pull.recordMirror(t.mirror)
	}
	resp.Body = &stallBody{ReadCloser: resp.Body, ctx: ctx, pull: t.pull, cancel: cancel}
	return resp, nil
}

// leaksCredentials reports whether a redirected request would send the first host's credentials to another one.
// net/http keeps the header for subdomains and for other ports, where other programs may be listening.
func leaksCredentials(req *http.Request) bool {
	first := req
	for first.Response != nil {
		first = first.Response.Request
	}
	login := req.Header.Get("Authorization")
	otherOrigin := first.URL.Host != req.URL.Host || first.URL.Scheme == "https" && req.URL.Scheme != "https"
	return otherOrigin && login != "" && login == first.Header.Get("Authorization")
}

// stallBody is a response body that fails if no data arrives for a while.
type stallBody struct {
	io.ReadCloser
	ctx    context.Context
	pull   *pullState
	cancel context.CancelCauseFunc
}

// Read reads from the body, and cancels the request if it stalls.
func (b *stallBody) Read(p []byte) (int, error) {
	timer := time.AfterFunc(b.pull.stall, func() { b.cancel(errStalled) })
	defer timer.Stop()
	n, err := b.ReadCloser.Read(p)
	b.pull.received.Add(int64(n))
	if err != nil && err != io.EOF && errors.Is(context.Cause(b.ctx), errStalled) {
		return n, fmt.Errorf("%w: no data for %s", errStalled, b.pull.stall)
	}
	return n, err
}

// Close closes the body and releases the request's context.
func (b *stallBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
