package imagenode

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

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	// failureCooldown is how long to wait before retrying an image that could not be fetched or announced.
	failureCooldown = time.Minute
	// maxFetches limits concurrent background fetches. Fetches that tasks are waiting for do not count.
	maxFetches = 2
	// retryMin and retryMax limit the backoff after a failed poll.
	retryMin = 200 * time.Millisecond
	retryMax = 30 * time.Second
	// busyRecheck is how soon the servers are polled again about an image that is being fetched or was deferred.
	busyRecheck = 3 * time.Second
	// pollSlack is how much longer than the requested wait a server may take to respond to a poll.
	pollSlack = time.Second
)

var _ runtime.ImageSource = (*Manager)(nil)

// Config configures a Manager.
type Config struct {
	NodeID, NodeName string
	Site             string
	ClusterID        func() string      // returns "" until the node has joined a cluster
	Boot             func() uint64      // returns the agent's boot counter
	HasPolled        func() bool        // reports whether a server has answered since the agent started
	Node             func() *state.Node // returns the latest fingerprint
	Peers            *peers.Peers
	Logger           hclog.Logger
	// Pull pulls an image with the credentials of a task.
	Pull func(ctx context.Context, task runtime.TaskID, image string) error
	// Assigned returns the node's allocations.
	Assigned func() []runtime.Local
}

// Manager manages a node's share of the cluster's images. It imports archives, reports local images to the servers,
// fetches and deletes images as they instruct, and lets the driver read images from other nodes.
type Manager struct {
	cfg     Config
	log     hclog.Logger
	store   runtime.ImageStore
	pulled  *sharer
	changed chan struct{} // signals that the set of local images has changed

	mu sync.Mutex
	// busy maps a digest to the time until which the servers should not order it again. The time is zero while the
	// image is being fetched.
	busy  map[string]time.Time
	index uint64 // index of the newest state applied

	imports int // number of imports in progress

	shares keylock.Set // by the owner of a share, while an import into it is being registered
	blobs  blobCache
}

// New returns a Manager for the images in store and registers it as the store's source of cluster images.
func New(store runtime.ImageStore, cfg Config) *Manager {
	m := &Manager{cfg: cfg, log: cfg.Logger, store: store, changed: make(chan struct{}, 1),
		busy: map[string]time.Time{}, pulled: newSharer(store, cfg)}
	store.UseImages(m)
	return m
}

// Run reconciles the local images with the cluster's state until ctx is canceled.
func (m *Manager) Run(ctx context.Context) error {
	var sharing sync.WaitGroup
	defer panics.Wait(&sharing)
	if m.pulled.store != nil {
		sharing.Go(func() { m.pulled.run(ctx) })
		sharing.Go(func() { m.pulled.verify(ctx) })
		sharing.Go(func() { newTaskVerifier(m.pulled).run(ctx) })
	}

	var fetches errgroup.Group
	fetches.SetLimit(maxFetches)
	defer func() { _ = fetches.Wait() }() // fetches stop with ctx and log their own errors

	backoff := pause.Backoff{Initial: retryMin, Max: retryMax}
	reconcile := func(ctx context.Context) error { return m.reconcile(ctx, &fetches) }
	return backoff.Poll(ctx, reconcile, func(err error, wait time.Duration) (time.Duration, error) {
		m.log.Debug("image poll failed", "error", err, "retry_in", wait)
		return wait, nil
	})
}

// reconcile polls the servers once and carries out their instructions.
func (m *Manager) reconcile(ctx context.Context, fetches *errgroup.Group) error {
	held, err := m.store.HeldImages(ctx)
	if err != nil {
		return err
	}
	resp, err := m.poll(ctx, held)
	if err != nil || resp == nil {
		return err
	}
	m.log.Debug("received image instructions", "held", len(held), "report", resp.Report, "announce", len(resp.Announce),
		"drop",
		len(resp.Drop), "fetch", len(resp.Fetch))
	for _, dgst := range resp.Drop {
		m.log.Info("image was removed from the cluster", "digest", dgst)
		if err := m.store.DropImage(ctx, dgst); err != nil {
			return err
		}
	}
	if err := m.reannounce(ctx, held, resp.Announce); err != nil {
		return err
	}
	for _, order := range resp.Fetch {
		m.markBusy(order.Image.Digest)
		started := fetches.TryGo(func() error { m.fetch(ctx, order); return nil })
		if !started {
			m.markDone(order.Image.Digest, busyRecheck)
		}
	}
	if resp.Report && len(resp.Drop) == 0 {
		return m.report(ctx)
	}
	return nil
}

