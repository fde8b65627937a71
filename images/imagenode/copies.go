package imagenode

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	// leaderTimeout limits a request about pulled images, which may delay a task's start.
	leaderTimeout = 5 * time.Second
	// relistInterval is how often the copies are listed although the driver has reported no change.
	relistInterval = time.Minute
	// verifyDelay and verifyInterval schedule the verification of kept copies, which no task may read for months.
	verifyDelay    = 10 * time.Minute
	verifyInterval = 24 * time.Hour
)

var _ imageshare.Cluster = (*Manager)(nil)

// sharer reports a node's pulled images to the leader, follows its orders, and serves the images to other nodes.
type sharer struct {
	cfg    Config
	store  imageshare.Store // nil if the driver shares no pulled images
	secret string           // from which the keys of the copies derive
	stale  atomic.Bool      // the copies must be listed again

	reporting sync.Mutex // keeps the reports in order, and guards the next two fields
	copies    []imageshare.LocalCopy
	listedAt  time.Time

	mu       sync.Mutex
	blobs    map[string]string    // digests by alias
	served   map[string]bool      // digests of the blobs that were read since the last verification
	fetching map[string]bool      // by image ID
	failedAt map[string]time.Time // by image ID
}

func newSharer(store runtime.ImageStore, cfg Config) *sharer {
	s := &sharer{
		cfg: cfg, secret: rand.Text(),
		served: map[string]bool{}, fetching: map[string]bool{}, failedAt: map[string]time.Time{},
	}
	s.store, _ = store.(imageshare.Store)
	return s
}

// run reports the copies and follows the leader's orders until ctx is canceled.
func (s *sharer) run(ctx context.Context) {
	var fetches errgroup.Group
	fetches.SetLimit(maxFetches)
	defer func() { _ = fetches.Wait() }() // fetches stop with ctx and report their own errors

	for wait := retryMin; pause.For(ctx, wait) == nil; {
		wait = max(wait, imageshare.MinInterval)
		if !s.cfg.HasPolled() || !s.driverHealthy() {
			continue
		}

		copies, orders, err := s.report(ctx)
		if err != nil { // an unreachable leader and a failing driver have their own conditions
			s.cfg.Logger.Debug("cannot report pulled images", "error", err)
			continue
		}
		wait = max(orders.Interval, imageshare.MinInterval)
		if orders.Incomplete {
			continue
		}

		err = s.keep(ctx, copies, orders.Keep)
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "keep spare images", err)
		s.startFetches(ctx, &fetches, orders)
	}
}

func (s *sharer) startFetches(ctx context.Context, fetches *errgroup.Group, orders *imageshare.CopyOrders) {
	for _, p := range orders.Pull {
		task := runtime.TaskID{AllocID: p.AllocID, Task: p.Task}
		s.startFetch(ctx, fetches, p.Name, func() error {
			if err := s.cfg.Pull(ctx, task, p.Name); err != nil { // readers of the node may not see the job
				s.cfg.Logger.Warn("cannot pull a spare image", "alloc_id", p.AllocID, "error", err)
				return fmt.Errorf("the registry does not deliver it for allocation %.8s", p.AllocID)
			}
			return nil
		})
	}
	for _, first := range orders.First {
		s.startFetch(ctx, fetches, first.Use.Name, func() error { return s.pullFirstCopy(ctx, first) })
	}
	for _, use := range orders.Fetch {
		s.startFetch(ctx, fetches, use.Name, func() error { return s.store.FetchCopy(ctx, use) })
	}
}

func (s *sharer) driverHealthy() bool {
	node := s.cfg.Node()
	return node != nil && node.Drivers["containerd"].Healthy
}

func (s *sharer) report(ctx context.Context) (_ []imageshare.LocalCopy, orders *imageshare.CopyOrders, err error) {
	s.reporting.Lock()
	defer s.reporting.Unlock()
	if s.stale.Swap(false) || time.Since(s.listedAt) > relistInterval {
		if err := s.list(ctx); err != nil {
			s.stale.Store(true)
			return nil, nil, err
		}
	}

	req := &imageshare.CopyReport{
		NodeID: s.cfg.NodeID, ClusterID: s.cfg.ClusterID(), Room: s.store.SpareRoom(), Failed: s.recentFailures(),
	}
	room := imageshare.MaxLayers
	for _, c := range s.copies {
		c.Layers = c.Layers[:min(len(c.Layers), room)]
		room -= len(c.Layers)
		req.Copies = append(req.Copies, c.ImageCopy)
	}
	err = s.askLeader(ctx, func(ctx context.Context, peer *api.Client) (err error) {
		orders, err = peer.ReportImageCopies(ctx, req)
		return err
	})
	return s.copies, orders, err
}

