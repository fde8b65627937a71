package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	apiserver "github.com/drover-io/drover/api/server"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const (
	// minLevel is the feature level that the cluster requires to store images.
	minLevel = 2
	// failureCooldown is how long to wait before retrying an image that could not be fetched or announced.
	failureCooldown = time.Minute
	// maxFetches limits concurrent background fetches. Fetches that tasks are waiting for do not count.
	maxFetches = 2
)

var (
	_ apiserver.Images    = (*images)(nil)
	_ runtime.ImageSource = (*images)(nil)
)

// Manager manages a node's share of the cluster's images. It imports archives, reports local images to the servers,
// fetches and deletes images as they instruct, and lets the driver read images from other nodes.
type images struct {
	cfg     Config
	agent   Agent
	peers   *peers.Peers
	client  *Client
	log     hclog.Logger
	store   runtime.ImageStore
	changed chan struct{} // signals that the set of local images has changed

	mu sync.Mutex
	// busy maps a digest to the time until which the servers should not order it again. The time is zero while the
	// image is being fetched.
	busy  map[string]time.Time
	index uint64 // index of the newest state applied

	imports int // number of imports in progress
}

// openImages returns a manager for the driver that stores images, or nil if there is no such driver.
func openImages(c *Client) *images {
	for _, d := range c.drivers {
		if store, ok := d.(runtime.ImageStore); ok {
			k := &images{
				cfg: c.cfg, agent: c.agent, peers: c.peers, client: c, log: c.cfg.Logger.Named("images"), store: store,
				changed: make(chan struct{}, 1), busy: map[string]time.Time{},
			}
			store.UseImages(k)
			return k
		}
	}
	return nil
}

// Run reconciles the local images with the cluster's state until ctx is canceled.
func (k *images) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		var fetches errgroup.Group
		fetches.SetLimit(maxFetches)
		defer func() { _ = fetches.Wait() }() // fetches stop with ctx and log their own errors
		wait := retryMin
		for ctx.Err() == nil {
			err := k.reconcile(ctx, &fetches)
			if err == nil {
				wait = retryMin
				continue
			}
			k.log.Debug("image poll failed", "error", err, "retry_in", wait)
			if pause.For(ctx, wait) != nil {
				break
			}
			wait = min(2*wait, 10*retryMax)
		}
		return ctx.Err()
	})
	return g.Wait()
}

// reconcile polls the servers once and carries out their instructions.
func (k *images) reconcile(ctx context.Context, fetches *errgroup.Group) error {
	held, err := k.store.HeldImages(ctx)
	if err != nil {
		return err
	}
	resp, err := k.poll(ctx, held)
	if err != nil || resp == nil {
		return err
	}
	k.log.Debug("received image instructions", "held", len(held), "report", resp.Report, "announce", len(resp.Announce),
		"drop",
		len(resp.Drop), "fetch", len(resp.Fetch))
	for _, dgst := range resp.Drop {
		k.log.Info("image was removed from the cluster", "digest", dgst)
		if err := k.store.DropImage(ctx, dgst); err != nil {
			return err
		}
	}
	if err := k.reannounce(ctx, held, resp.Announce); err != nil {
		return err
	}
	for _, order := range resp.Fetch {
		k.markBusy(order.Image.Digest)
		started := fetches.TryGo(func() error { k.fetch(ctx, order); return nil })
		if !started {
			k.markDone(order.Image.Digest, retryMax)
		}
	}
	if resp.Report && len(resp.Drop) == 0 {
		return k.report(ctx)
	}
	return nil
}

