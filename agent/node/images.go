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
	// imageLevel is the cluster's level from which on it can store images.
	imageLevel = 2
	// imageRest is how long an image that could not be fetched, or announced, is left alone.
	imageRest = time.Minute
	// imageFetches is how many images a node fetches at a time beside those that its tasks wait for.
	imageFetches = 2
)

var (
	_ apiserver.Images    = (*images)(nil)
	_ runtime.ImageSource = (*images)(nil)
)

// images is a node's share in the cluster's images: it takes in archives, tells the servers what is here, does what
// they say about it, and gives the drivers a way to the other machines.
type images struct {
	cfg    Config
	agent  Agent
	peers  *peers.Peers
	client *Client
	log    hclog.Logger
	store  runtime.ImageStore
	kick   chan struct{} // capacity 1: what is here has changed

	mu sync.Mutex
	// digest → until when the servers need not order it again; zero while it is being fetched
	busy  map[string]time.Time
	index uint64 // newest state that was acted upon

	imports int // under way
}

// openImages finds the driver that keeps images; nil when none does.
func openImages(c *Client) *images {
	for _, d := range c.drivers {
		if store, ok := d.(runtime.ImageStore); ok {
			k := &images{
				cfg: c.cfg, agent: c.agent, peers: c.peers, client: c, log: c.cfg.Logger.Named("images"), store: store,
				kick: make(chan struct{}, 1), busy: map[string]time.Time{},
			}
			store.UseImages(k)
			return k
		}
	}
	return nil
}

// run keeps what is here, and what the servers believe is here, the same until ctx ends.
func (k *images) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		var fetches errgroup.Group
		fetches.SetLimit(imageFetches)
		defer func() { _ = fetches.Wait() }() // they end with ctx, and say themselves what is wrong
		wait := retryMin
		for ctx.Err() == nil {
			err := k.round(ctx, &fetches)
			if err == nil {
				wait = retryMin
				continue
			}
			k.log.Debug("no orders about images", "error", err, "retry_in", wait)
			if pause.For(ctx, wait) != nil {
				break
			}
			wait = min(2*wait, 10*retryMax)
		}
		return ctx.Err()
	})
	return g.Wait()
}

// round asks once what is to do, and does it.
func (k *images) round(ctx context.Context, fetches *errgroup.Group) error {
	held, err := k.store.HeldImages(ctx)
	if err != nil {
		return err
	}
	resp, err := k.poll(ctx, held)
	if err != nil || resp == nil {
		return err
	}
	k.log.Debug("orders about images", "held", len(held), "report", resp.Report, "announce", len(resp.Announce), "drop",
		len(resp.Drop), "fetch", len(resp.Fetch))
	for _, dgst := range resp.Drop {
		k.log.Info("image was removed from the cluster", "digest", dgst)
		if err := k.store.DropImage(ctx, dgst); err != nil {
			return err
		}
	}
	if err := k.announce(ctx, held, resp.Announce); err != nil {
		return err
	}
	for _, order := range resp.Fetch {
		k.begin(order.Image.Digest)
		started := fetches.TryGo(func() error { k.fetch(ctx, order); return nil })
		if !started {
			k.end(order.Image.Digest, retryMax)
		}
	}
	if resp.Report && len(resp.Drop) == 0 {
		return k.report(ctx)
	}
	return nil
}

// poll names what is here and waits for orders. It returns nil when something has changed here meanwhile.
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
		req.Wait = retryMax // it is asked again soon whether they are still wanted
	}
	k.mu.Unlock()
	if req.ClusterID == "" {
		return nil, errors.New("this node has not joined a cluster yet")
	}
	asked, cancel := context.WithTimeout(ctx, req.Wait+10*time.Second)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		select {
		case <-k.kick:
			cancel()
		case <-asked.Done():
		}
	})
	var resp *api.ImagePollResponse
	err := k.peers.EachWithin(asked, req.Wait+minLeasePeriod, func(ctx context.Context, peer *api.Client) error {
		var err error
		resp, err = peer.ImageOrders(ctx, req, true)
		return err
	})
	switch {
	case err != nil && asked.Err() != nil && ctx.Err() == nil:
		return nil, nil
	case errors.Is(err, api.ErrBehind):
		k.saw(0) // the servers may have begun anew from a backup
		return nil, err
	case err != nil:
		return nil, err
	case resp.ClusterID != req.ClusterID:
		return nil, fmt.Errorf("a server of cluster %s answered; this node belongs to cluster %s", resp.ClusterID,
			req.ClusterID)
	}
	k.saw(resp.Index)
	return resp, nil
}

