package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/overload"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/auth/identity"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/multiplex"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/volumes/csi/csiapi"
)

// Server serves the API on one agent.
type Server struct {
	b                    Backend
	log                  hclog.Logger
	metrics              *collectors
	forward              *http.Transport // for the final target of a request
	toServers            *http.Transport
	agentsToServers      *multiplex.Transport // for the short requests of agents
	nodes                *api.Client          // for any agent's peer listener; select the agent with At
	servers              *api.Client          // like nodes, but for servers only
	imports              imports
	importTimes          importTimes
	platforms            pinning.PlatformCache
	csiUsages            csiapi.Usages
	user                 http.Handler
	peer                 http.Handler
	local                http.Handler
	watchers             *limit.Pool
	commands, nodeLogs   limit.Pool
	gate                 *overload.Gate
	bodies               *overload.Budget
	jobMemory            sync.Map // *jobMemory by namespace
	userConns, peerConns gate
	localConns           gate
	tasks                http.Handler
	taskConns            gate
	signing              identity.Keys
	firstSigningKey      chan struct{} // capacity 1; held while the cluster's first signing key is created
	routeChanges         keylock.Set   // by namespace; see admitRoutes
	variablePatches      keylock.Set   // by namespace and path
	snapshotRestores     keylock.Set   // by namespace and node
	handshakes           handshakes
	logins               limit.Rate // of the requests that make the leader contact an issuer
	uploads              limit.Queue[upload]
	limitedLog           limit.Log            // rate-limits log entries that clients can trigger
	self                 func() api.AgentSelf // cached, because the ID and addresses do not change
	cache                responseCache
	codec                codecLimiter // limits decoding and encoding for other agents
	logCodec             codecLimiter // the same for the copies of logs
	copyMemory           limit.Pool   // bytes of such copies that readers hold
	polls                api.PollEncoder
	runChecks            runChecks
	readerChecks         readerChecks
	imageChecks          sync.Mutex // held while rows of state.ImageCheck are read and rewritten
	hops                 hops       // requests that are waiting on the leader
	watching             atomic.Bool
	aclCache             auth.RightsCache
	clock                followerClock
	revocable            revocableRequests // long-running requests that may lose their permissions
	shutdownCtx          context.Context   // canceled when the server stops
	shutdown             context.CancelFunc
}

// New returns the API server of an agent. It does no I/O.
func New(b Backend) (*Server, error) {
	if err := b.validate(); err != nil {
		return nil, err
	}
	b.Limits = b.Limits.withDefaults()
	if b.Logger == nil {
		b.Logger = hclog.NewNullLogger()
	}
	if b.Panics == nil {
		b.Panics = panics.NewRecorder(b.Logger.Error)
	}
	if b.Rejected == nil {
		b.Rejected = func(string, string) {}
	}
	s := &Server{b: b, log: b.Logger.Named("api"), cache: newResponseCache(), codec: newCodecLimiter()}
	s.shutdownCtx, s.shutdown = context.WithCancel(context.Background())
	s.gate = newOverloadGate()
	s.firstSigningKey = make(chan struct{}, 1)
	s.watchers, s.bodies = newSlots(b.Limits.MaxWatchers), overload.NewBudget()
	s.commands.Size, s.nodeLogs.Size = b.Limits.MaxCommands, maxNodeLogs
	s.logCodec, s.copyMemory.Size = make(codecLimiter, 1), maxCopyMemory
	s.self = cachedSelf(&b)
	var err error
	if s.metrics, err = newCollectors(b.Metrics, s); err != nil {
		return nil, err
	}
	if b.DialServer == nil {
		b.DialServer = b.Dial
	}
	s.forward = newForwardTransport(b.Dial)
	s.toServers = newForwardTransport(b.DialServer)
	s.agentsToServers = multiplex.New(b.DialServer, s.toServers)
	if s.nodes, err = newPeerClient(b.Dial); err != nil {
		return nil, err
	}
	if s.servers, err = newPeerClient(b.DialServer); err != nil {
		return nil, err
	}
	routes, err := routes()
	if err != nil {
		return nil, err
	}
	// A web page must not be able to control the agent on its visitor's machine. Non-browser requests are unaffected.
	origins := http.NewCrossOriginProtection()
	origins.SetDenyHandler(http.HandlerFunc(denyOrigin))
	s.user = origins.Handler(s.lazyMux(routes, userCaller(userCapabilities())))
	s.tasks = s.lazyMux(routes, userCaller(userCapabilities()))
	s.peer = s.lazyMux(routes, peerCaller(peerCapabilities()))
	s.local = s.lazyMux(routes, localCaller(userCapabilities(), func() string { return s.self().NodeID }))
	if leader, ok := b.ImageNodes.(imageRefreshUser); ok {
		leader.UseImageRefresher(s.refreshImages)
		leader.UseImageWatcher(s.watchTags)
	}
	if leader, ok := b.Sources.(sourceAPIUser); ok {
		leader.UseAPI(s.serveSource)
	}
	return s, nil
}