// poll sends the list of local images and waits for instructions. It returns nil if the local images change first.
func (m *Manager) poll(ctx context.Context, held []state.Image) (*api.ImagePollResponse, error) {
	req := &api.ImagePollRequest{NodeID: m.cfg.NodeID, ClusterID: m.cfg.ClusterID(), Wait: api.MaxPollWait}
	for i := range held {
		req.Held = append(req.Held, held[i].Digest)
	}
	m.mu.Lock()
	req.Index = m.index
	for dgst, until := range m.busy {
		if !until.IsZero() && time.Now().After(until) {
			delete(m.busy, dgst)
			continue
		}
		req.Busy = append(req.Busy, dgst)
	}
	if len(req.Busy) > 0 {
		req.Wait = busyRecheck // poll again soon to learn whether the busy images are still needed
	}
	m.mu.Unlock()
	if req.ClusterID == "" {
		return nil, errors.New("this node has not joined a cluster yet")
	}
	pollCtx, cancel := context.WithTimeout(ctx, req.Wait+10*time.Second)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		select {
		case <-m.changed:
			cancel()
		case <-pollCtx.Done():
		}
	})
	var resp *api.ImagePollResponse
	err := m.cfg.Peers.EachWithin(pollCtx, req.Wait+pollSlack, func(ctx context.Context, peer *api.Client) error {
		var err error
		resp, err = peer.ImageOrders(ctx, req, true)
		return err
	})
	switch {
	case err != nil && pollCtx.Err() != nil && ctx.Err() == nil:
		return nil, nil
	case errors.Is(err, api.ErrBehind):
		m.observeIndex(0) // the servers may have been restored from a snapshot
		return nil, err
	case err != nil:
		return nil, err
	case resp.ClusterID != req.ClusterID:
		return nil, fmt.Errorf("received a response from cluster %s, but this node belongs to cluster %s",
			resp.ClusterID,
			req.ClusterID)
	}
	m.observeIndex(resp.Index)
	return resp, nil
}

// observeIndex records the newest index seen. An index of 0 resets it.
func (m *Manager) observeIndex(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index == 0 || index > m.index {
		m.index = index
	}
}

// markBusy records that an image is being fetched.
func (m *Manager) markBusy(dgst string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.busy[dgst] = time.Time{}
}

// markDone records that work on an image has finished. The servers do not order it again until cooldown has passed.
func (m *Manager) markDone(dgst string, cooldown time.Duration) {
	m.mu.Lock()
	m.busy[dgst] = time.Now().Add(cooldown)
	if cooldown == 0 {
		delete(m.busy, dgst)
	}
	m.mu.Unlock()
	m.wake()
}

// addImports adjusts the number of imports in progress.
func (m *Manager) addImports(n int) {
	m.mu.Lock()
	m.imports += n
	m.mu.Unlock()
	m.wake()
}

func (m *Manager) wake() {
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// fetch fetches an under-replicated image.
func (m *Manager) fetch(ctx context.Context, order api.ImageOrder) {
	m.log.Debug("fetching under-replicated image", "digest", order.Image.Digest)
	err := m.store.FetchImage(ctx, m.clusterImage(order.Image, order.Holders))
	if err != nil && m.has(ctx, order.Image.Digest) { // an image for another platform is stored despite the error
		err = nil
	}
	condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "replicate an imported image", err)

	cooldown := time.Duration(0)
	if err != nil && ctx.Err() == nil {
		m.log.Warn("cannot fetch under-replicated image", "digest", order.Image.Digest, "error", err)
		cooldown = failureCooldown
	}
	m.markDone(order.Image.Digest, cooldown)
}

func (m *Manager) has(ctx context.Context, dgst string) bool {
	held, err := m.store.HeldImages(ctx)
	return err == nil && slices.ContainsFunc(held, func(img state.Image) bool { return img.Digest == dgst })
}

// CanImport reports whether the driver that stores images is healthy.
func (m *Manager) CanImport() bool {
	node := m.cfg.Node()
	return node != nil && api.KeepsImages(node)
}

// Import stores the images in an archive and registers them with the cluster.
func (m *Manager) Import(
	ctx context.Context, req *api.ImageImportRequest, archive io.Reader,
) (*api.ImageImportResponse, error) {
	if err := m.waitForServers(ctx); err != nil {
		return nil, err
	}
	m.addImports(1) // keeps reannounce from mistaking the new images for lost ones
	defer m.addImports(-1)
	found, err := m.store.ImportImage(ctx, archive, req.Name)
	if err != nil {
		return nil, m.importError(ctx, err)
	}
	return m.register(ctx, found, req.Source, req.Copies)
}

