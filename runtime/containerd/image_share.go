package containerd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/client"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/semaphore"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

const (
	// maxClaimants is how many nodes in turn a node waits for. If they all fail, it contacts the registry itself.
	maxClaimants = 2
	// A node renews its claim while it receives minClaimProgress bytes per claimStall.
	claimStall       = 20 * time.Second
	minClaimProgress = 256 << 10
)

// peerPull is the part of a pull that involves other nodes.
type peerPull struct {
	d       *Driver
	s       *session
	p       *pullState
	cluster imageshare.Cluster
	use     imageshare.ImageUse
	waiting atomic.Bool // for a node of the site; that time is no stall of the download

	skipBase     atomic.Bool                         // fetchBase has run, or the leader does not respond
	delayed      atomic.Bool                         // fetchBase has used some of the pull's time
	claimedLayer atomic.Pointer[imageshare.ImageUse] // the layer that this node fetches for the site
}

// newPeerPull returns nil if the image can come only from its registry.
func (d *Driver) newPeerPull(s *session, p *pullState) *peerPull {
	cluster, ok := d.imageSource().(imageshare.Cluster)
	if !ok || imageshare.Name(p.ref) != p.ref {
		return nil
	}
	return &peerPull{d: d, s: s, p: p, cluster: cluster, use: imageshare.ImageUse{Name: p.ref, Tenant: p.user.Tenant}}
}

// fromSite fetches the image from a node of this site, and waits while one of them is fetching it. If it returns no
// image, this node must fetch the image for the site, preferably from the returned holders in other sites.
func (f *peerPull) fromSite(ctx context.Context) (_ client.Image, remote []imageshare.CopyHolder) {
	f.waiting.Store(true)
	defer f.waiting.Store(false)

	failed, claimants := map[string]bool{}, map[string]bool{}
	backoff := pause.Backoff{Initial: 100 * time.Millisecond, Max: time.Second}
	for {
		sources, err := f.cluster.Locate(ctx, f.use, imageshare.Acquire)
		if err != nil {
			f.d.log.Warn("cannot find the nodes that have an image, trying its registry", "error", err)
			f.skipBase.Store(true)
			return nil, nil
		}

		busy := false
		for _, h := range sources.Holders {
			if h.Remote || failed[h.NodeID] {
				continue
			}
			img, err := f.fromHolder(ctx, h, false)
			switch {
			case err == nil:
				return img, nil
			case errors.Is(err, runtime.ErrHolderBusy):
				busy = true
			default:
				failed[h.NodeID] = true
			}
		}

		if sources.Claimant != "" {
			claimants[sources.Claimant] = true
		}
		waits := sources.Claimant != "" && len(claimants) <= maxClaimants
		if waits { // a claim lasts only while its download progresses
			f.p.awaited.Add(1)
		}
		if !(busy || waits) || backoff.Wait(ctx) != nil {
			return nil, slices.DeleteFunc(sources.Holders, func(h imageshare.CopyHolder) bool { return !h.Remote })
		}
	}
}

// run fetches the image from other nodes, or else calls pull. Waiting for them does not use up the pull's timeout.
func (f *peerPull) run(ctx context.Context, timeout time.Duration, pull func() (client.Image, error)) (client.Image,
	error) {
	claimCtx, release := context.WithCancel(ctx)
	defer release()
	go f.holdClaim(claimCtx) // ends shortly after the pull, and must not delay the task

	ctx, stop := f.p.untilIdle(ctx, f.s, timeout)
	defer stop()
	img, remote := f.fromSite(ctx)
	if img == nil {
		img, _ = f.fromAny(ctx, remote, false) // lastResort reports the errors if the registry fails too
	}
	if img != nil {
		return img, nil
	}

	f.p.peers = f
	start := time.Now()
	img, err := pull()
	if err != nil && f.delayed.Load() && time.Since(start) >= timeout {
		return pull() // it resumes
	}
	return img, err
}

// holdClaim makes the other nodes of the site wait while the download progresses, until ctx is canceled. It ignores
// errors, because a claim expires, and losing one costs only another download.
func (f *peerPull) holdClaim(ctx context.Context) {
	var received int64
	for progressAt := time.Now(); pause.For(ctx, imageshare.ClaimTTL/4) == nil; {
		done, total := f.p.progress(ctx, f.s)
		unpacking := total > 0 && done == total
		received = min(received, done) // the download may have started over
		if f.waiting.Load() || unpacking || done >= received+minClaimProgress {
			received, progressAt = done, time.Now()
		}

		if time.Since(progressAt) < claimStall {
			f.updateClaims(ctx, imageshare.Acquire)
		}
	}

	if f.d.ctx.Err() == nil {
		f.updateClaims(f.d.ctx, imageshare.Release)
	}
}