// streamStallTimeout is how long the client of a stream may pause, for example in a pager.
const streamStallTimeout = 5 * time.Minute

// Close cancels blocking queries and streams, so that the listeners can drain. The Serve methods call it when their
// context is done.
func (s *Server) Close() {
	s.shutdown()
	s.forward.CloseIdleConnections()
	s.toServers.CloseIdleConnections()
	s.agentsToServers.Close()
	s.nodes.Close()
	s.servers.Close()
}

// ServeUserVia serves users through the middleware layer until ctx is done, then waits for running requests to finish.
func (s *Server) ServeUserVia(ctx context.Context, l net.Listener, layer func(http.Handler) http.Handler) error {
	return s.serve(ctx, s.limitUsers(l), s.withReservation(layer(s.user)), &s.userConns)
}

// ServeUserAndUIVia is like ServeUserVia, but also serves the web UI.
func (s *Server) ServeUserAndUIVia(ctx context.Context, l net.Listener, layer func(http.Handler) http.Handler) error {
	return s.serve(ctx, s.limitUsers(l), s.withUI(s.withReservation(layer(s.user))), &s.userConns)
}

// ServePeer serves other agents until ctx is done, then waits for running requests to finish.
func (s *Server) ServePeer(ctx context.Context, l net.Listener) error {
	return s.serve(ctx, s.limitPeers(l), s.peer, &s.peerConns)
}

// ServeLocal serves users on this machine, where root does not need a token. See Local.
func (s *Server) ServeLocal(ctx context.Context, l net.Listener) error {
	return s.serve(ctx, s.limitLocal(l), s.local, &s.localConns)
}

func (s *Server) serve(ctx context.Context, l net.Listener, h http.Handler, conns *gate) error {
	base := panics.NewContext(context.WithoutCancel(ctx), s.b.Panics)
	debugLog := s.log.StandardWriter(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug})
	hs := &http.Server{
		Handler:           s.b.Panics.Handler(panics.API, s.withDeadlines(h)),
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       60 * time.Second,
		BaseContext:       func(net.Listener) context.Context { return base },
		ConnContext:       withPeerIdentity,
		MaxHeaderBytes:    api.MaxHeaderBytes - 4096, // net/http adds 4 KiB of slack
		ErrorLog:          s.b.Panics.ServerLog(panics.API, debugLog),
	}
	bounded := &boundedListener{Listener: l, gate: conns, limit: s.b.Limits.MaxConns}
	switch conns {
	case &s.peerConns:
		enableHTTP2(hs)
	case &s.userConns:
		bounded.admit = s.admitUser
	}
	closeUnusedOnShutdown(hs)

	var wg sync.WaitGroup
	done := make(chan struct{})
	wg.Go(func() {
		if s.watching.CompareAndSwap(false, true) { // one watcher serves all listeners, which stop together
			defer s.watching.Store(false)
			s.watchLeader(done)
		}
	})
	drained := make(chan error, 1)
	wg.Go(func() {
		select {
		case <-ctx.Done():
		case <-done:
		}
		s.Close()
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.b.Limits.DrainTimeout)
		defer cancel()
		err := hs.Shutdown(drain)
		if errors.Is(err, context.DeadlineExceeded) {
			err = hs.Close()
		}
		drained <- err
	})
	err := hs.Serve(bounded)
	close(done)
	wg.Wait()
	s.agentsToServers.Close() // the last requests may have opened another connection
	if !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve HTTP on %s: %w", l.Addr(), err)
	}
	if err := <-drained; err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("stop serving HTTP on %s: %w", l.Addr(), err)
	}
	return nil
}