// saw remembers the newest state seen; 0 forgets it.
func (k *images) saw(index uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if index == 0 || index > k.index {
		k.index = index
	}
}

// begin and end note what is being done with an image.
func (k *images) begin(dgst string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.busy[dgst] = time.Time{}
}

func (k *images) end(dgst string, rest time.Duration) {
	k.mu.Lock()
	k.busy[dgst] = time.Now().Add(rest)
	if rest == 0 {
		delete(k.busy, dgst)
	}
	k.mu.Unlock()
	k.wake()
}

// importing counts the imports that are under way.
func (k *images) importing(n int) {
	k.mu.Lock()
	k.imports += n
	k.mu.Unlock()
	k.wake()
}

func (k *images) wake() {
	select {
	case k.kick <- struct{}{}:
	default:
	}
}

// fetch fetches an image of which the cluster has too few copies.
func (k *images) fetch(ctx context.Context, order api.ImageOrder) {
	k.log.Debug("fetching an image that too few nodes hold", "digest", order.Image.Digest)
	err := k.store.FetchImage(ctx, clusterImage(order.Image, order.Holders))
	rest := time.Duration(0)
	if err != nil && ctx.Err() == nil {
		if !k.has(ctx, order.Image.Digest) { // one that is made for other nodes is kept for them
			k.log.Warn("cannot fetch an image that too few nodes hold", "digest", order.Image.Digest, "error", err)
			rest = imageRest
		}
	}
	k.end(order.Image.Digest, rest)
}

func (k *images) has(ctx context.Context, dgst string) bool {
	held, err := k.store.HeldImages(ctx)
	return err == nil && slices.ContainsFunc(held, func(img state.Image) bool { return img.Digest == dgst })
}

// CanImport reports whether this node's driver is well.
func (k *images) CanImport() bool {
	node := k.client.current()
	return node != nil && api.KeepsImages(node)
}

// Import reads an archive, keeps the images in it and tells the cluster.
func (k *images) Import(
	ctx context.Context, req *api.ImageImportRequest, archive io.Reader,
) (*api.ImageImportResponse, error) {
	if err := k.ready(ctx); err != nil {
		return nil, err
	}
	k.importing(1) // what is here and not known to the cluster yet is no image that it has forgotten
	defer k.importing(-1)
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
		if out.Index, err = k.tell(ctx, img, false, api.NewRequestID()); err != nil {
			return nil, fmt.Errorf("image %s is on node %s, but the cluster could not be told yet: %w", img.Names[0],
				k.cfg.Name, err)
		}
		k.saw(out.Index)
		if err := k.store.NoteImage(ctx, *img); err != nil {
			k.log.Warn("cannot note what an image is; should the cluster forget it, it comes back without its source",
				"digest", img.Digest, "error", err)
		}
		k.log.Info("image imported", "names", img.Names, "digest", img.Digest, "bytes", img.Size, "source", img.Source)
		img.Holders = []string{k.cfg.NodeID}
		out.Images = append(out.Images, img)
	}
	return out, nil
}

// ready waits a moment until the cluster can store images: its level is raised soon after it began.
func (k *images) ready(ctx context.Context) error {
	for deadline := time.Now().Add(10 * time.Second); ; {
		level := k.client.clusterLevel()
		if level >= imageLevel {
			return nil
		}
		if time.Now().After(deadline) {
			return api.NewError(api.CodeUnavailable, "upgrade every server, then try again",
				"the cluster is at level %d and stores images from level %d on", level, imageLevel)
		}
		if err := pause.For(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// OpenBlob opens a part of an image that this node holds.
func (k *images) OpenBlob(ctx context.Context, digest string) (apiserver.ImageBlob, error) {
	blob, err := k.store.OpenBlob(ctx, digest)
	if errors.Is(err, runtime.ErrNoContent) {
		k.wake() // the cluster may believe that it is here
		return nil, api.NewError(api.CodeNotFound, "", "on node %s: %s", k.cfg.Name, err)
	}
	if err != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "on node %s: %s", k.cfg.Name, err)
	}
	return blob, nil
}

// FindImage asks the cluster's leader what an image is: a server that is behind might not know yet what was imported a
// moment ago.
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

// ReadBlob opens a part of an image on another node.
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

// Stored has the servers told that an image is whole here.
func (k *images) Stored(string) { k.wake() }