// register announces the images that an import has stored.
func (m *Manager) register(
	ctx context.Context, found []state.Image, source string, copies int,
) (_ *api.ImageImportResponse, err error) {
	out := &api.ImageImportResponse{NodeID: m.cfg.NodeID, NodeName: m.cfg.NodeName}
	for i := range found {
		img := &found[i]
		img.Source, img.Copies = source, copies
		if out.Index, err = m.announce(ctx, img, false, api.NewRequestID()); err != nil {
			return nil, fmt.Errorf("image %s is stored on node %s but is not registered with the cluster yet: %w",
				img.Names[0],
				m.cfg.NodeName, err)
		}
		m.observeIndex(out.Index)
		if err := m.store.NoteImage(ctx, *img); err != nil {
			m.log.Warn("cannot store image metadata; the image's source will be lost if it has to be registered again",
				"digest", img.Digest, "error", err)
		}
		m.log.Info("image imported", "names", img.Names, "digest", img.Digest, "bytes", img.Size, "source", img.Source)
		img.Holders = []string{m.cfg.NodeID}
		out.Images = append(out.Images, img)
	}
	return out, nil
}

// waitForServers waits briefly until an agent that has just started has reached a server.
func (m *Manager) waitForServers(ctx context.Context) error {
	for deadline := time.Now().Add(10 * time.Second); !m.cfg.HasPolled(); {
		if time.Now().After(deadline) {
			return api.NewError(api.CodeUnavailable, "check `drover health`, then try again",
				"node %s has not reached a server since its agent started", m.cfg.NodeName)
		}
		if err := pause.For(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// Blob is an open blob of an image.
type Blob interface {
	io.ReaderAt
	io.Closer
	Size() int64
}

// OpenBlob opens a blob of an image that this node holds.
func (m *Manager) OpenBlob(ctx context.Context, digest string) (Blob, error) {
	blob, err := m.openBlob(ctx, digest)
	if errors.Is(err, runtime.ErrNoContent) {
		m.wake() // the cluster may still list this node as a holder
		return nil, api.NewError(api.CodeNotFound, "", "on node %s: %s", m.cfg.NodeName, err)
	}
	if err != nil {
		return nil, api.NewError(api.CodeUnavailable, "", "on node %s: %s", m.cfg.NodeName, err)
	}
	return blob, nil
}

// FindImage looks up an image on the leader, because a follower may not know of a recent import yet. It returns nil if
// the cluster has no such image.
func (m *Manager) FindImage(ctx context.Context, namespace, ref string) (*runtime.ClusterImage, error) {
	var view *api.ImageView
	err := m.cfg.Peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		var err error
		view, _, err = peer.Image(ctx, ref, api.QueryOptions{Namespace: namespace})
		return err
	})
	switch {
	case errors.Is(err, api.ErrNotFound), errors.Is(err, api.ErrInvalid):
		return nil, nil
	case err != nil:
		return nil, err
	}
	img := m.clusterImage(view.Image, view.HolderNodes)
	img.Restoring = view.Restoring
	return img, nil
}

func (m *Manager) clusterImage(img *state.Image, holders []api.ImageHolder) *runtime.ClusterImage {
	out := &runtime.ClusterImage{Image: *img}
	for _, h := range holders {
		if h.PeerAddr != "" {
			out.From = append(out.From, runtime.ImageHolder{NodeID: h.NodeID, Name: h.Name, Addr: h.PeerAddr,
				Up: h.Status == state.NodeStatusReady, Remote: h.Site != m.cfg.Site})
		}
	}
	return out
}

// ReadBlob opens a blob of an image on another node.
func (m *Manager) ReadBlob(
	ctx context.Context, from runtime.ImageHolder, digest string, offset int64,
) (io.ReadCloser, error) {
	body, err := m.cfg.Peers.To(from.Addr).ReadImageBlob(ctx, digest, offset)
	switch {
	case errors.Is(err, api.ErrNotFound):
		return nil, fmt.Errorf("%w: %w", runtime.ErrNoContent, err)
	case errors.Is(err, api.ErrBusy):
		return nil, fmt.Errorf("%w: %w", runtime.ErrHolderBusy, err)
	}
	return body, err
}

// Stored triggers a report to the servers after an image has been stored completely.
func (m *Manager) Stored(string) { m.wake() }