// poll sends the list of local images and waits for instructions. It returns nil if the local images change first.
func (k *images) poll(ctx context.Context, held []state.Image) (*api.ImagePollResponse, error) {
	req := &api.ImagePollRequest{NodeID: k.cfg.NodeID, ClusterID: k.agent.ClusterID(), Wait: api.MaxPollWait}
	for i := range held {
		req.Held = append(req.Held, held[i].Digest)
	}
	k.mu.Lock()
	req.Index = k.index
	for dgst, until := range k.busy {
		if !until.IsZero() && time.Now().After(until) {
			delete(k.busy, dgst)
			continue
		}
		req.Busy = append(req.Busy, dgst)
	}
	if len(req.Busy) > 0 {
		req.Wait = retryMax // poll again soon to learn whether the busy images are still needed
	}
	k.mu.Unlock()
	if req.ClusterID == "" {
		return nil, errors.New("this node has not joined a cluster yet")
	}
	pollCtx, cancel := context.WithTimeout(ctx, req.Wait+10*time.Second)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		select {
		case <-k.changed:
			cancel()
		case <-pollCtx.Done():
		}
	})
	var resp *api.ImagePollResponse
	err := k.peers.EachWithin(pollCtx, req.Wait+minLeasePeriod, func(ctx context.Context, peer *api.Client) error {
		var err error
		resp, err = peer.ImageOrders(ctx, req, true)
		return err
	})
	switch {
	case err != nil && pollCtx.Err() != nil && ctx.Err() == nil:
		return nil, nil
	case errors.Is(err, api.ErrBehind):
		k.observeIndex(0) // the servers may have been restored from a snapshot
		return nil, err
	case err != nil:
		return nil, err
	case resp.ClusterID != req.ClusterID:
		return nil, fmt.Errorf("received a response from cluster %s, but this node belongs to cluster %s",
			resp.ClusterID,
			req.ClusterID)
	}
	k.observeIndex(resp.Index)
	return resp, nil
}

// observeIndex records the newest index seen. An index of 0 resets it.
func (k *images) observeIndex(index uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if index == 0 || index > k.index {
		k.index = index
	}
}

// markBusy records that an image is being fetched.
func (k *images) markBusy(dgst string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.busy[dgst] = time.Time{}
}

func (k *images) markDone(dgst string, cooldown time.Duration) {
	k.mu.Lock()
	k.busy[dgst] = time.Now().Add(cooldown)
	if cooldown == 0 {
		delete(k.busy, dgst)
	}
	k.mu.Unlock()
	k.wake()
}

// addImports adjusts the number of imports in progress.
func (k *images) addImports(n int) {
	k.mu.Lock()
	k.imports += n
	k.mu.Unlock()
	k.wake()
}

func (k *images) wake() {
	select {
	case k.changed <- struct{}{}:
	default:
	}
}

// fetch fetches an under-replicated image.
func (k *images) fetch(ctx context.Context, order api.ImageOrder) {
	k.log.Debug("fetching under-replicated image", "digest", order.Image.Digest)
	err := k.store.FetchImage(ctx, clusterImage(order.Image, order.Holders))
	cooldown := time.Duration(0)
	if err != nil && ctx.Err() == nil {
		if !k.has(ctx, order.Image.Digest) { // an image for another platform is stored despite the error
			k.log.Warn("cannot fetch under-replicated image", "digest", order.Image.Digest, "error", err)
			cooldown = failureCooldown
		}
	}
	k.markDone(order.Image.Digest, cooldown)
}

func (k *images) has(ctx context.Context, dgst string) bool {
	held, err := k.store.HeldImages(ctx)
	return err == nil && slices.ContainsFunc(held, func(img state.Image) bool { return img.Digest == dgst })
}

// CanImport reports whether the driver that stores images is healthy.
func (k *images) CanImport() bool {
	node := k.client.current()
	return node != nil && api.KeepsImages(node)
}