func (f *peerPull) updateClaims(ctx context.Context, action imageshare.ClaimAction) {
	_, _ = f.cluster.Locate(ctx, f.use, action)
	if layer := f.claimedLayer.Load(); layer != nil {
		_, _ = f.cluster.Locate(ctx, *layer, action)
	}
}

// lastResort fetches the image from any node, however slow. It returns nil and no error if no node has the image.
func (f *peerPull) lastResort(ctx context.Context) (client.Image, error) {
	if f == nil || ctx.Err() != nil {
		return nil, nil
	}

	sources, err := f.cluster.Locate(ctx, f.use, "")
	if err != nil {
		return nil, err
	}
	if len(sources.Holders) == 0 && sources.Incomplete {
		return nil, errors.New("some have not reported their images to the new leader yet")
	}
	return f.fromAny(ctx, sources.Holders, true)
}

func (f *peerPull) fromAny(ctx context.Context, holders []imageshare.CopyHolder, allowSlow bool) (client.Image, error) {
	var errs []error
	for _, h := range holders {
		img, err := f.fromHolder(ctx, h, allowSlow)
		if err == nil {
			return img, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// fromHolder fetches and unpacks one node's copy. The registry has proven to that node, or to its source, that the
// tenant may use all of it.
func (f *peerPull) fromHolder(ctx context.Context, h imageshare.CopyHolder, allowSlow bool) (client.Image, error) {
	fetch, source := f.newFetch(h, allowSlow)
	dgst := fetch.Image.Digest

	root, err := rootOf(fetch.Image)
	if err == nil {
		err = f.download(ctx, fetch, root)
	}
	if err != nil && source.Busy.Load() {
		return nil, fmt.Errorf("%s: %w", h.Name, runtime.ErrHolderBusy)
	}
	if err != nil {
		f.d.log.Warn("cannot fetch an image from a node", "digest", dgst, "node", h.Name, "error", err)
		f.d.verifyDownload(ctx, f.s, &f.p.transfer)
		return nil, err
	}

	tenant := f.use.Tenant
	if slices.Contains(h.Copy.Tenants, everyTenant) {
		tenant = everyTenant
	}
	f.d.log.Info("image fetched from another node", "digest", dgst, "node", h.Name, "bytes", h.Copy.Size)
	return f.d.publish(ctx, f.s, f.use.Name, tenant, root)
}

func (f *peerPull) newFetch(h imageshare.CopyHolder, allowSlow bool) (*runtime.ImageFetch, *images.HolderSource) {
	_, dgst, _ := strings.Cut(f.use.Name, "@")
	source := &images.HolderSource{ImageSource: f.d.imageSource(), Key: h.Copy.Key, AllowSlow: allowSlow}
	fetch := &runtime.ImageFetch{Source: source, Image: &runtime.ClusterImage{ // without Stall, it makes one attempt
		Image: state.Image{Digest: dgst, MediaType: h.Copy.MediaType, RootSize: h.Copy.RootSize},
		From:  []runtime.ImageHolder{{NodeID: h.NodeID, Name: h.Name, Addr: h.Addr, Up: true}},
	}}
	fetch.Moved = f.p.receive
	return fetch, source
}

func (f *peerPull) download(ctx context.Context, fetch *runtime.ImageFetch, root ocispec.Descriptor) error {
	cs := f.s.ContentStore()
	markPulled, err := docker.AppendDistributionSourceLabel(cs, f.use.Name) // see wasPulled
	if err != nil {
		return err
	}
	fetchBlob := c8dimages.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		if err := images.CheckDescriptor(d); err != nil {
			return nil, err
		}
		return nil, f.d.fetchBlob(ctx, f.s, fetch, &f.p.transfer, d)
	})

	handler := c8dimages.Handlers(fetchBlob, markPulled, c8dimages.SetChildrenLabels(cs, images.PlatformChildren(cs)))
	if err := c8dimages.Dispatch(ctx, handler, semaphore.NewWeighted(parallelBlobs), root); err != nil {
		return err
	}
	img := client.NewImage(f.s.Client, c8dimages.Image{Name: f.use.Name, Target: root})
	return img.Unpack(ctx, f.s.snapshotter, f.s.durably())
}