// lazyMux builds the mux on the first request, because most agents never use some of their listeners.
func (s *Server) lazyMux(routes []route, identify func(*http.Request) Caller) http.Handler {
	mux := sync.OnceValue(func() http.Handler { return s.mux(routes, identify) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { mux().ServeHTTP(w, r) })
}

// mux builds the handler of one listener. Each listener has separate concurrency limits, so that users cannot lock out
// nodes.
func (s *Server) mux(routes []route, identify func(*http.Request) Caller) http.Handler {
	byPath := map[string]map[string]*route{}
	slots := map[string]*limit.Pool{}
	for i := range routes {
		r := &routes[i]
		slots[r.Name] = newSlots(r.Concurrency)
		if r.Capability.OfAgents() {
			slots[r.Name].Size = r.Concurrency
		}
		if byPath[r.Path] == nil {
			byPath[r.Path] = map[string]*route{}
		}
		for _, m := range r.Methods() {
			byPath[r.Path][m] = r
		}
	}
	m := http.NewServeMux()
	pools, csi := http.NewServeMux(), http.NewServeMux()
	suffixes := jobSuffixes(routes)
	for path, methods := range byPath {
		m := m
		if strings.HasPrefix(path, nodePoolPaths) {
			m = pools
		} else if strings.HasPrefix(path, csiVolumePaths) {
			m = csi
		}
		m.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			rt := methods[r.Method]
			if rt == nil {
				s.wrongMethod(w, r, methods)
				return
			}
			s.handle(w, r, rt, slots[rt.Name], identify(r))
		})
	}
	for _, m := range []*http.ServeMux{m, pools, csi} {
		m.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			writeError(w, withCause(cause.UnknownPath, api.NewError(api.CodeNoRoute,
				"GET /v1/openapi.json describes all paths", "there is no path %s", r.URL.Path)))
		})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := api.AnswerLevel(w.Header(), r.Header); err != nil {
			writeError(w, err)
			return
		}

		if strings.HasPrefix(r.URL.Path, nodePoolPaths) {
			pools.ServeHTTP(w, r)
			return
		}
		if isCSIVolumePath(m, r) {
			csi.ServeHTTP(w, r)
			return
		}
		m.ServeHTTP(w, escapeNames(r, suffixes))
	})
}

// nodePoolPaths is the path prefix of node pools. They need a separate mux, because one mux cannot distinguish the pool
// "allocations" from the allocations of a node with the ID "pool". No node has that ID.
const nodePoolPaths = "/v1/node/pool/"