// Import stores the images in an archive and registers them with the cluster.
func (k *images) Import(
	ctx context.Context, req *api.ImageImportRequest, archive io.Reader,
) (*api.ImageImportResponse, error) {
	if err := k.waitForLevel(ctx); err != nil {
		return nil, err
	}
	k.addImports(1) // keeps reannounce from mistaking the new images for lost ones
	defer k.addImports(-1)
	found, err := k.store.ImportImage(ctx, archive, req.Name)
	switch {
	case errors.Is(err, runtime.ErrBadImage):
		return nil, api.NewError(api.CodeInvalid, "", "%s", err)
	case err != nil && ctx.Err() != nil:
		return nil, ctx.Err()
	case err != nil:
		return nil, api.NewError(api.CodeUnavailable,
			"check the node's disk and containerd, or choose another node with --node", "on node %s: %s", k.cfg.Name,
			err)
	}
	out := &api.ImageImportResponse{NodeID: k.cfg.NodeID, NodeName: k.cfg.Name}
	for i := range found {
		img := &found[i]
		img.Source, img.Copies = req.Source, req.Copies
		if out.Index, err = k.announceImage(ctx, img, false, api.NewRequestID()); err != nil {
			return nil, fmt.Errorf("image %s is stored on node %s but is not registered with the cluster yet: %w",
				img.Names[0],
				k.cfg.Name, err)
		}
		k.observeIndex(out.Index)
		if err := k.store.NoteImage(ctx, *img); err != nil {
			k.log.Warn("cannot store image metadata; the image's source will be lost if it has to be registered again",
				"digest", img.Digest, "error", err)
		}
		k.log.Info("image imported", "names", img.Names, "digest", img.Digest, "bytes", img.Size, "source", img.Source)
		img.Holders = []string{k.cfg.NodeID}
		out.Images = append(out.Images, img)
	}
	return out, nil
}

// waitForLevel waits briefly until the cluster can store images. A new cluster raises its feature level shortly after
// it is created.
func (k *images) waitForLevel(ctx context.Context) error {
	for deadline := time.Now().Add(10 * time.Second); ; {
		level := k.client.clusterLevel()
		if level >= minLevel {
			return nil
		}
		if time.Now().After(deadline) {
			return api.NewError(api.CodeUnavailable, "upgrade every server, then try again",
				"the cluster is at feature level %d, but storing images requires level %d", level, minLevel)
		}
		if err := pause.For(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// OpenBlob opens a blob of an image that this node holds.
func (k *images) OpenBlob(ctx context.Context, digest string) (apiserver.ImageBlob, error) {
	blob, err := k.store.OpenBlob(ctx, digest)
	if errors.Is(err, runtime.ErrNoContent) {
		k.wake() // the cluster may still list this node as a holder
		return nil, api.NewError(api.CodeNotFound, "", "on node %s: %s", k.cfg.Name, err)
	}
	if err != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "on node %s: %s", k.cfg.Name, err)
	}
	return blob, nil
}

// FindImage looks up an image on the leader, because a follower may not know of a recent import yet. It returns nil if
// the cluster has no such image.
func (k *images) FindImage(ctx context.Context, ref string) (*runtime.ClusterImage, error) {
	var view *api.ImageView
	err := k.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		var err error
		view, _, err = peer.Image(ctx, ref, api.QueryOptions{})
		return err
	})
	switch {
	case errors.Is(err, api.ErrNotFound), errors.Is(err, api.ErrInvalid):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return clusterImage(view.Image, view.HolderNodes), nil
}

func clusterImage(img *state.Image, holders []api.ImageHolder) *runtime.ClusterImage {
	out := &runtime.ClusterImage{Image: *img}
	for _, h := range holders {
		if h.PeerAddr != "" {
			out.From = append(out.From, runtime.ImageHolder{NodeID: h.NodeID, Name: h.Name, Addr: h.PeerAddr,
				Up: h.Status == state.NodeStatusReady})
		}
	}
	return out
}

// ReadBlob opens a blob of an image on another node.
func (k *images) ReadBlob(
	ctx context.Context, from runtime.ImageHolder, digest string, offset int64,
) (io.ReadCloser, error) {
	body, err := k.peers.To(from.Addr).ReadImageBlob(ctx, digest, offset)
	switch {
	case errors.Is(err, api.ErrNotFound):
		return nil, fmt.Errorf("%w: %w", runtime.ErrNoContent, err)
	case errors.Is(err, api.ErrBusy):
		return nil, fmt.Errorf("%w: %w", runtime.ErrHolderBusy, err)
	}
	return body, err
}

// Stored triggers a report to the servers after an image has been stored completely.
func (k *images) Stored(string) { k.wake() }
