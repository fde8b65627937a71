package containerd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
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

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/runtime/netguard"
)

// retryPolicy controls the retries of a failed pull.
type retryPolicy struct {
	attempts      int           // in a row that get no further
	initial       time.Duration // doubles after each attempt
	max           time.Duration
	maxRetryAfter time.Duration // the longest pause for a Retry-After; rateLimits enforces the rest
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
	if imageshare.Name(ref) != "" { // other nodes may give this tenant an image that another one must not get
		key += " for " + o.ImageUser.Tenant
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
		p.lease = d.pullLeasePrefix() + fmt.Sprintf("%x", sha256.Sum256([]byte(key))) // no other pull may release it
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

// pull pulls an image from its registry, unless it receives no data for as long as limit.
func (d *Driver) pull(ctx context.Context, s *session, p *pullState, limit time.Duration) (client.Image, error) {
	ctx, stop := p.untilIdle(ctx, s, limit)
	defer stop()

	img, err := d.pullWithRetries(ctx, s, p)
	if err != nil && errors.Is(context.Cause(ctx), errIdle) {
		return nil, fmt.Errorf("pull image %s: timed out after %s (config.image_pull_timeout) without data: %w", p.ref,
			limit, err)
	}
	return img, err
}

// withPullLease calls pull under a lease, which protects the downloaded blobs from garbage collection between attempts
// and until the task's next start.
func (d *Driver) withPullLease(ctx context.Context, s *session, p *pullState,
	pull func(context.Context) (client.Image, error)) (client.Image, error) {
	_, err := s.LeasesService().Create(ctx, leases.WithID(p.lease), leases.WithExpiration(leaseTTL))
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return nil, images.WrapDaemonError(err, "pull image %s", p.ref)
	}
	img, err := pull(leases.WithLease(ctx, p.lease))
	if err == nil || errors.Is(err, runtime.ErrNotRetryable) {
		cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		if releaseErr := s.LeasesService().Delete(cleanupCtx, leases.Lease{ID: p.lease}); releaseErr != nil &&
			!errdefs.IsNotFound(releaseErr) {
			d.log.Warn("cannot release the lease of a download; it expires within a day", "image", p.ref,
				"error", releaseErr)
		}
	}
	return img, err
}

// pullWithRetries pulls until it succeeds, the error is permanent, or too many attempts in a row have got no further.
// containerd itself tries a request only twice before it fails the whole pull.
func (d *Driver) pullWithRetries(ctx context.Context, s *session, p *pullState) (client.Image, error) {
	backoff := pause.Backoff{Initial: d.retry.initial, Max: d.retry.max}
	for attempt, failures := 1, 1; ; attempt, failures = attempt+1, failures+1 {
		img, err := d.pullVerified(ctx, s, p)
		if err == nil {
			return img, nil
		}
		if p.keepPartial(ctx, s, err) {
			failures = 1
			backoff.Reset()
		}
		d.verifyDownload(ctx, s, &p.transfer)
		err = p.withRemedy(p.explain(err))

		img, peerErr := p.peers.lastResort(ctx)
		if img != nil {
			return img, nil
		}
		if peerErr != nil { // the registry's refusal is not final while a node may have the image
			err = fmt.Errorf("%w; from other nodes: %v", err, peerErr)
		} else if cause := p.permanentCause(err); cause != "" {
			return nil, fmt.Errorf("pull image %s: %s: %w: %w", p.ref, cause, runtime.ErrNotRetryable, err)
		}

		// A login that is locked out stays so for long, and the caller may succeed without it.
		wait := p.takeRetryAfter()
		lockedOut := p.isLoginLimited(err) && wait > d.retry.max
		if failures >= d.retry.attempts || lockedOut || ctx.Err() != nil {
			return nil, pullError(err, p.ref, attempt)
		}

		p.lastError.Store(&err)
		delay := max(backoff.Next(), min(wait, d.retry.maxRetryAfter))
		// No condition: the overview reports the allocation that waits for the image.
		d.log.Warn("cannot pull image, retrying", "image", p.ref, "attempt", attempt, "wait", delay, "error", err)
		if pause.For(ctx, delay) != nil {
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
	furthest int64     // the most bytes that an attempt has left stored

	*images.Delivery
	transfer

	rangeRefused atomic.Bool                // a host has rejected a range during this attempt
	refusal      atomic.Pointer[refusal]    // the registry's latest during this attempt
	loginFailure atomic.Pointer[loginError] // why this attempt lacks the node's credentials
	resumed      sync.Map                   // set of digests, see resumedBody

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

func (p *pullState) takeRetryAfter() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := p.retryAfter
	p.retryAfter = 0
	return d
}

func (p *pullState) recordRetryAfter(wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retryAfter = max(p.retryAfter, wait)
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
	if noProgress && len(p.mirrors) > 0 {
		p.unreliable = p.mirrors
	}
	p.mirrors = nil
}

func (p *pullState) isUnreliable(mirror string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unreliable[mirror]
}