func (s *sharer) askLeader(ctx context.Context, ask func(context.Context, *api.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	return s.cfg.Peers.Each(ctx, ask)
}

// list reads the copies from the driver, and serves their blobs from now on.
func (s *sharer) list(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, relistInterval)
	defer cancel()
	copies, err := s.store.Copies(ctx)
	if err != nil {
		return err
	}
	copies = copies[:min(len(copies), imageshare.MaxCopies)]

	blobs := map[string]string{}
	for i := range copies {
		c := &copies[i]
		c.Key = imageshare.ID(s.secret + c.ID)
		for _, digest := range c.Blobs {
			blobs[imageshare.BlobAlias(c.Key, digest)] = digest
		}
	}
	s.copies, s.listedAt = copies, time.Now()

	s.mu.Lock()
	defer s.mu.Unlock()
	s.blobs = blobs
	return nil
}

func (s *sharer) keep(ctx context.Context, copies []imageshare.LocalCopy, ids []string) error {
	var errs []error
	for _, c := range copies {
		if keep := slices.Contains(ids, c.ID); keep != c.Kept {
			errs = append(errs, s.store.KeepCopy(ctx, c.Name, keep))
			s.stale.Store(true)
		}
	}
	return errors.Join(errs...)
}

// startFetch fetches a spare copy in the background. If too many fetches are running, the leader repeats its order.
func (s *sharer) startFetch(ctx context.Context, fetches *errgroup.Group, name string, fetch func() error) {
	id := imageshare.ID(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fetching[id] {
		return
	}

	started := fetches.TryGo(func() error {
		err := fetch()
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "fetch a spare image", err)

		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.fetching, id)
		if err != nil && ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot fetch a spare image", "image", name, "error", err)
			s.failedAt[id] = time.Now()
		}
		return nil
	})
	if started {
		s.fetching[id] = true
	}
}

func (s *sharer) recentFailures() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.failedAt, func(_ string, at time.Time) bool { return time.Since(at) > failureCooldown })
	return slices.Collect(maps.Keys(s.failedAt))
}

// verify checks the kept copies, and the blobs that other nodes have read, until ctx is canceled. A damaged copy
// becomes partial, so the leader replaces it.
func (s *sharer) verify(ctx context.Context) {
	var blobs []string // they remain after a failure, so that a lasting one raises the condition
	for next := time.Now().Add(verifyDelay); pause.For(ctx, relistInterval) == nil; {
		err := s.store.RecheckImages(ctx)
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "check images for damage", err)

		s.mu.Lock()
		blobs = slices.AppendSeq(blobs, maps.Keys(s.served))
		clear(s.served)
		s.mu.Unlock()

		if time.Now().After(next) {
			blobs, next = append(blobs, s.keptBlobs()...), time.Now().Add(verifyInterval)
		}
		if len(blobs) > 0 {
			slices.Sort(blobs)
			blobs = slices.Compact(blobs)
			if err = s.store.VerifyBlobs(ctx, blobs); err == nil {
				blobs = nil
			}
			condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "verify spare images", err)
		}
	}
}

func (s *sharer) keptBlobs() (blobs []string) {
	s.reporting.Lock()
	defer s.reporting.Unlock()
	for _, c := range s.copies {
		if c.Kept {
			blobs = append(blobs, c.Blobs...)
		}
	}
	return blobs
}

// openBlob opens a blob of a pulled image by its alias, or a blob of an imported image by its digest.
func (m *Manager) openBlob(ctx context.Context, id string) (runtime.Blob, error) {
	m.pulled.mu.Lock()
	digest, ok := m.pulled.blobs[id]
	if ok {
		m.pulled.served[digest] = true
	}
	m.pulled.mu.Unlock()

	if ok {
		return m.pulled.store.OpenCopyBlob(ctx, digest)
	}
	return m.store.OpenBlob(ctx, id)
}

// CopiesChanged implements imageshare.Cluster.
func (m *Manager) CopiesChanged() { m.pulled.stale.Store(true) }

// Locate implements imageshare.Cluster.
func (m *Manager) Locate(
	ctx context.Context, use imageshare.ImageUse, claim imageshare.ClaimAction,
) (*imageshare.ImageSources, error) {
	if !m.cfg.HasPolled() {
		return &imageshare.ImageSources{}, nil
	}
	if claim == imageshare.Release { // the waiting nodes must find the new copy
		if _, _, err := m.pulled.report(ctx); err != nil {
			return nil, err
		}
	}

	return m.query(ctx, &imageshare.SourceQuery{Use: use, Claim: claim})
}

// PinTag implements imageshare.Cluster.
func (m *Manager) PinTag(ctx context.Context, tag imageshare.ImageUse, q imageshare.TagQuery) (string, error) {
	if !m.cfg.HasPolled() {
		return "", nil
	}

	sources, err := m.query(ctx, &imageshare.SourceQuery{Use: tag, Tag: &q})
	if err != nil {
		return "", err
	}
	return sources.Pinned, nil
}

func (m *Manager) query(
	ctx context.Context, req *imageshare.SourceQuery,
) (sources *imageshare.ImageSources, err error) {
	req.NodeID, req.ClusterID = m.cfg.NodeID, m.cfg.ClusterID()
	err = m.pulled.askLeader(ctx, func(ctx context.Context, peer *api.Client) (err error) {
		sources, err = peer.ImageSources(ctx, req)
		return err
	})
	return sources, err
}