// wrongMethod responds to OPTIONS with the path's methods, and to any other method with an error.
func (s *Server) wrongMethod(w http.ResponseWriter, r *http.Request, methods map[string]*route) {
	names := []string{http.MethodOptions}
	for name := range methods {
		names = append(names, name)
	}
	slices.Sort(names)
	allowed := strings.Join(names, ", ")
	w.Header().Set("Allow", allowed)
	if r.Method == http.MethodOptions {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	writeError(w, api.NewError(api.CodeMethod, "use "+allowed, "%s does not support the method %s", r.URL.Path,
		r.Method))
}

// gate is a non-blocking counting semaphore.
type gate struct{ n atomic.Int64 }

func (g *gate) enter(limit int) bool {
	if g.n.Add(1) > int64(limit) {
		g.n.Add(-1)
		return false
	}
	return true
}

func (g *gate) leave() { g.n.Add(-1) }

// handle serves one request: it admits the request, applies its timeout and dispatches it. Every failure gets a
// response.
func (s *Server) handle(w http.ResponseWriter, r *http.Request, rt *route, slots *limit.Pool, caller Caller) {
	start := time.Now()
	rw := &responseWriter{ResponseWriter: w, rc: http.NewResponseController(w), timeout: s.b.Limits.WriteTimeout}
	if rt.Stream {
		rw.timeout = max(rw.timeout, streamStallTimeout)
	}
	c := &call{s: s, rt: rt, r: r, w: rw, caller: caller, start: start, slots: slots}
	rw.call = c
	defer func() {
		if p := recover(); p != nil {
			if p == http.ErrAbortHandler { // net/http compares it the same way
				s.metrics.observe(rt, "aborted", start)
				panic(p)
			}
			s.metrics.panics.Inc()
			s.b.Panics.Record(panics.API, p, "route", rt.Name)
			c.fail(internalError())
		}
		s.metrics.observe(rt, rw.code, start)
	}()
	defer c.release()
	if err := s.admit(c); err != nil {
		c.fail(err)
		return
	}
	ctx, cancel := c.withTimeout(r.Context())
	defer cancel()
	c.ctx, c.revoke = context.WithCancelCause(ctx)
	defer c.revoke(nil)
	err := c.handshake()
	if err == nil {
		err = s.dispatch(c)
	}
	if cause := c.streamRevoked(); cause != nil {
		err = cause // the stream is incomplete
	}
	if err != nil {
		c.fail(err)
	}
}

// admit performs the checks that need no body: capability and parameters.
func (s *Server) admit(c *call) error {
	multiplexed := c.r.ProtoMajor > 1 // a non-member could exceed the limits of its connections
	if c.caller.Stranger && (multiplexed || !c.caller.Can(c.rt.Capability)) {
		// Membership is checked once per connection, possibly against stale state. Close the connection, so that the
		// next request is checked again.
		c.w.Header().Set("Connection", "close")
		return api.NewError(api.CodeForbidden, "join the cluster with an invitation: `drover join`",
			"this agent does not belong to the cluster, or was removed from it")
	}
	if !c.caller.Can(c.rt.Capability) {
		return api.NewError(api.CodeForbidden, "only agents can use this route, on the peer port",
			"%s %s requires the capability %q", c.rt.Method, c.rt.Path, c.rt.Capability)
	}
	if err := c.refuseRelay(); err != nil {
		return err
	}
	if err := c.parseQuery(); err != nil {
		return err
	}
	if c.rt.Upgrade {
		if err := c.checkUpgrade(); err != nil {
			return err
		}
	}
	return c.readRequestID()
}

// release frees everything that the request holds.
func (c *call) release() {
	c.s.revocable.remove(c)
	c.endTurn()
	c.endUpload()
	if c.early != nil {
		c.early.close()
	}
	if c.memory != nil {
		c.memory.Release()
	}
	c.nodeSlot.Release()
	c.slot.Release()
}

// commits reports whether the request is a write that times out after LeaderWait.
func (c *call) commits() bool { return c.rt.Write && c.rt.Where != api.AtOwner }

// withTimeout returns ctx with the route's timeout. That of a write starts in dispatch, once its body has arrived.
func (c *call) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	switch {
	case c.rt.Timeout == 0, c.commits():
		return context.WithCancel(ctx)
	case c.rt.Blocking && c.opts.index > 0:
		return context.WithTimeout(ctx, c.rt.Timeout+c.opts.wait)
	}
	return context.WithTimeout(ctx, c.rt.Timeout)
}
