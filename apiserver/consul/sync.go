package consul

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// pollWait is how long a server may hold a poll. A server that fails silently delays changes by about as much.
	pollWait = 10 * time.Second
	// retryDelay is the time between polls while no server responds.
	retryDelay = time.Second
	// firstSyncWait is how long a request waits for the first copy of the catalog.
	firstSyncWait = 3 * time.Second
)

// Config configures a Server.
type Config struct {
	// Self describes this agent, and Port is that of the catalog's HTTP API.
	Self    api.CatalogNode
	Port    int
	Version string // of Drover
	// Poll sends a request to a server, after adding the IDs of the node and the cluster.
	Poll func(ctx context.Context, req *api.CatalogRequest) (*api.CatalogUpdate, error)
	// ResolveToken asks a server what a token may see.
	ResolveToken func(ctx context.Context, token string) (*api.CatalogGrant, error)
	// JobAt returns the job of the local allocation with an IP address, or nil if there is none.
	JobAt func(netip.Addr) *state.Job
	// ServiceTable returns the service table of this node. The function and its result may be nil.
	ServiceTable func() *state.NetTable
	// AllowedSources returns the ranges outside the cluster that are treated like nodes.
	AllowedSources func() []netip.Prefix
	// Leader returns the address of the leader, or "" if it is unknown.
	Leader func() string
	// Used is called once, when the first HTTP client has been admitted.
	Used   func()
	Panics *panics.Recorder
	Logger hclog.Logger
}

// Server serves the catalog of one agent. It is safe for concurrent use.
type Server struct {
	cfg      Config
	tokens   *tokenCache
	identity func() (*placeholderCA, error)
	markUsed func()

	addresses addressCache

	start   func()        // closes started; idempotent
	started chan struct{} // closed at the first request
	synced  chan struct{} // closed once current is set
	stopped chan struct{} // closed when Run returns

	current atomic.Pointer[snapshot]
	outage  atomic.Pointer[outage] // nil while the polls succeed
}

// outage describes a series of failed polls.
type outage struct {
	since time.Time
}

// New returns a Server. It has no catalog to serve until Run is called.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, tokens: newTokenCache(cfg.ResolveToken), identity: sync.OnceValues(newPlaceholderCA),
		markUsed: sync.OnceFunc(cfg.Used),
		started:  make(chan struct{}), synced: make(chan struct{}), stopped: make(chan struct{})}
	s.start = sync.OnceFunc(func() { close(s.started) })
	return s
}

// Run keeps the catalog up to date from the first request on, until ctx is done. Blocking queries end when it returns.
func (s *Server) Run(ctx context.Context) error {
	defer close(s.stopped)
	select {
	case <-s.started:
	case <-ctx.Done():
	}

	backoff := pause.Backoff{Initial: retryDelay, Max: retryDelay}
	return backoff.Poll(ctx, s.poll, func(err error, wait time.Duration) (time.Duration, error) {
		failed := &outage{time.Now()}
		if earlier := s.outage.Load(); earlier != nil {
			failed.since = earlier.since
		} else {
			// No condition: requests get this error, and the overview reports servers that cannot be reached.
			s.cfg.Logger.Warn("cannot update the Consul catalog; retrying", "error", err)
		}
		s.outage.Store(failed)
		return wait, nil
	})
}

func (s *Server) poll(ctx context.Context) error {
	prev := s.current.Load()
	req := prev.request()
	if s.outage.Load() == nil { // otherwise the end of the outage should be known at once
		req.Wait = pollWait
	}
	u, err := s.cfg.Poll(ctx, req)
	if err != nil {
		return err
	}
	s.current.Store(prev.with(u, &s.cfg))
	if prev == nil {
		close(s.synced)
	} else {
		close(prev.replaced)
	}
	s.outage.Store(nil)
	return nil
}

// snapshot returns the current catalog. It waits briefly for the first one.
func (s *Server) snapshot(ctx context.Context) (*snapshot, error) {
	if snap := s.current.Load(); snap != nil {
		return snap, nil
	}
	s.start()
	ctx, cancel := context.WithTimeout(ctx, firstSyncWait)
	defer cancel()
	select {
	case <-s.synced:
		return s.current.Load(), nil
	case <-s.stopped:
	case <-ctx.Done():
	}
	return nil, errors.New("this agent has not received the catalog from a server yet; check the servers with " +
		"`drover server members`")
}
